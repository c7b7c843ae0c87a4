{{- range (lookup "apps/v1" "DaemonSet" "" "").items }}
{{- if has (dig "metadata" "labels" "app.kubernetes.io/name" "" .) (list "kvnet" "kvnet-agent") }}
{{- fail (printf "kvnet is still installed (DaemonSet %s/%s): uninstall it first" .metadata.namespace .metadata.name) }}
{{- end }}
{{- end }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if has (dig "metadata" "labels" "app.kubernetes.io/name" "" .) (list "kvnet" "kvnet-agent") }}
{{- fail (printf "kvnet is still installed (pod %s): wait until its pods are gone" .metadata.name) }}
{{- end }}
{{- end }}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace "kvnet-cni" | dig "data" dict }}
{{- $installed := $record.values | default "{}" | fromJson }}
{{- $_ := set $installed "agents" (merge (dict "cniBinDir" ($record.binDir | default "")) ($installed.agents | default dict)) }}
{{- $values := deepCopy .Values.defaults }}
{{- range $source := list $installed .Values }}
{{- range $section, $fields := $values }}
{{- range $key, $value := get $source $section | default dict }}
{{- if $value }}{{ $_ := set $fields $key $value }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- $agents := $values.agents -}}

# A pod is ready once its node is clean.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet-cleanup
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kvnet-cleanup}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kvnet-cleanup}
  # Helm's --wait tolerates maxUnavailable pods that are not ready.
  updateStrategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kvnet-cleanup}
    spec:
      hostNetwork: true
      enableServiceLinks: false
      automountServiceAccountToken: false
      imagePullSecrets:
      {{- range $values.image.pullSecrets }}
      - name: {{ quote . }}
      {{- end }}
      nodeSelector: {{- toYaml $agents.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml $agents.tolerations | nindent 6 }}
      {{- /* The image has no sleep, so the pod's container is a second, idle cleanup. */}}
      {{- range $field, $name := dict "initContainers" "cleanup" "containers" "done" }}
      {{ $field }}:
      - name: {{ $name }}
        image: {{ printf "%s:%s" $values.image.repository ($values.image.tag | default $.Chart.AppVersion) | quote }}
        imagePullPolicy: {{ $values.image.pullPolicy }}
        args:
        - agent
        - cleanup
        - --ovs-run-dir=/host/ovs
        - --cni-bin-dir=/host/cni
        - --state-dir={{ $agents.stateDir }}
        - --server-data-dir=/host/data/{{ base $values.servers.dataDir }}
        - --wait={{ eq $name "done" }}
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN, CHOWN, DAC_OVERRIDE]}
          seccompProfile: {type: RuntimeDefault}
          # The default type, container_t, may not write the host's directories. Ignored without SELinux.
          seLinuxOptions: {type: spc_t, level: s0}
        volumeMounts:
        - {name: ovs, mountPath: /host/ovs}
        - {name: cni, mountPath: /host/cni}
        - {name: state, mountPath: {{ dir $agents.stateDir | quote }}}
        - {name: data, mountPath: /host/data}
      {{- end }}
      # The parents of the directories that are removed.
      volumes:
      {{- range $name, $path := dict "ovs" $agents.ovsRunDir "cni" $agents.cniBinDir "state" (dir $agents.stateDir) "data" (dir $values.servers.dataDir) }}
      - name: {{ $name }}
        hostPath: {path: {{ quote $path }}, type: DirectoryOrCreate}
      {{- end }}
