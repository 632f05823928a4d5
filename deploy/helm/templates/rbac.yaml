{{- define "portcullis.rules" }}
  # The resources that configure routing.
  - apiGroups: [gateway.networking.k8s.io]
    resources:
      - backendtlspolicies
      - gatewayclasses
      - gateways
      - grpcroutes
      - httproutes
      - listenersets
      - tcproutes
      - tlsroutes
      - udproutes
    verbs: [get, list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [referencegrants]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.x-k8s.io]
    resources: [xbackends, xbackendtrafficpolicies, xlistenersets, xtelemetrypolicies]
    verbs: [get, list, watch]
  - apiGroups: [gateway.envoyproxy.io]
    resources:
      - backends
      - backendtrafficpolicies
      - clienttrafficpolicies
      - envoyextensionpolicies
      - envoyproxies
      - httproutefilters
      - securitypolicies
    verbs: [get, list, watch]
  - apiGroups: [gateway.envoyproxy.io]
    resources: [envoypatchpolicies]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses, ingresses]
    verbs: [get, list, watch]
  # Only referenced Secrets and ConfigMaps are read. For the others, only metadata is watched.
  - apiGroups: [""]
    resources: [configmaps, namespaces, secrets, services]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [certificates.k8s.io]
    resources: [clustertrustbundles]
    verbs: [get, list, watch]
  # The node's zone, for topology-aware routing.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  # Which CRDs are installed, and their bundle version.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [list, watch]
  # The finalizer that keeps a class while it has Gateways.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses]
    verbs: [patch]
  # Statuses.
  - apiGroups: [gateway.networking.k8s.io]
    resources:
      - backendtlspolicies/status
      - gatewayclasses/status
      - gateways/status
      - grpcroutes/status
      - httproutes/status
      - listenersets/status
      - tcproutes/status
      - tlsroutes/status
      - udproutes/status
    verbs: [update]
  - apiGroups: [gateway.networking.x-k8s.io]
    resources: [xbackends/status, xbackendtrafficpolicies/status, xlistenersets/status, xtelemetrypolicies/status]
    verbs: [update]
  - apiGroups: [gateway.envoyproxy.io]
    resources:
      - backends/status
      - backendtrafficpolicies/status
      - clienttrafficpolicies/status
      - envoyextensionpolicies/status
      - envoypatchpolicies/status
      - envoyproxies/status
      - securitypolicies/status
    verbs: [update]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses/status]
    verbs: [update]
  {{- /* The value is absent after an upgrade with --reuse-values. */}}
  {{- if ne (toString (get .Values "inferencePools")) "false" }}
  # InferencePools. Pods are watched only in the namespaces that have one.
  - apiGroups: [inference.networking.k8s.io]
    resources: [inferencepools]
    verbs: [get, list, watch]
  - apiGroups: [inference.networking.k8s.io]
    resources: [inferencepools/status]
    verbs: [update]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  {{- end }}
  # The problems of Ingresses, which have no conditions.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # A Service for each Gateway, so that clients in the cluster can reach it, and for each XBackend that selects pods.
  # Server-side apply needs create and patch.
  - apiGroups: [""]
    resources: [services]
    verbs: [create, delete, patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create, delete, patch]
{{- end -}}
{{ include "portcullis.grant" (dict "root" . "name" (include "portcullis.clusterName" .) "rules" (include "portcullis.rules" .)) }}
---
# Leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "portcullis.name" . }}-leader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ include "portcullis.name" . }}]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "portcullis.name" . }}-leader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "portcullis.name" . }}-leader
{{ include "portcullis.subjects" . }}
---
# The Secrets with the key of OIDC sessions and with a self-signed certificate. RBAC cannot limit `create` by name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "portcullis.name" . }}-oidc-key
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "portcullis.name" . }}-oidc-key
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "portcullis.name" . }}-oidc-key
{{ include "portcullis.subjects" . }}
