{{- /* Whoever may view or edit a namespace may do so with its networks. Nobody gets write access to a status,
to a cluster-scoped or read-only kind, or to a NetworkAttachmentDefinition this way: Multus obeys any definition. */ -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvnet-view
  labels:
    {{- include "kvnet.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [kvnet.io]
  resources: [providernetworks, firewallpolicies, networks, routers, floatingips, securitygroups, ports, availablenetworks]
  verbs: [get, list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvnet-edit
  labels:
    {{- include "kvnet.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [kvnet.io]
  resources: [networks, routers, floatingips, securitygroups]
  verbs: [create, update, patch, delete, deletecollection]
