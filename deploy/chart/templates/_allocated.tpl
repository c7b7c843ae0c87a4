{{- /* CEL: two maps are equal apart from the keys for which a condition holds. Takes both, and the condition. */ -}}
{{- define "kvnet.equalExcept" -}}
{{- $a := index . 0 }}{{ $b := index . 1 }}{{ $except := index . 2 -}}
{{ $a }}.all(key, {{ $except }} || key in {{ $b }} && {{ $a }}[key] == {{ $b }}[key]) && {{ $b }}.all(key, {{ $except }} || key in {{ $a }})
{{- end }}

{{- /* CEL: two templates in a VirtualMachine are equal apart from `creationTimestamp: null` in their metadata. */ -}}
{{- define "kvnet.equalTemplates" -}}
{{- $a := printf "%s.?metadata.orValue({})" (index . 0) }}
{{- $b := printf "%s.?metadata.orValue({})" (index . 1) }}
{{- $null := printf "key == 'creationTimestamp' && [%s, %s].all(m, !(key in m) || m[key] == null)" $a $b -}}
{{ include "kvnet.equalExcept" (append . "key == 'metadata'") }} && {{ include "kvnet.equalExcept" (list $a $b $null) }}
{{- end }}
