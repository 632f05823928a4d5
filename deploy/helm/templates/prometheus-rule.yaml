{{- if (.Values.prometheusRule).create }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "portcullis.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- toYaml (merge (include "portcullis.labels" . | fromYaml) (.Values.prometheusRule.labels | default dict)) | nindent 4 }}
spec:
  {{- .Files.Get "monitoring/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
