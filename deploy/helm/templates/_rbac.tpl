{{/* The only namespaces in which the controller has permissions, as a JSON list. Empty if it needs them in all. */}}
{{- define "portcullis.grantedNamespaces" -}}
{{- if and .Values.watchNamespaces (not .Values.watchNamespaceSelector) }}
{{- append .Values.watchNamespaces .Release.Namespace | uniq | sortAlpha | toJson }}
{{- else }}[]{{ end }}
{{- end }}

{{/*
Grants `rules`, which is YAML, with roles called `name`: a ClusterRole, unless the namespaces are limited. Then the
ClusterRole has only the kinds without a namespace, and a Role in each namespace has the others.
*/}}
{{- define "portcullis.grant" -}}
{{- $namespaces := include "portcullis.grantedNamespaces" .root | fromJsonArray }}
{{- if not $namespaces }}
{{- include "portcullis.role" . }}
{{- else }}
{{- $clusterScoped := list "clustertrustbundles" "customresourcedefinitions" "gatewayclasses" "gatewayclasses/status" "ingressclasses" "namespaces" "nodes" }}
{{- $ofCluster := list }}
{{- $ofNamespace := list }}
{{- range $rule := fromYamlArray .rules }}
{{- $namespaced := $rule.resources }}
{{- $others := list }}
{{- range $rule.resources }}
{{- if has . $clusterScoped }}{{ $others = append $others . }}{{ $namespaced = without $namespaced . }}{{ end }}
{{- end }}
{{- with $others }}{{ $ofCluster = append $ofCluster (set (deepCopy $rule) "resources" .) }}{{ end }}
{{- with $namespaced }}{{ $ofNamespace = append $ofNamespace (set (deepCopy $rule) "resources" .) }}{{ end }}
{{- end }}
{{- include "portcullis.role" (dict "root" .root "name" .name "rules" (toYaml $ofCluster | nindent 2)) }}
{{- range $namespaces }}
---
{{ include "portcullis.role" (dict "root" $.root "name" $.name "namespace" . "rules" (toYaml $ofNamespace | nindent 2)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A Role in `namespace`, or without one a ClusterRole, and its binding. */}}
{{- define "portcullis.role" -}}
{{- $kind := ternary "Role" "ClusterRole" (hasKey . "namespace") -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ .name }}
  {{- with get . "namespace" }}
  namespace: {{ quote . }}
  {{- end }}
  labels:
    {{- include "portcullis.labels" .root | nindent 4 }}
rules:
{{- .rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ .name }}
  {{- with get . "namespace" }}
  namespace: {{ quote . }}
  {{- end }}
  labels:
    {{- include "portcullis.labels" .root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ .name }}
{{ include "portcullis.subjects" .root }}
{{- end }}
