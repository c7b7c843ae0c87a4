{{- $namespace := .Release.Namespace }}
{{- $labels := include "kvnet.labels" . | fromYaml | toJson -}}
apiVersion: v1
kind: ServiceAccount
metadata: {name: kvnet, namespace: {{ $namespace }}, labels: {{ $labels }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: kvnet, labels: {{ $labels }}}
rules:
- apiGroups: [""]
  resources: [nodes, namespaces, services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch, create, update, delete]
- apiGroups: [kvnet.io]
  resources: [providernetworks, networks, routers, floatingips, securitygroups, firewallpolicies, evpninstances]
  verbs: [list, watch]
- apiGroups: [kvnet.io]
  resources: [providernetworks/status, networks/status, routers/status, floatingips/status, securitygroups/status, firewallpolicies/status]
  verbs: [patch]
- apiGroups: [kvnet.io]
  resources: [ports, availablenetworks]
  verbs: [list, watch, create, update, delete]
- apiGroups: [kubevirt.io]
  resources: [virtualmachines, virtualmachineinstances, virtualrouters, floatingips, loadbalancers, securitygroups, securitygrouprules]
  verbs: [list, watch]
- apiGroups: [kubevirt.io]
  resources: [virtualrouters/status, floatingips/status, loadbalancers/status, securitygroups/status, securitygrouprules/status]
  verbs: [update, patch]
{{- if .Values.admissionPolicy.enabled }}
# To write the annotation kvnet.io/allocated. The admission policy kvnet-allocated refuses any other change.
- apiGroups: [""]
  resources: [services]
  verbs: [patch]
- apiGroups: [kvnet.io]
  resources: [providernetworks, networks, routers, floatingips]
  verbs: [patch]
- apiGroups: [kubevirt.io]
  resources: [virtualmachines, virtualmachineinstances]
  verbs: [patch]
{{- end }}
{{- if .Values.attachPods }}
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
{{- end }}
{{- if .Values.nodeEgress }}
# To create the ProviderNetwork node-egress.
- apiGroups: [kvnet.io]
  resources: [providernetworks]
  verbs: [create]
{{- end }}
# To tell a deleted object from a deleted CRD.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get]
# To authenticate agents.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: kvnet, labels: {{ $labels }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kvnet}
subjects: [{kind: ServiceAccount, name: kvnet, namespace: {{ $namespace }}}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: kvnet-agent, namespace: {{ $namespace }}, labels: {{ $labels }}}
{{- /* The servers publish their CA, and the agents read it. */}}
{{- range $account, $verbs := dict "kvnet" "[get, patch]" "kvnet-agent" "[get]" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $account }}, namespace: {{ $namespace }}, labels: {{ $labels }}}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kvnet-ca]
  verbs: {{ $verbs }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $account }}, namespace: {{ $namespace }}, labels: {{ $labels }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects: [{kind: ServiceAccount, name: {{ $account }}, namespace: {{ $namespace }}}]
{{- end }}
