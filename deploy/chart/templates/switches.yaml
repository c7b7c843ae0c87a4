{{- /* An upgrade with --reuse-values has none of the defaults that v0.4.0 lacked, so they are repeated here. */}}
{{- $switch := .Values.openvswitch | default dict }}
{{- if $switch.enabled }}
{{- $agents := .Values.agents }}
{{- $repository := dig "image" "repository" "" $switch | default (printf "%s-openvswitch" .Values.image.repository) }}
{{- $tag := dig "image" "tag" "" $switch | default .Values.image.tag }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet-switch
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: kvnet-switch
    {{- include "kvnet.labels" . | nindent 4 }}
  # All traffic depends on it, so it outlives a forgotten value and the release itself.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kvnet-switch}
  # Only the administrator restarts a switch, by deleting its pod.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvnet-switch, app.kubernetes.io/part-of: kvnet}
    spec:
      {{- include "kvnet.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      nodeSelector: {{- toYaml ($switch.nodeSelector | default $agents.nodeSelector) | nindent 8 }}
      tolerations: [{operator: Exists}]
      containers:
      - name: switch
        image: {{ printf "%s:%s" $repository $tag | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args: [switch, {{ printf "--state-dir=%s" $agents.stateDir | quote }}]
        resources: {{- toYaml ($switch.resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi"))) | nindent 10 }}
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          # DAC_OVERRIDE is for finding a host's Open vSwitch that runs as another user. The kernel loads its modules itself.
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, SYS_NICE, DAC_OVERRIDE]}
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t, level: s0}
        volumeMounts:
        - {name: run, mountPath: /var/run/openvswitch}
        - {name: state, mountPath: {{ dir $agents.stateDir | quote }}}
        - {name: tun, mountPath: /dev/net/tun}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: run
        hostPath: {path: {{ quote $agents.ovsRunDir }}, type: DirectoryOrCreate}
      # It has the agent's certificate, and shows a database of the host's own Open vSwitch.
      - name: state
        hostPath: {path: {{ dir $agents.stateDir | quote }}, type: DirectoryOrCreate}
      # For the userspace datapath. KubeVirt needs it on every node too.
      - name: tun
        hostPath: {path: /dev/net/tun}
      - name: tmp
        emptyDir: {}
{{- end }}
