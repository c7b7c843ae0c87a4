{{/* Sentences about values that are accepted, but have no effect or cannot work, as a JSON list. */}}
{{- define "kvnet.valueWarnings" -}}
{{- $found := list }}
{{- $capturePort := .Values.ports.capture | default 8185 | int }}
{{- $ports := .Values.capture | default false | ternary (merge (dict "capture" $capturePort) .Values.ports) (omit .Values.ports "capture") }}
{{- /* Only gossip uses UDP too. */}}
{{- $ports = omit $ports "wireguard" }}
{{- if and .Values.encryptTunnels (eq (.Values.ports.wireguard | default 8186 | int) (int $ports.gossip)) }}
{{- $found = append $found "ports.gossip and ports.wireguard are equal, and only one of them can listen there. Give each its own port" }}
{{- end }}
{{- /* All pods use the host's network, and a server's node has an agent too. */}}
{{- $users := dict }}
{{- range $name, $port := $ports }}
{{- with get $users (toString (int $port)) }}
{{- $found = append $found (printf "ports.%s and ports.%s are both %d, and only one of them can listen there. Give each its own port" . $name (int $port)) }}
{{- end }}
{{- $_ := set $users (toString (int $port)) $name }}
{{- end }}
{{- if and (not .Values.capture) (ne $capturePort 8185) }}
{{- $found = append $found "ports.capture has no effect without capture=true" }}
{{- end }}
{{- if and (not .Values.rest.tls) (or .Values.rest.existingSecret .Values.rest.dnsNames) }}
{{- $found = append $found "rest.existingSecret and rest.dnsNames have no effect with rest.tls=false: REST uses plain HTTP" }}
{{- else if and .Values.rest.existingSecret .Values.rest.dnsNames }}
{{- $found = append $found "rest.dnsNames has no effect with rest.existingSecret: put the names into that certificate" }}
{{- end }}
{{- $switch := .Values.openvswitch | default dict }}
{{- $onlyDigest := or (hasPrefix "sha256:" .Values.image.tag) (contains "@" .Values.image.repository) }}
{{- $repository := dig "image" "repository" "" $switch }}
{{- $ownTag := or (dig "image" "tag" "" $switch) (regexMatch ":[^/]+$" $repository) }}
{{- if and $switch.enabled $onlyDigest (not $ownTag) (ne $repository .Values.image.repository) }}
{{- $found = append $found "kvnet's image has a digest and no tag, so the switch's image does not follow from it. Set openvswitch.image.repository and openvswitch.image.tag" }}
{{- end }}
{{- $families := dict }}
{{- range $node := (lookup "v1" "Node" "" "").items }}
{{- range dig "status" "addresses" list $node }}
{{- if eq .type "InternalIP" }}
{{- $_ := set $families (contains ":" .address | ternary "ipv6" "ipv4") true }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $families (not $families.ipv4) }}
{{- if ne (.Values.tunnelFamily | toString) "ipv6" }}
{{- $found = append $found "no Node has an IPv4 InternalIP, so there are no tunnels unless annotations name IPv4 addresses. Set tunnelFamily=ipv6" }}
{{- end }}
{{- if .Values.nodeEgress }}
{{- $found = append $found "nodeEgress needs IPv4, and no Node has an IPv4 InternalIP. Connect the routers to a LAN (docs/tasks/ipv6-nodes.md)" }}
{{- end }}
{{- end }}
{{- toJson $found }}
{{- end }}
