# Portcullis in `cargo xtask bench distant`.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: distant}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: distant}
spec:
  gatewayClassName: distant
  listeners:
  - {name: https, port: @PORT@, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: distant}]}}
---
apiVersion: v1
kind: Secret
metadata: {name: distant}
type: kubernetes.io/tls
stringData: {tls.crt: @CERTIFICATE@, tls.key: @KEY@}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: distant}
spec:
  parentRefs: [{name: distant}]
  hostnames: [@HOST@]
  rules:
  - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: distant}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: distant}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: @BACKEND@}}]}
