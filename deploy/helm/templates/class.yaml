{{- if .Values.gatewayClass.create }}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ include "portcullis.class" . }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
  annotations:
    # Its Gateways would lose their fleets and addresses with it.
    helm.sh/resource-policy: keep
spec:
  controllerName: {{ include "portcullis.classController" . | quote }}
  {{- if include "portcullis.isEnvoy" . }}
  description: Served by fleets of Envoys that Portcullis runs
  {{- else }}
  description: Served by Portcullis itself
  {{- end }}
  {{- with .Values.gatewayClass.parametersRef }}
  parametersRef:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
