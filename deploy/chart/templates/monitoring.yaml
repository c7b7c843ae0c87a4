{{- $metrics := .Values.metrics }}
{{- $labels := include "kvnet.labels" . | fromYaml }}

{{- if $metrics.podMonitor.enabled }}
{{- if not $metrics.expose }}
{{- fail "metrics.podMonitor.enabled needs metrics.expose" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: kvnet
  namespace: {{ .Release.Namespace }}
  labels: {{ merge dict $metrics.podMonitor.labels $labels | toJson }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/part-of: kvnet}
  podMetricsEndpoints:
  - port: metrics
    # The alerts and the dashboard use the jobs kvnet and kvnet-agent, with node names as instances.
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], targetLabel: job}
    - {sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: instance}
  {{- if $metrics.traffic }}
  - port: metrics
    path: /metrics/traffic
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], regex: kvnet, action: keep}
    - {replacement: kvnet-traffic, targetLabel: job}
    - {sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: instance}
  {{- end }}
{{- end }}

{{- if $metrics.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: kvnet
  namespace: {{ .Release.Namespace }}
  labels: {{ merge dict $metrics.alerts.labels $labels | toJson }}
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}

{{- if $metrics.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvnet-dashboard
  namespace: {{ .Release.Namespace }}
  labels: {{ merge dict $metrics.dashboard.labels $labels | toJson }}
data:
  kvnet.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
