# What the controller may do beyond rbac.yaml where fleets of proxies serve: make what they are made of, in the namespaces
# of their Gateways.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: portcullis-fleets
rules:
  - apiGroups: [apps]
    resources: [daemonsets, deployments]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [create, delete, get, list, patch, watch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create, delete, patch]
  # By what the proxies of a fleet prove whose they are; they read no Secret themselves. Controllers tell each other in one
  # what proxies refuse.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, update]
  # The addresses of Services that have ports of nodes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: portcullis-fleets
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: portcullis-fleets
subjects:
  - kind: ServiceAccount
    name: portcullis
    namespace: portcullis
