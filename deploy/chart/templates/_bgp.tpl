{{/* The value of --bgp, in which files replace the Secrets. It is empty without peers. */}}
{{- define "kvnet.bgp" -}}
{{- $bgp := .Values.bgp | default dict }}
{{- $peers := list }}
{{- /* A value that the server refuses would stop it, so these checks repeat its own. */}}
{{- with $bgp.restartTime }}
{{- $start := now }}
{{- $seconds := sub (mustDateModify . $start | unixEpoch) (unixEpoch $start) }}
{{- if or (lt $seconds 1) (gt $seconds 4095) }}
{{- fail (printf "bgp.restartTime: %s is not from 1s to 4095s" .) }}
{{- end }}
{{- end }}
{{- $byAddress := dict }}
{{- $byPort := dict }}
{{- range $i, $peer := $bgp.peers }}
{{- if and $.Values.nodeEgress (has (.network | default "") (list "node-egress" "kvnet.io/node-egress")) }}
{{- fail (printf "bgp.peers[%d].network: nobody outside can reach the routers of the node egress" $i) }}
{{- end }}
{{- if not (or .network .evpn) }}
{{- fail (printf "bgp.peers[%d] needs network or evpn" $i) }}
{{- end }}
{{- if and .evpn $.Values.encryptTunnels }}
{{- fail (printf "bgp.peers[%d].evpn excludes encryptTunnels, which VTEPs outside the cluster cannot use" $i) }}
{{- end }}
{{- range (.evpn | default dict).vnis }}
{{- $ends := splitList "-" . }}
{{- if not (and (regexMatch `^[1-9][0-9]{0,6}(-[1-9][0-9]{0,6})?$` .) (le (atoi (first $ends)) (atoi (last $ends))) (le (atoi (last $ends)) 8388607)) }}
{{- fail (printf "bgp.peers[%d].evpn.vnis: %q is not a VNI from 1 to 8388607, or a range such as 10000-19999" $i .) }}
{{- end }}
{{- end }}
{{- if and .listen (hasKey $byPort (toString .port)) (ne (get $byPort (toString .port)) .address) }}
{{- fail (printf "bgp.peers[%d].port is that of an earlier entry with listen" $i) }}
{{- end }}
{{- if .listen }}{{ $_ := set $byPort (toString .port) .address }}{{ end }}
{{- if and .hops (eq (int64 .asn) (int64 $bgp.asn)) }}
{{- fail (printf "bgp.peers[%d].hops has no effect on a peer in kvnet's own AS" $i) }}
{{- end }}
{{- if and .source (ne (contains ":" .source) (contains ":" .address)) }}
{{- fail (printf "bgp.peers[%d].source is not of the same family as address" $i) }}
{{- end }}
{{- if regexMatch `(^|\.)(0[0-9]|25[6-9]|2[6-9][0-9]|[3-9][0-9][0-9])[0-9]*(\.|/|$)|/(129|1[3-9][0-9]|[2-9][0-9][0-9])$` (.source | default "") }}
{{- fail (printf "bgp.peers[%d].source %s is not an address or a prefix" $i .source) }}
{{- end }}
{{- if and (hasKey $byAddress .address) (not (deepEqual (get $byAddress .address) (omit . "network"))) }}
{{- fail (printf "bgp.peers[%d].address is that of an earlier entry: they may differ only in network" $i) }}
{{- end }}
{{- $_ := set $byAddress .address (omit . "network") }}
{{- $entry := omit . "passwordSecret" }}
{{- with .passwordSecret }}
{{- /* A server would not start without it. */}}
{{- if and (lookup "v1" "Namespace" "" "kube-system") (not (lookup "v1" "Secret" $.Release.Namespace .name | dig "data" .key "")) }}
{{- fail (printf "bgp.peers[%d].passwordSecret: namespace %s has no Secret %s with the key %s" $i $.Release.Namespace .name .key) }}
{{- end }}
{{- $_ := set $entry "passwordFile" (printf "/etc/kvnet-bgp/%s/%s" .name .key) }}
{{- end }}
{{- $peers = append $peers $entry }}
{{- end }}
{{- if $peers }}{{ merge (dict "peers" $peers) (omit $bgp "peers") | toJson }}{{ end }}
{{- end }}

{{/* The sources of the volume with those files, as a JSON list. */}}
{{- define "kvnet.bgpPasswords" -}}
{{- $sources := list }}
{{- range (.Values.bgp | default dict).peers }}
{{- with .passwordSecret }}
{{- $sources = append $sources (dict "secret" (dict "name" .name "items" (list (dict "key" .key "path" (printf "%s/%s" .name .key))))) }}
{{- end }}
{{- end }}
{{- uniq $sources | toJson }}
{{- end }}
