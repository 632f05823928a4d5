{{- if (.Values.networkPolicy).create }}
{{- if not (include "portcullis.isFleet" .) }}
{{- fail "networkPolicy.create needs dataPlane=fleet: a NetworkPolicy does not apply to the host network." }}
{{- end }}
{{- $ownNamespace := list (dict "podSelector" dict) }}
{{- $metricsFrom := .Values.networkPolicy.metricsFrom | default $ownNamespace }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "portcullis.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "portcullis.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Proxies run in any namespace or on the host network, and authenticate with mTLS.
    - ports: [{protocol: TCP, port: {{ .Values.fleet.xdsPort }}}]
    - ports: [{protocol: TCP, port: 9975}]
      from:
        {{- toYaml $metricsFrom | nindent 8 }}
    {{- with (.Values.rateLimit).xdsPort }}
    - ports: [{protocol: TCP, port: {{ . }}}]
      from:
        {{- toYaml ($.Values.networkPolicy.rateLimitFrom | default $ownNamespace) | nindent 8 }}
    {{- end }}
{{- if (.Values.mesh).enabled }}
---
# The mesh's traffic uses sockets in the clients' pods, so it is not affected.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "portcullis.name" . }}-mesh
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "portcullis.meshSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{protocol: TCP, port: 19001}]
      from:
        {{- toYaml $metricsFrom | nindent 8 }}
{{- end }}
{{- end }}
