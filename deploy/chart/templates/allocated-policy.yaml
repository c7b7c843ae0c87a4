{{- /* RBAC cannot limit a patch to one annotation. The policy also sees what the webhooks of KubeVirt and KubeMacPool add to it. */ -}}
{{- if .Values.admissionPolicy.enabled }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kvnet-allocated
  labels:
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: ["*"], operations: [UPDATE], resources: [services]}
    - {apiGroups: [kvnet.io], apiVersions: ["*"], operations: [UPDATE], resources: [providernetworks, networks, routers, floatingips]}
    - {apiGroups: [kubevirt.io], apiVersions: ["*"], operations: [UPDATE], resources: [virtualmachines, virtualmachineinstances]}
  matchConditions:
  - name: kvnet
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:kvnet'
  variables:
  - {name: after, expression: "object.metadata.?annotations.orValue({})"}
  - {name: before, expression: "oldObject.metadata.?annotations.orValue({})"}
  - {name: isVM, expression: "request.resource.resource == 'virtualmachines'"}
  - {name: writable, expression: "['kvnet.io/allocated'] + (variables.isVM ? ['kubemacpool.io/transaction-timestamp'] : [])"}
  - {name: spec, expression: "dyn(object).spec"}
  - {name: oldSpec, expression: "dyn(oldObject).spec"}
  - {name: volumes, expression: "variables.spec.?dataVolumeTemplates.orValue([])"}
  - {name: oldVolumes, expression: "variables.oldSpec.?dataVolumeTemplates.orValue([])"}
  - name: onlyEncodedAgain
    expression: >-
      {{ include "kvnet.equalExcept" (list "variables.spec" "variables.oldSpec" "key in ['template', 'dataVolumeTemplates']") }} &&
      {{ include "kvnet.equalTemplates" (list "variables.spec.template" "variables.oldSpec.template") }} &&
      variables.volumes.map(v, v.metadata.name) == variables.oldVolumes.map(v, v.metadata.name) &&
      variables.volumes.all(v, variables.oldVolumes.all(old, v.metadata.name != old.metadata.name || {{ include "kvnet.equalTemplates" (list "v" "old") }}))
  validations:
  - expression: >-
      (dyn(object).?spec == dyn(oldObject).?spec || variables.isVM && variables.onlyEncodedAgain) &&
      {{- range list "?status" "metadata.?labels" "metadata.?finalizers" "metadata.?ownerReferences" "metadata.?generateName" }}
      dyn(object).{{ . }} == dyn(oldObject).{{ . }} &&
      {{- end }}
      variables.before.all(key, key in variables.after) &&
      variables.after.all(key, key in variables.writable || key in variables.before && variables.before[key] == variables.after[key])
    message: kvnet may change only the annotation kvnet.io/allocated
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kvnet-allocated
  labels:
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  policyName: kvnet-allocated
  validationActions: [Deny]
{{- end }}
