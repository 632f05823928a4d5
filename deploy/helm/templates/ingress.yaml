{{- if (.Values.ingress).create }}
{{- $name := printf "%s-ingress" (include "portcullis.name" .) }}
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ include "portcullis.ingressClass" . | quote }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
  annotations:
    ingressclass.kubernetes.io/is-default-class: {{ .Values.ingress.isDefault | default false | quote }}
    portcullis.dev/config-map: {{ .Release.Namespace }}/{{ $name }}
    portcullis.dev/configure-gateway: "true"
    {{- with .Values.ingress.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  controller: {{ include "portcullis.ingressController" . | quote }}
  parameters:
    apiGroup: gateway.networking.k8s.io
    kind: Gateway
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
    scope: Namespace
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
data:
  {{- range $key, $value := .Values.ingress.config }}
  {{- /* Helm reads every number as a float, and would print a large one with an exponent. */}}
  {{ $key | quote }}: {{ ternary (toJson $value) $value (kindIs "float64" $value) | quote }}
  {{- end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
  annotations:
    # Its load balancer would lose its address with it.
    helm.sh/resource-policy: keep
spec:
  gatewayClassName: {{ include "portcullis.class" . }}
  {{- with (.Values.ingress.gateway).addresses }}
  addresses:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with (.Values.ingress.gateway).infrastructure }}
  infrastructure:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      allowedRoutes: {namespaces: {from: All}}
    - name: https
      protocol: HTTPS
      port: 443
      allowedRoutes: {namespaces: {from: All}}
      tls:
        # Argo CD reports a difference if the API server fills in defaults inside a list.
        mode: Terminate
        certificateRefs:
          - group: ""
            kind: Secret
            name: {{ .Values.ingress.defaultCertificate | default $name | quote }}
    {{- with (.Values.ingress.gateway).extraListeners }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- /*
The controller creates the self-signed certificate. One that chart 0.2.0 generated stays in the release as it is:
otherwise Helm would delete it while it is in use.
*/}}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $isOwn := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing) .Release.Name }}
{{- if and $isOwn (not .Values.ingress.defaultCertificate) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- toYaml $existing.data | nindent 2 }}
{{- end }}
{{- end }}
