{{- /* Multus obeys any NetworkAttachmentDefinition. One that names a bridge or an uplink of kvnet would put its
pods past port security and into any VLAN. CEL cannot parse JSON, so the rules match the text. */ -}}
{{- $exempt := include "kvnet.legacyNamespaces" . | fromJsonArray }}
{{- if and .Values.admissionPolicy.enabled (not (has "*" $exempt)) }}
{{- $devices := list "br-int(-[^\"]*)?" "br-tun" "br-gw" "kvv[01]-[^\"]*" "((br|kv)-)?kvnet-egress" }}
{{- range concat .Values.gateways .Values.uplinks }}
{{- $devices = concat $devices (list (regexQuoteMeta .network | printf "(br|kv)-%s") (regexQuoteMeta .interface)) }}
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kvnet-definitions
  labels:
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: {{ toJson $exempt }}}]
    resourceRules:
    - {apiGroups: [k8s.cni.cncf.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [network-attachment-definitions]}
  matchConditions:
  - name: new-config
    expression: >-
      object.?spec.?config.hasValue() &&
      (oldObject == null || oldObject.?spec.?config.orValue('') != object.spec.config)
  variables:
  - {name: config, expression: string(object.spec.config)}
  validations:
  - expression: '!variables.config.contains("\\")'
    message: spec.config must not contain a backslash, which could hide the name of a bridge or an uplink of kvnet
  # The name of a definition, which any plugin ignores, may equal that of a device. A suffix is a VLAN.
  - expression: |-
      variables.config.findAll(r'("name"\s*:\s*)?"({{ uniq $devices | join "|" }})(\.[0-9]+)?"').all(m, m.startsWith('"name"'))
    message: spec.config names a bridge or an uplink of kvnet. Create a Network of kvnet.io, or ask for a ProviderNetwork
  # Without a bridge, ovs-cni finds one by the pod's arguments.
  - expression: |-
      !variables.config.matches(r'(?i)"type"\s*:\s*"ovs') ||
      variables.config.matches(r'^\s*\{[^{}]*"bridge"\s*:\s*"[^"]+"[^{}]*\}\s*$') && size(variables.config.findAll(r'(?i)"bridge"')) == 1
    message: a configuration of ovs-cni must name its bridge, once, and have no nested objects
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kvnet-definitions
  labels:
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  policyName: kvnet-definitions
  validationActions: [Deny]
{{- end }}
