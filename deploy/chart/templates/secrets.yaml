{{- /* Existing values are reused, and uninstalling keeps the Secrets: the store and all certificates depend on the gossip key. */}}

{{- /*
Without access to the cluster, as under Argo CD, each rendering generates new values. The API server then refuses to apply
them to an existing Secret: one from such a rendering is immutable, and any other has another type, which cannot change.
*/}}
{{- $offline := dict }}
{{- if not (lookup "v1" "Namespace" "" "kube-system") }}
{{- $offline = dict "type" "kvnet.io/generated-once" "immutable" true }}
{{- end }}

{{- if not .Values.existingSecret }}
{{- $old := lookup "v1" "Secret" .Release.Namespace "kvnet" }}
{{- $data := $old.data | default dict }}
{{- if not (hasKey $data "gossip-key") }}
{{- $_ := set $data "gossip-key" (randBytes 32 | b64enc) }}
{{- end }}
{{- if not (hasKey $data "password") }}
{{- /* A Secret from deploy/base has accounts, but no password that kubectl exec could use. */}}
{{- $users := get $data "users" | b64dec }}
{{- $name := regexMatch "(?m)^admin:" $users | ternary (printf "admin-%s" (randAlpha 5 | lower)) "admin" }}
{{- $password := randAlphaNum 24 }}
{{- $users = printf "%s\n%s:admin" $users (htpasswd $name $password) | trim }}
{{- $_ := mergeOverwrite $data (dict "username" (b64enc $name) "password" (b64enc $password) "users" (printf "%s\n" $users | b64enc)) }}
{{- end }}
apiVersion: v1
kind: Secret
{{ pick ($old | default $offline | default (dict "type" "Opaque")) "type" "immutable" | toYaml }}
metadata:
  name: kvnet
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
  annotations: {{- include "kvnet.keep" . | nindent 4 }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}

{{- if and .Values.rest.tls (not .Values.rest.existingSecret) }}
{{- $service := printf "kvnet.%s.svc" .Release.Namespace }}
{{- $names := concat (list $service "localhost") (.Values.rest.dnsNames | default list) }}
{{- $old := lookup "v1" "Secret" .Release.Namespace "kvnet-rest" }}
{{- $data := $old.data }}
{{- if ne (dig "metadata" "annotations" "kvnet.io/dns-names" "" $old) (join "," $names) }}
{{- $ca := genCA "kvnet REST CA" 3650 }}
{{- $cert := genSignedCert $service (list "127.0.0.1") $names 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
{{ pick ($old | default $offline | default (dict "type" "kubernetes.io/tls")) "type" "immutable" | toYaml }}
metadata:
  name: kvnet-rest
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
  annotations:
    {{- include "kvnet.keep" . | nindent 4 }}
    kvnet.io/dns-names: {{ join "," $names | quote }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
