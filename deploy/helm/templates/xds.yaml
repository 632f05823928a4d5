{{- if include "portcullis.isFleet" . }}
# The xDS endpoint, where proxies get their configuration.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "portcullis.name" . }}-xds
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.selector" . | nindent 4 }}
    {{- include "portcullis.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "portcullis.selector" . | nindent 4 }}
  ports:
    - name: xds
      port: {{ .Values.fleet.xdsPort }}
    {{- with (.Values.rateLimit).xdsPort }}
    - name: rate-limit-xds
      port: {{ . }}
    {{- end }}
{{- if .Values.podDisruptionBudget.create }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "portcullis.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
spec:
  {{- include "portcullis.budget" (list "podDisruptionBudget" .Values.podDisruptionBudget) | fromJson | toYaml | nindent 2 }}
  selector:
    matchLabels:
      {{- include "portcullis.selector" . | nindent 6 }}
{{- end }}
{{- end }}
