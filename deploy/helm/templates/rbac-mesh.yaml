{{- if (.Values.mesh).enabled }}
# Additional permissions of the controller for the mesh. The DaemonSet has none.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "portcullis.clusterName" . }}-mesh
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
rules:
  # Which pods each node enrols.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.x-k8s.io]
    resources: [xmeshes]
    verbs: [create, get]
  - apiGroups: [gateway.networking.x-k8s.io]
    resources: [xmeshes/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "portcullis.clusterName" . }}-mesh
  labels:
    {{- include "portcullis.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "portcullis.clusterName" . }}-mesh
{{ include "portcullis.subjects" . }}
{{- end }}
