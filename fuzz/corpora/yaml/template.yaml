{{- if .Values.a }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  hostnames: [{{ .Values.b }}]
{{- end }}
