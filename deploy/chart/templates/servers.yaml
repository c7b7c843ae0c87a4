{{- $ports := .Values.ports }}
{{- $nodes := include "kvnet.serverNodes" . | fromJsonArray }}
{{- $count := len $nodes | default .Values.servers.count | default 3 | int }}
{{- $secret := .Values.existingSecret | default "kvnet" }}
{{- $scheme := .Values.rest.tls | ternary "HTTPS" "HTTP" }}

{{- $running := lookup "apps/v1" "DaemonSet" .Release.Namespace "kvnet" }}
{{- if and $running (not .Values.plaintext) (ne (dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $running) "Helm") }}
{{- fail "kvnet from deploy/base is running, and its nodes have no certificates yet: set plaintext=true for the first step of the move (docs/tasks/without-helm.md#moving-from-deploybase)" }}
{{- end }}
{{- if lookup "apps/v1" "DaemonSet" .Release.Namespace "kvnet-cleanup" }}
{{- fail "the DaemonSet kvnet-cleanup would remove what kvnet makes: uninstall it first" }}
{{- end }}
{{- /* A cluster that works must stay upgradable. Its notes warn of a taint instead. */}}
{{- if not (dig "status" "numberReady" 0 $running) }}
{{- if .Capabilities.APIVersions.Has "network.harvesterhci.io/v1beta1" }}
{{- fail "Harvester is not supported: its webhook refuses kvnet's NetworkAttachmentDefinitions (docs/reference/platforms.md#cannot-run)" }}
{{- end }}
{{- with include "kvnet.untoleratedTaints" . }}
{{- fail . }}
{{- end }}
{{- end }}
{{- /* A misspelt name would take the role, and with it the bridges, from the node that was meant. */}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}
{{- range $value, $entries := dict "servers" (list .Values.servers) "gateways" .Values.gateways "uplinks" .Values.uplinks }}
{{- range $entries }}
{{- range .nodes }}
{{- if not (lookup "v1" "Node" "" .) }}
{{- fail (printf "%s: there is no node %s" $value .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- $settings := dict
  "data-dir" "/var/lib/kvnet"
  "gossip-key-file" "/etc/kvnet/gossip-key"
  "users-file" "/etc/kvnet/users"
  "bootstrap-expect" $count
  "join" (printf "kvnet-servers.%s.svc:%v" .Release.Namespace $ports.gossip)
  "rest-listen" (printf "0.0.0.0:%v" $ports.rest)
  "gossip-listen" (printf "0.0.0.0:%v" $ports.gossip)
  "store-listen" (printf "0.0.0.0:%v" $ports.store)
  "metrics-listen" (printf "%s:%v" (include "kvnet.metricsHost" .) $ports.serverMetrics)
  "agent-listen" (printf "0.0.0.0:%v" $ports.enrollment)
  "agent-openflow-listen" (printf "0.0.0.0:%v" $ports.openflow)
  "agent-ovsdb-port" $ports.ovsdb
  "agent-service-account" (printf "%s/kvnet-agent" .Release.Namespace)
  "plaintext" .Values.plaintext
  "node-roles" (include "kvnet.nodeRoles" .)
  "legacy-namespaces" (include "kvnet.legacyNamespaces" . | fromJsonArray | join ",") }}
{{- if and (include "kvnet.customRunDir" .) (not (hasKey (.Values.servers.settings | default dict) "cni-ovs-run-dir")) }}
{{- $_ := set $settings "cni-ovs-run-dir" (include "kvnet.customRunDir" .) }}
{{- end }}
{{- if pick (.Values.servers.settings | default dict) "encrypt-tunnels" "wireguard-port" }}
{{- fail "servers.settings.encrypt-tunnels and wireguard-port: set encryptTunnels and ports.wireguard instead" }}
{{- end }}
{{- /* An upgrade with --reuse-values lacks the port. Turning encryption off still needs it. */}}
{{- $wireGuardPort := $ports.wireguard | default 8186 | int }}
{{- if ne $wireGuardPort 8186 }}
{{- $_ := set $settings "wireguard-port" $wireGuardPort }}
{{- end }}
{{- if .Values.encryptTunnels }}
{{- if .Values.plaintext }}
{{- fail "encryptTunnels needs plaintext=false, or anybody on the network could replace a node's key" }}
{{- end }}
{{- if eq (get (.Values.servers.settings | default dict) "datapath-type" | toString) "netdev" }}
{{- fail "encryptTunnels needs the kernel datapath, but servers.settings.datapath-type is netdev" }}
{{- end }}
{{- $_ := set $settings "encrypt-tunnels" true }}
{{- end }}
{{- if hasKey (.Values.servers.settings | default dict) "tunnel-family" }}
{{- fail "servers.settings.tunnel-family: set tunnelFamily instead" }}
{{- end }}
{{- if eq (.Values.tunnelFamily | toString) "ipv6" }}
{{- $_ := set $settings "tunnel-family" "ipv6" }}
{{- end }}
{{- if .Values.metrics.traffic }}
{{- $_ := set $settings "metrics-traffic" true }}
{{- end }}
{{- if .Values.plainNetworks }}
{{- $_ := set $settings "plain-networks" true }}
{{- end }}
{{- if .Values.attachPods }}
{{- $_ := set $settings "attach-pods" true }}
{{- end }}
{{- if .Values.defaultLoadBalancer }}
{{- $_ := set $settings "default-load-balancer" true }}
{{- end }}
{{- if .Values.rest.tls }}
{{- $_ := merge $settings (dict "rest-tls-cert" "/etc/kvnet-rest-tls/tls.crt" "rest-tls-key" "/etc/kvnet-rest-tls/tls.key") }}
{{- end }}
{{- with include "kvnet.bgp" . }}
{{- $_ := set $settings "bgp" . }}
{{- end }}
{{- $bgpPasswords := include "kvnet.bgpPasswords" . | fromJsonArray }}
{{- range $flag, $_ := .Values.servers.settings }}
{{- if or (hasKey $settings $flag) (has $flag (list "name" "advertise")) }}
{{- fail (printf "servers.settings.%s: the chart sets this flag from other values" $flag) }}
{{- end }}
{{- end -}}

# A DaemonSet, because a server belongs to its node: it has the node's name, address and disk.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: kvnet
    {{- include "kvnet.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kvnet}
  # One at a time, to keep the quorum.
  updateStrategy:
    rollingUpdate: {maxUnavailable: 1}
  minReadySeconds: {{ gt $count 1 | ternary 10 0 }}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvnet, app.kubernetes.io/part-of: kvnet}
    spec:
      {{- include "kvnet.pod" . | nindent 6 }}
      serviceAccountName: kvnet
      priorityClassName: system-cluster-critical
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            {{- if .Values.servers.nodes }}
            {{- range $nodes }}
            - matchFields: [{key: metadata.name, operator: In, values: [{{ quote . }}]}]
            {{- end }}
            {{- else }}
            - matchExpressions: [{key: {{ quote .Values.servers.nodeLabel }}, operator: Exists}]
            {{- end }}
      tolerations: {{- toYaml .Values.servers.tolerations | nindent 6 }}
      containers:
      - name: kvnet
        {{- include "kvnet.image" . | nindent 8 }}
        args: [server]
        # Replaces the reference to deploy/base's ConfigMap.
        envFrom: []
        env:
        - name: KVNET_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - name: KVNET_ADVERTISE
          valueFrom: {fieldRef: {fieldPath: status.hostIP}}
        {{- include "kvnet.env" $settings | trim | nindent 8 }}
        {{- include "kvnet.env" .Values.servers.settings | trim | nindent 8 }}
        # For the client commands under kubectl exec.
        - name: KVNET_URL
          value: {{ lower $scheme }}://{{ empty .Values.rest.existingSecret | ternary "127.0.0.1" (printf "kvnet.%s.svc" .Release.Namespace) }}:{{ $ports.rest }}
        - name: KVNET_USER
          valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: username, optional: true}}
        - name: KVNET_PASSWORD
          valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: password, optional: true}}
        {{- if .Values.rest.tls }}
        - {name: SSL_CERT_DIR, value: /etc/kvnet-rest-tls}
        {{- end }}
        ports:
        - {name: rest, containerPort: {{ $ports.rest }}}
        - {name: gossip, containerPort: {{ $ports.gossip }}}
        - {name: gossip-udp, containerPort: {{ $ports.gossip }}, protocol: UDP}
        - {name: store, containerPort: {{ $ports.store }}}
        - {name: enrollment, containerPort: {{ $ports.enrollment }}}
        - {name: openflow-tls, containerPort: {{ $ports.openflow }}}
        {{- if .Values.metrics.expose }}
        - {name: metrics, containerPort: {{ $ports.serverMetrics }}}
        {{- end }}
        # A server that waits for a quorum is alive, but not ready.
        livenessProbe:
          httpGet: {path: /livez, port: rest, scheme: {{ $scheme }}}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: rest, scheme: {{ $scheme }}}
          periodSeconds: 5
          timeoutSeconds: 15
        resources: {{- toYaml .Values.servers.resources | nindent 10 }}
        # Root only because it owns the data directory.
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          # The default type, container_t, may not write the host's directories. Ignored without SELinux.
          seLinuxOptions: {type: spc_t, level: s0}
        volumeMounts:
        - {name: data, mountPath: /var/lib/kvnet}
        - {name: secret, mountPath: /etc/kvnet, readOnly: true}
        {{- if .Values.rest.tls }}
        - {name: rest-tls, mountPath: /etc/kvnet-rest-tls, readOnly: true}
        {{- end }}
        {{- if $bgpPasswords }}
        - {name: bgp, mountPath: /etc/kvnet-bgp, readOnly: true}
        {{- end }}
      volumes:
      - name: data
        hostPath: {path: {{ quote .Values.servers.dataDir }}, type: DirectoryOrCreate}
      - name: secret
        secret: {secretName: {{ quote $secret }}, defaultMode: 256}
      {{- if .Values.rest.tls }}
      - name: rest-tls
        secret: {secretName: {{ .Values.rest.existingSecret | default "kvnet-rest" | quote }}, defaultMode: 256}
      {{- end }}
      {{- with $bgpPasswords }}
      - name: bgp
        projected: {sources: {{ toJson . }}, defaultMode: 256}
      {{- end }}
