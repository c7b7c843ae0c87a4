{{/* Object names are fixed: a cluster has one kvnet, and deploy/base's objects are adopted by name. */}}

{{- define "kvnet.labels" -}}
app.kubernetes.io/part-of: kvnet
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The fields that both pod specs share. */}}
{{- define "kvnet.pod" -}}
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kvnet.image" -}}
image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* Turns a map of flags into environment variables. */}}
{{- define "kvnet.env" -}}
{{- range $flag, $value := . }}
- name: KVNET_{{ $flag | upper | replace "-" "_" }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}

{{- define "kvnet.metricsHost" -}}
{{ .Values.metrics.expose | ternary "0.0.0.0" "127.0.0.1" }}
{{- end }}

{{/* A JSON list. */}}
{{- define "kvnet.legacyNamespaces" -}}
{{ has "*" .Values.legacyNamespaces | ternary (list "*") (prepend .Values.legacyNamespaces .Release.Namespace | uniq) | toJson }}
{{- end }}

{{/* The value of --node-roles. */}}
{{- define "kvnet.nodeRoles" -}}
{{- $roles := list }}
{{- if .Values.nodeEgress }}
{{- $selector := .Values.nodeEgressSelector | default .Values.agents.nodeSelector | default dict }}
{{- $roles = list (dict "nodeSelector" $selector "gateway" "kvnet-egress" "runVMs" true "uplinks" (dict "kvnet-egress" "kvnet-egress")) }}
{{- else if .Values.nodeEgressSelector }}
{{- fail "nodeEgressSelector has no effect without nodeEgress=true" }}
{{- end }}
{{- range .Values.uplinks }}
{{- $roles = append $roles (merge (pick . "nodes" "nodeSelector") (dict "uplinks" (dict .network .interface))) }}
{{- end }}
{{- range .Values.gateways }}
{{- $role := merge (pick . "nodes" "nodeSelector") (dict "gateway" .network "uplinks" (dict .network .interface)) }}
{{- /* Servers up to v0.3.0 refuse the key, even if it is false. */}}
{{- if .runVMs }}
{{- $_ := set $role "runVMs" true }}
{{- end }}
{{- $roles = append $roles $role }}
{{- end }}
{{- toJson $roles }}
{{- end }}

{{/* The names of the servers' nodes, as a JSON list. It is empty if Helm cannot read the cluster. */}}
{{- define "kvnet.serverNodes" -}}
{{- $names := .Values.servers.nodes | default list }}
{{- if not $names }}
{{- $label := .Values.servers.nodeLabel }}
{{- $nodes := (lookup "v1" "Node" "" "").items }}
{{- range $nodes }}
{{- if hasKey (.metadata.labels | default dict) $label }}
{{- $names = append $names .metadata.name }}
{{- end }}
{{- end }}
{{- if and $nodes (or (not $names) (gt (len $names) 7)) }}
{{- fail (printf "%d nodes have the label %s, and kvnet needs 1 to 7 servers: set servers.nodes or servers.nodeLabel" (len $names) $label) }}
{{- end }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* Takes an entry of gateways or uplinks and a list of Nodes. It is empty unless the entry selects one. */}}
{{- define "kvnet.selectsANode" -}}
{{- $entry := first . }}
{{- range $node := last . }}
{{- $selected := or (not $entry.nodes) (has $node.metadata.name $entry.nodes) }}
{{- range $label, $value := $entry.nodeSelector }}
{{- $labels := $node.metadata.labels | default dict }}
{{- $selected = and $selected (hasKey $labels $label) (eq (get $labels $label) $value) }}
{{- end }}
{{- if $selected }}true{{ end }}
{{- end }}
{{- end }}
