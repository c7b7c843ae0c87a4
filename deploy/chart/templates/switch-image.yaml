{{- $switch := .Values.openvswitch | default dict }}
{{- if and $switch.enabled (or (dig "image" "tag" "" $switch) (dig "image" "repository" "" $switch)) }}
# A kubelet pulls a pod's image only after the former pod has ended. These idle pods bring it while the switches still run.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet-switch-image
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: kvnet-switch-image
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kvnet-switch-image}
  updateStrategy:
    rollingUpdate: {maxUnavailable: 100%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvnet-switch-image, app.kubernetes.io/part-of: kvnet}
    spec:
      {{- include "kvnet.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      nodeSelector: {{- toYaml ($switch.nodeSelector | default .Values.agents.nodeSelector) | nindent 8 }}
      tolerations: [{operator: Exists}]
      containers:
      - name: idle
        image: {{ include "kvnet.switchImage" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        # No release's image has sleep, so this waits for a database that never comes.
        command: [ovs-vsctl, --retry, "--db=unix:/none", --verbose=off, show]
        resources:
          requests: {cpu: 1m, memory: 8Mi}
        securityContext:
          runAsUser: 65534
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
{{- end }}
