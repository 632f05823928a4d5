# The two tenants of `cargo xtask bench cgroup-v2`.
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
  listeners:
    - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
    - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: noisy}]}, allowedRoutes: {namespaces: {from: All}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: noisy, name: site}
spec:
  parentRefs: [{namespace: default, name: web}]
  hostnames: [noisy.overload.test]
  rules:
    - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: site}]
    - matches: [{path: {value: /http2-backend}}]
      backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: http2}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: noisy, name: pages}
spec:
  parentRefs: [{namespace: default, name: web}]
  hostnames: [noisy.overload.test]
  rules: [{matches: [{path: {value: /compressed}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: site}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {namespace: noisy, name: pages}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: pages}]
  compressor: [{type: Brotli, brotli: {}}, {type: Zstd, zstd: {}}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {namespace: noisy, name: site}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: 8001}}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {namespace: noisy, name: http2}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: 8001}}], appProtocols: [gateway.envoyproxy.io/h2c]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: quiet, name: site}
spec:
  parentRefs: [{namespace: default, name: web}]
  hostnames: [quiet.overload.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: site}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {namespace: quiet, name: site}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: 8002}}]}
