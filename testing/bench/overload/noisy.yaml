# The noisy tenant. A path's first segment selects the protocol of the backend or the authorizer, and its second what
# `load overload-backend` does. No route has a timeout.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: noisy, name: site}
spec:
  parentRefs: [{namespace: default, name: @GATEWAY@, sectionName: http}]
  hostnames: [noisy.overload.test]
  rules:
  - matches: [{path: {value: /http1}}]
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: http1}]
  - matches: [{path: {value: /http2}}]
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: http2}]
  - matches: [{path: {value: /http1/authorized}}]
    filters:
    - type: ExternalAuth
      externalAuth:
        protocol: HTTP
        http: {allowedResponseHeaders: [x-user]}
        backendRef: {group: gateway.envoyproxy.io, kind: Backend, name: http1}
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: http1}]
  - matches: [{path: {value: /http2/authorized}}]
    filters:
    - type: ExternalAuth
      externalAuth: {protocol: GRPC, grpc: {}, backendRef: {group: gateway.envoyproxy.io, kind: Backend, name: http2}}
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: http2}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: noisy, name: pages}
spec:
  parentRefs: [{namespace: default, name: @GATEWAY@, sectionName: http}]
  hostnames: [noisy.overload.test]
  rules:
  - matches: [{path: {value: /http1/compressed}}]
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: http1}]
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
metadata: {namespace: noisy, name: http1}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: @NOISY_PORT@}}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {namespace: noisy, name: http2}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: @NOISY_PORT@}}], appProtocols: [gateway.envoyproxy.io/h2c]}
