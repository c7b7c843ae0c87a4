{{- /* Templates, because Helm never upgrades the files of a chart's crds directory. */}}
{{- if .Values.crds.enabled }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- if eq (get $crd "kind") "CustomResourceDefinition" }}
{{- $_ := merge $crd.metadata (dict "labels" (include "kvnet.labels" $ | fromYaml) "annotations" (dict "helm.sh/resource-policy" "keep")) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
{{- end }}
