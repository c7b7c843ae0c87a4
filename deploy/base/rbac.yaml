# What kvnet may do in Kubernetes: read, and say what became of the objects by their status, by Ports and by events.
apiVersion: v1
kind: ServiceAccount
metadata: {name: kvnet, namespace: kvnet}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: kvnet}
rules:
- apiGroups: [""]
  resources: [nodes, namespaces]
  verbs: [list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch]
- apiGroups: [kubevirt.io]
  resources: [virtualmachines, virtualmachineinstances, virtualrouters, floatingips, loadbalancers, securitygroups, securitygrouprules]
  verbs: [list, watch]
- apiGroups: [kubevirt.io]
  resources: [virtualrouters/status, floatingips/status, loadbalancers/status, securitygroups/status, securitygrouprules/status]
  verbs: [update, patch]
- apiGroups: [kvnet.io]
  resources: [firewallpolicies]
  verbs: [list, watch]
- apiGroups: [kvnet.io]
  resources: [firewallpolicies/status]
  verbs: [patch]
- apiGroups: [kvnet.io]
  resources: [ports]
  verbs: [list, watch, create, update, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: kvnet}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kvnet}
subjects: [{kind: ServiceAccount, name: kvnet, namespace: kvnet}]
---
# Whoever may view a namespace may see the addresses of its VMs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvnet-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [kvnet.io]
  resources: [ports]
  verbs: [get, list, watch]
