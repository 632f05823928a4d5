{{- if (.Values.grafanaDashboard).create }}
{{- $labels := .Values.grafanaDashboard.labels | default (dict "grafana_dashboard" "1") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "portcullis.name" . }}-dashboard
  namespace: {{ .Values.grafanaDashboard.namespace | default .Release.Namespace }}
  labels:
    {{- toYaml (merge (include "portcullis.labels" . | fromYaml) $labels) | nindent 4 }}
  {{- with .Values.grafanaDashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  portcullis.json: |
    {{- .Files.Get "monitoring/grafana-dashboard.json" | nindent 4 }}
{{- end }}
