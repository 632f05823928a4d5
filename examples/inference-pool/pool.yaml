apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata:
  name: llm
  namespace: inference
spec:
  selector:
    matchLabels:
      app: llm
  targetPorts:
    - number: 8000
  endpointPickerRef:
    name: llm-picker
    port:
      number: 9002
    failureMode: FailClose
---
# In place of a model server such as vLLM, these pods respond with the request and their own name.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: llm
  namespace: inference
spec:
  replicas: 2
  selector:
    matchLabels:
      app: llm
  template:
    metadata:
      labels:
        app: llm
    spec:
      containers:
        - name: model-server
          image: registry.k8s.io/gateway-api/conformance/echo-basic:v0.1.0
          env:
            - name: HTTP_PORT
              value: "8000"
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          readinessProbe:
            httpGet: {path: /health, port: 8000}
            periodSeconds: 2
