apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: portcullis
rules:
  # What decides how traffic is served.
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
  - apiGroups: [gateway.envoyproxy.io]
    resources: [backends, envoyproxies]
    verbs: [get, list, watch]
  - apiGroups: [gateway.envoyproxy.io]
    resources:
      - backendtrafficpolicies
      - clienttrafficpolicies
      - envoyextensionpolicies
      - envoypatchpolicies
      - securitypolicies
    verbs: [list, watch]
  # Of Secrets and ConfigMaps only those are read that something refers to; of the others, that they have changed.
  - apiGroups: [""]
    resources: [configmaps, namespaces, secrets, services]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [certificates.k8s.io]
    resources: [clustertrustbundles]
    verbs: [get, list, watch]
  # In which zone the proxy is, for the endpoints that are meant for it.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  # Which kinds are served, and in which version of the bundle.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [list, watch]
  # What became of it.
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
  - apiGroups: [gateway.envoyproxy.io]
    resources:
      - backendtrafficpolicies/status
      - clienttrafficpolicies/status
      - envoyextensionpolicies/status
      - envoypatchpolicies/status
      - envoyproxies/status
      - securitypolicies/status
    verbs: [update]
  # A Service for each Gateway, by which clients in the cluster reach it. Server-side apply needs create and patch.
  - apiGroups: [""]
    resources: [services]
    verbs: [create, delete, patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create, delete, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: portcullis
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: portcullis
subjects:
  - kind: ServiceAccount
    name: portcullis
    namespace: portcullis
---
# Which of several controllers writes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: portcullis-leader
  namespace: portcullis
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [portcullis]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: portcullis-leader
  namespace: portcullis
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: portcullis-leader
subjects:
  - kind: ServiceAccount
    name: portcullis
    namespace: portcullis
