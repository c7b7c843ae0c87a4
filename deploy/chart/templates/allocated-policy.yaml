{{- /* RBAC cannot limit a patch to one annotation. */ -}}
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
  validations:
  - expression: >-
      {{- range list "?spec" "?status" "metadata.?labels" "metadata.?finalizers" "metadata.?ownerReferences" "metadata.?generateName" }}
      dyn(object).{{ . }} == dyn(oldObject).{{ . }} &&
      {{- end }}
      variables.before.all(key, key in variables.after) &&
      variables.after.all(key, key == 'kvnet.io/allocated' || key in variables.before && variables.before[key] == variables.after[key])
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
