{{- if and (.Values.openvswitch | default dict).enabled (not (include "kvnet.omitSwitches" .)) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet-switch
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: kvnet-switch
    {{- include "kvnet.labels" . | nindent 4 }}
  # All traffic depends on it, so it outlives a forgotten value and the release itself.
  annotations: {{- include "kvnet.keep" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kvnet-switch}
  # Only the administrator restarts a switch, by deleting its pod.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvnet-switch, app.kubernetes.io/part-of: kvnet}
    spec:
      {{- include "kvnet.switchPod" . | nindent 6 }}
{{- end }}
