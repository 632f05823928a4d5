apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: portcullis}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: portcullis
  listeners: [{name: http, port: 80, protocol: HTTP}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: site}
spec:
  parentRefs: [{name: web}]
  rules:
    - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: site}]
      timeouts: {request: 20m}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: site}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: 8001}}]}
