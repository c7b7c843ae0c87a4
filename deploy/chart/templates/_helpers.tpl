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

{{/* Takes a repository, and a tag or a digest. */}}
{{- define "kvnet.imageReference" -}}
{{ first . }}{{ hasPrefix "sha256:" (last .) | ternary "@" ":" }}{{ last . }}
{{- end }}

{{- define "kvnet.image" -}}
image: {{ include "kvnet.imageReference" (list .Values.image.repository (.Values.image.tag | default .Chart.AppVersion)) | quote }}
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

{{/* The annotations of an object that outlives the release. */}}
{{- define "kvnet.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}

{{/* agents.ovsRunDir, unless it is where all programs look by default. */}}
{{- define "kvnet.customRunDir" -}}
{{- if ne (trimPrefix "/var" .Values.agents.ovsRunDir) "/run/openvswitch" }}{{ clean .Values.agents.ovsRunDir }}{{ end }}
{{- end }}

{{/* agents.cniBinDir, or else the directory of the installed agents, or else that of the nodes' distribution. */}}
{{- define "kvnet.cniBinDir" -}}
{{- $dir := .Values.agents.cniBinDir }}
{{- range lookup "apps/v1" "DaemonSet" .Release.Namespace "kvnet-agent" | dig "spec" "template" "spec" "volumes" list }}
{{- if eq .name "cni" }}
{{- $dir = $dir | default .hostPath.path }}
{{- end }}
{{- end }}
{{- if not $dir }}
{{- range (lookup "v1" "Node" "" "").items }}
{{- $version := dig "status" "nodeInfo" "kubeletVersion" "" . }}
{{- /* k3s uses its own directory only with its own flannel. */}}
{{- if dig "metadata" "annotations" "k3s.io/node-args" "" . | regexMatch `flannel-backend\W+none` }}
{{- $dir = "/opt/cni/bin" }}
{{- else if contains "+k3s" $version }}
{{- $dir = $dir | default "/var/lib/rancher/k3s/data/cni" }}
{{- else if contains "-gke." $version }}
{{- $dir = "/home/kubernetes/bin" }}
{{- end }}
{{- end }}
{{- end }}
{{- $dir | default "/opt/cni/bin" }}
{{- end }}

{{/* Names the taints that keep servers off their nodes. It is empty if there are none. */}}
{{- define "kvnet.untoleratedTaints" -}}
{{- $found := list }}
{{- range $name := include "kvnet.serverNodes" . | fromJsonArray }}
{{- range $taint := lookup "v1" "Node" "" $name | dig "spec" "taints" list }}
{{- /* Keys such as node.kubernetes.io/unschedulable and node.cilium.io/agent-not-ready are temporary. */}}
{{- $tolerated := or (eq .effect "PreferNoSchedule") (hasPrefix "node." .key) }}
{{- range $.Values.servers.tolerations }}
{{- $key := has (get . "key") (list "" $taint.key) }}
{{- $effect := has (get . "effect") (list "" $taint.effect) }}
{{- $value := or (eq (get . "operator") "Exists") (eq (get . "value" | toString) (get $taint "value")) }}
{{- $tolerated = or $tolerated (and $key $effect $value) }}
{{- end }}
{{- if not $tolerated }}
{{- $found = append $found (printf "%s:%s on %s" .key .effect $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $found }}the servers do not tolerate {{ join ", " . }}: set servers.tolerations or servers.nodes{{ end }}
{{- end }}
