{{- if (.Values.podMonitor).create }}
{{- $monitors := dict "" "admin" }}
{{- if include "portcullis.isFleet" . }}{{ $_ := set $monitors "-fleets" "observed" }}{{ end }}
{{- if (.Values.mesh).enabled }}{{ $_ := set $monitors "-mesh" "observed" }}{{ end }}
{{- range $suffix, $port := $monitors }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "portcullis.name" $ }}{{ $suffix }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml (merge (include "portcullis.labels" $ | fromYaml) ($.Values.podMonitor.labels | default dict)) | nindent 4 }}
spec:
  {{- if eq $suffix "-fleets" }}
  # A fleet's pods are in the namespace of its Gateway.
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: portcullis
    matchExpressions:
      - {key: portcullis.dev/fleet, operator: Exists}
  {{- else }}
  selector:
    matchLabels:
      {{- include (ternary "portcullis.meshSelector" "portcullis.selector" (eq $suffix "-mesh")) $ | nindent 6 }}
  {{- end }}
  podMetricsEndpoints:
    - port: {{ $port }}
      path: /metrics
      {{- with $.Values.podMonitor.interval }}
      interval: {{ . }}
      {{- end }}
      {{- if eq $suffix "-fleets" }}
      # Leaves the fleets of the other engine to their own release.
      relabelings:
        - action: keep
          sourceLabels: [__meta_kubernetes_pod_container_name]
          regex: {{ if include "portcullis.isEnvoy" $ }}envoy{{ else }}portcullis{{ end }}
      {{- end }}
{{- end }}
{{- end }}
