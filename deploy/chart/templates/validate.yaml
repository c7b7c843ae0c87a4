{{- /* These checks are not in values.schema.json, whose refusals would only quote a pattern. They name a value as the schema does.
Helm renders templates in the reverse order of their names, so no other has used the values yet. */}}

{{- /* Takes a value's path, the value, a pattern that it must match if it is set, and that pattern in words. */}}
{{- define "kvnet.requireForm" }}
{{- $value := index . 1 }}
{{- if and (kindIs "string" $value) (not (regexMatch (index . 2) $value)) }}
{{- fail (printf "at '%s': %q is not %s" (index . 0) $value (index . 3)) }}
{{- end }}
{{- end }}

{{- define "kvnet.requireASN" }}
{{- if eq (int64 (index . 1)) 23456 }}
{{- fail (printf "at '%s': 23456 is reserved as a placeholder for 4-byte AS numbers; write the real number" (index . 0)) }}
{{- end }}
{{- end }}

{{- include "kvnet.requireForm" (list "/image/repository" .Values.image.repository `(^|/)[^/:]*$|@` "a repository without a tag; put the tag into image.tag") }}
{{- if not (or .Values.image.tag .Chart.AppVersion) }}
{{- fail "at '/image/tag': it is empty, and the chart of a clone has no image of its own. Set it, or use the published chart from which kvnet was installed: helm get notes names it" }}
{{- end }}

{{- $directories := dict "/servers/dataDir" .Values.servers.dataDir "/agents/ovsRunDir" .Values.agents.ovsRunDir "/agents/stateDir" .Values.agents.stateDir }}
{{- with .Values.agents.cniBinDir }}
{{- $_ := set $directories "/agents/cniBinDir" . }}
{{- end }}
{{- with .Values.agents.connectionLogDir }}
{{- $_ := set $directories "/agents/connectionLogDir" . }}
{{- end }}
{{- range $path, $directory := $directories }}
{{- include "kvnet.requireForm" (list $path $directory `^(/[^/]+){2,}$` "an absolute path of at least two levels, without a double or final slash") }}
{{- end }}

{{- include "kvnet.requireForm" (list "/agents/settings/egress-probe" (get (.Values.agents.settings | default dict) "egress-probe")
  `^([0-9]{1,3}(\.[0-9]{1,3}){3}(, *[0-9]{1,3}(\.[0-9]{1,3}){3})*)?$` "an IPv4 address, or several separated by commas") }}

{{- range $i, $namespace := .Values.legacyNamespaces }}
{{- include "kvnet.requireForm" (list (printf "/legacyNamespaces/%d" $i) $namespace
  `^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$` "the name of one namespace, or * for all") }}
{{- end }}

{{- range $list, $entries := pick .Values "gateways" "uplinks" }}
{{- range $i, $entry := $entries }}
{{- include "kvnet.requireForm" (list (printf "/%s/%d/interface" $list $i) .interface
  `^[^\s/:]{1,15}$` "an interface name of 1 to 15 characters, without spaces, slashes or colons") }}
{{- end }}
{{- end }}

{{- with .Values.bgp }}
{{- include "kvnet.requireASN" (list "/bgp/asn" .asn) }}
{{- include "kvnet.requireForm" (list "/bgp/restartTime" .restartTime `^([0-9]+[hms])+$` "a duration such as 90s or 5m") }}
{{- range $i, $peer := .peers }}
{{- $path := printf "/bgp/peers/%d" $i }}
{{- if regexMatch `^(?i)fe[89ab].:` .address }}
{{- fail (printf "at '%s/address': %s is link-local; use a global or unique local address of the peer" $path .address) }}
{{- end }}
{{- if regexMatch `^(?i)(0\.|2(2[4-9]|3[0-9])\.|ff..:)` .address }}
{{- fail (printf "at '%s/address': %s is not a unicast address" $path .address) }}
{{- end }}
{{- include "kvnet.requireASN" (list (print $path "/asn") .asn) }}
{{- include "kvnet.requireForm" (list (print $path "/source") .source
  `^([0-9]{1,3}(\.[0-9]{1,3}){3}(/([12]?[0-9]|3[0-2]))?|[0-9a-fA-F]*:[0-9a-fA-F:]+(/[0-9]{1,3})?)$` "an address or a prefix") }}
{{- $octet := `(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])` }}
{{- $ipv4 := printf `%s(\.%s){3}` $octet $octet }}
{{- $prefix := printf `%s/([1-9]|[12][0-9]|3[0-2])|[0-9a-fA-F]*:[0-9a-fA-F:]+/([1-9][0-9]?|1[01][0-9]|12[0-8])` $ipv4 }}
{{- if .listen }}
{{- include "kvnet.requireForm" (list (print $path "/address") .address (printf `^(%s|%s|[0-9a-fA-F]*:[0-9a-fA-F:]+)$` $prefix $ipv4) "an address or a prefix") }}
{{- end }}
{{- range $j, $vteps := (.evpn | default dict).vteps }}
{{- include "kvnet.requireForm" (list (printf "%s/evpn/vteps/%d" $path $j) $vteps (printf `^(%s)$` $prefix) "a prefix that is longer than /0, such as 10.1.0.0/24") }}
{{- end }}
{{- with .passwordSecret }}
{{- include "kvnet.requireForm" (list (print $path "/passwordSecret/key") .key
  `^[-._a-zA-Z0-9]+$` "the key of a Secret, which has only letters, digits, dashes, dots and underscores") }}
{{- end }}
{{- end }}
{{- end }}
