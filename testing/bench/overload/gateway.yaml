# The listener of `cargo xtask bench overload`. The soak test attaches the tenants to its own.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: overload}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: overload}
spec:
  gatewayClassName: overload
  listeners: [{name: http, port: @PORT@, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
