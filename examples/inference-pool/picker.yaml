# The Inference Extension's reference endpoint picker, which takes the pool's endpoints in turn. It is for trials only:
# it lets a client name its endpoint in the header `test-epp-endpoint-selection`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: llm-picker
  namespace: inference
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: llm-picker
  namespace: inference
rules:
  - apiGroups: [inference.networking.k8s.io]
    resources: [inferencepools]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: llm-picker
  namespace: inference
subjects:
  - kind: ServiceAccount
    name: llm-picker
    namespace: inference
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: llm-picker
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: llm-picker
  namespace: inference
spec:
  selector:
    matchLabels:
      app: llm-picker
  template:
    metadata:
      labels:
        app: llm-picker
    spec:
      serviceAccountName: llm-picker
      containers:
        - name: picker
          image: registry.k8s.io/gateway-api-inference-extension/lwepp:v1.6.2
          args: [--pool-name=llm, --pool-namespace=inference, --zap-log-level=error]
          readinessProbe:
            grpc: {port: 9003, service: inference-extension}
            periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: llm-picker
  namespace: inference
spec:
  selector:
    app: llm-picker
  ports:
    - name: grpc
      port: 9002
