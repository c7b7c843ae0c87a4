# GKE admits pods of these classes only where a quota covers them. It is not meant to limit anything.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: kvnet-critical-pods
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
  # The switches need it, and they outlive the release.
  annotations: {{- include "kvnet.keep" . | nindent 4 }}
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions:
    - {scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}
