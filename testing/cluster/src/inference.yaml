apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata: {namespace: inference, name: "@NAME@"}
spec:
  selector: {matchLabels: {app: "@NAME@"}}
  targetPorts: [{number: 8000}, {number: 8001}]
  appProtocol: "@APP_PROTOCOL@"
  endpointPickerRef: {name: "@NAME@-picker", port: {number: 9002}, failureMode: "@FAILURE_MODE@"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {namespace: inference, name: "@NAME@"}
spec:
  replicas: @REPLICAS@
  selector: {matchLabels: {app: "@NAME@"}}
  template:
    metadata: {labels: {app: "@NAME@"}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: model-server
          image: model-server:1
          args: [serve, ":8000", ":8001"]
          readinessProbe: {httpGet: {path: /active, port: 8001}, periodSeconds: 1}
---
# The pool by its own host name, on the Gateway of each engine.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: inference, name: "@NAME@"}
spec:
  parentRefs: [{name: native}, {name: envoy}]
  hostnames: ["@NAME@.test"]
  rules:
    - backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: "@NAME@"}]
