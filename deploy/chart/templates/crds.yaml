{{- /* Templates, because Helm never upgrades the files of a chart's crds directory. */}}
{{- if .Values.crds.enabled }}
{{- $hasONOSKinds := false }}
{{- range list "floatingips" "loadbalancers" "securitygrouprules" "securitygroups" "virtualrouters" }}
{{- $hasONOSKinds = or $hasONOSKinds (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" (print . ".kubevirt.io")) }}
{{- end }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- if eq (get $crd "kind") "CustomResourceDefinition" }}
{{- /* kubectl would prefer ONOS's securitygroups and floatingips to the teams'. */}}
{{- if or (eq $crd.spec.group "kvnet.io") $.Values.crds.onosKinds $hasONOSKinds }}
{{- $_ := merge $crd.metadata (dict "labels" (include "kvnet.labels" $ | fromYaml) "annotations" (dict "helm.sh/resource-policy" "keep")) }}
{{- /* A fork of ONOS spells this kind FloatingIp, and the API server lets nobody change it. */}}
{{- if eq $crd.metadata.name "floatingips.kubevirt.io" }}
{{- $kind := $.Values.crds.floatingIPKind | default $crd.spec.names.kind }}
{{- $existing := lookup $crd.apiVersion $crd.kind "" $crd.metadata.name | dig "spec" "names" dict }}
{{- $_ := set $crd.spec.names "kind" ($existing.kind | default $kind) }}
{{- $_ := set $crd.spec.names "listKind" ($existing.listKind | default (print $kind "List")) }}
{{- end }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
