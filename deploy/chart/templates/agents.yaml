{{- $agents := .Values.agents }}
{{- $cniBinDir := include "kvnet.cniBinDir" . }}
{{- $runDir := include "kvnet.customRunDir" . | default "/var/run/openvswitch" }}
{{- $settings := dict
  "server" (printf "kvnet-servers.%s.svc:%v" .Release.Namespace .Values.ports.enrollment)
  "service-account-token-file" "/etc/kvnet-agent/token"
  "state-dir" $agents.stateDir
  "ovs-run-dir" $runDir
  "cni-bin-dir" "/host/cni"
  "metrics-listen" (printf "%s:%v" (include "kvnet.metricsHost" .) .Values.ports.agentMetrics) }}
{{- if .Values.nodeEgress }}
{{- $_ := set $settings "node-egress" true }}
{{- else if not (get ($agents.settings | default dict) "node-egress") }}
{{- if .Values.openFirewall }}
{{- fail "openFirewall has no effect without nodeEgress=true" }}
{{- end }}
{{- range $flag, $value := pick ($agents.settings | default dict) "egress-probe" "open-firewall" }}
{{- if $value }}
{{- fail (printf "agents.settings.%s has no effect without nodeEgress=true" $flag) }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.openFirewall }}
{{- $_ := set $settings "open-firewall" true }}
{{- end }}
{{- if .Values.capture }}
{{- $_ := set $settings "capture" true }}
{{- /* An upgrade with --reuse-values lacks the port. */}}
{{- $_ := set $settings "capture-port" (.Values.ports.capture | default 8185) }}
{{- else if pick ($agents.settings | default dict) "capture" "capture-port" }}
{{- fail "agents.settings.capture and capture-port: set capture=true and ports.capture instead" }}
{{- end }}
{{- if $agents.connectionLogDir }}
{{- $_ := set $settings "connection-log-file" "/host/log/connections.log" }}
{{- else }}
{{- range $flag, $_ := pick ($agents.settings | default dict) "connection-log-file" "connection-log-max-size" "connection-log-max-backups" }}
{{- fail (printf "agents.settings.%s has no effect without agents.connectionLogDir" $flag) }}
{{- end }}
{{- end }}
{{- range $flag, $_ := $agents.settings }}
{{- if hasKey $settings $flag }}
{{- fail (printf "agents.settings.%s: the chart sets this flag from other values" $flag) }}
{{- end }}
{{- end -}}

apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet-agent
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: kvnet-agent
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kvnet-agent}
  # Traffic does not depend on a running agent.
  updateStrategy:
    rollingUpdate: {maxUnavailable: 50%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvnet-agent, app.kubernetes.io/part-of: kvnet}
    spec:
      {{- include "kvnet.pod" . | nindent 6 }}
      serviceAccountName: kvnet-agent
      priorityClassName: system-node-critical
      nodeSelector: {{- toYaml $agents.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml $agents.tolerations | nindent 6 }}
      containers:
      - name: agent
        {{- include "kvnet.image" . | nindent 8 }}
        args: [agent]
        env:
        {{- include "kvnet.env" $settings | trim | nindent 8 }}
        {{- include "kvnet.env" $agents.settings | trim | nindent 8 }}
        {{- if .Values.metrics.expose }}
        ports:
        - {name: metrics, containerPort: {{ .Values.ports.agentMetrics }}}
        {{- end }}
        livenessProbe:
          httpGet: {host: 127.0.0.1, port: {{ .Values.ports.agentMetrics }}, path: /livez}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: {{ .Values.ports.agentMetrics }}, path: /readyz}
          periodSeconds: 5
          timeoutSeconds: 3
        resources: {{- toYaml $agents.resources | nindent 10 }}
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          # NET_ADMIN is for nftables; the others are for an Open vSwitch that runs as another user.
          # Captures and the probe of the node egress also need NET_RAW.
          capabilities: {drop: [ALL], add: [NET_ADMIN, CHOWN, DAC_OVERRIDE{{ if or .Values.capture .Values.nodeEgress (get ($agents.settings | default dict) "node-egress") }}, NET_RAW{{ end }}]}
          seccompProfile: {type: RuntimeDefault}
          # The default type, container_t, may not write the host's directories. Ignored without SELinux.
          seLinuxOptions: {type: spc_t, level: s0}
        volumeMounts:
        # Open vSwitch reads files in these two, so the paths are the host's.
        - {name: state, mountPath: {{ quote $agents.stateDir }}}
        - {name: ovs, mountPath: {{ quote $runDir }}}
        - {name: cni, mountPath: /host/cni}
        {{- if $agents.connectionLogDir }}
        - {name: log, mountPath: /host/log}
        {{- end }}
        - {name: token, mountPath: /etc/kvnet-agent, readOnly: true}
      volumes:
      - name: state
        hostPath: {path: {{ quote $agents.stateDir }}, type: DirectoryOrCreate}
      - name: ovs
        hostPath: {path: {{ quote $agents.ovsRunDir }}, type: DirectoryOrCreate}
      - name: cni
        hostPath: {path: {{ quote $cniBinDir }}, type: DirectoryOrCreate}
      {{- with $agents.connectionLogDir }}
      - name: log
        hostPath: {path: {{ quote . }}, type: DirectoryOrCreate}
      {{- end }}
      - name: token
        projected:
          sources:
          - serviceAccountToken: {path: token, audience: kvnet, expirationSeconds: 3600}
---
# The servers write their CA here for the agents. The chart sets no data, so upgrades leave it alone.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvnet-ca
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
---
# Tells the cleanup chart what was installed, and where.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvnet-cni
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
  annotations: {{- include "kvnet.keep" . | nindent 4 }}
data:
  binDir: {{ quote $cniBinDir }}
  {{- $image := merge (dict "tag" (.Values.image.tag | default .Chart.AppVersion)) (pick .Values.image "repository" "pullPolicy" "pullSecrets") }}
  values: {{ dict "image" $image "servers" (pick .Values.servers "dataDir") "agents" (pick .Values.agents "ovsRunDir" "stateDir" "nodeSelector" "tolerations") | toJson | quote }}
