# Portcullis in `cargo xtask bench turns`.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: turns}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: turns}
spec:
  gatewayClassName: turns
  listeners:
  - {name: http, port: @PORT@, protocol: HTTP}
  - {name: https, port: @TLS_PORT@, protocol: HTTPS, tls: {certificateRefs: [{name: turns}]}}
---
apiVersion: v1
kind: Secret
metadata: {name: turns}
type: kubernetes.io/tls
stringData: {tls.crt: @CERTIFICATE@, tls.key: @KEY@}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: turns}
spec:
  parentRefs: [{name: turns}]
  hostnames: [@HOST@]
  rules:
  - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: small}]
  - matches: [{path: {value: /body}}]
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: download}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: small}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: @SMALL_PORT@}}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: download}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: @DOWNLOAD_PORT@}}]}
