# The objects of `cargo xtask soak` that never change. The other files of this folder are rewritten with a rising @VERSION@.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: soak}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: soak}
spec:
  gatewayClassName: soak
  listeners:
  - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
  - {name: https, port: 443, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: stable}]}}
  - {name: renewed, port: 444, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: renewed}]}}
  - {name: tcp, port: 81, protocol: TCP}
  - {name: udp, port: 82, protocol: UDP}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: listeners}
spec:
  targetRefs:
  - {group: gateway.networking.k8s.io, kind: Gateway, name: soak, sectionName: http}
  - {group: gateway.networking.k8s.io, kind: Gateway, name: soak, sectionName: https}
  - {group: gateway.networking.k8s.io, kind: Gateway, name: soak, sectionName: renewed}
  compressor: [{type: Gzip, gzip: {}}, {type: Brotli, brotli: {}}, {type: Zstd, zstd: {}}]
  rateLimit: {local: {rules: [{limit: {requests: 1000000, unit: Second}}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: healthy}
spec: {endpoints: [{ip: {address: 127.0.1.1, port: 8000}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: site}
spec:
  parentRefs: [{name: soak}]
  hostnames: [site.soak.test]
  rules:
  - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]
  - matches: [{path: {value: /flaky}}]
    retry: {codes: [503], attempts: 2, backoff: 1ms}
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: grpc}
spec:
  parentRefs: [{name: soak}]
  hostnames: [grpc.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: tcp}
spec:
  parentRefs: [{name: soak}]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {name: udp}
spec:
  parentRefs: [{name: soak}]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api}
spec:
  parentRefs: [{name: soak}]
  hostnames: [api.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: api}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: api}]
  jwt: {providers: [{name: idp, issuer: '@ISSUER@', audiences: [@AUDIENCE@], remoteJWKS: {uri: '@HEALTHY_JWKS@', cacheDuration: 5s}}]}
  authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: jwks}
spec:
  parentRefs: [{name: soak}]
  hostnames: [jwks.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: jwks}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: jwks}]
  jwt: {providers: [{name: idp, issuer: '@ISSUER@', audiences: [@AUDIENCE@], remoteJWKS: {uri: '@FAILING_JWKS@', cacheDuration: 2s}}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: named}
spec: {endpoints: [{fqdn: {hostname: backend.soak.test, port: 8000}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: dns}
spec:
  parentRefs: [{name: soak}]
  hostnames: [dns.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: named}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: failing}
spec: {endpoints: [{ip: {address: 127.0.2.1, port: 8000}}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: half-failing}
spec: {endpoints: [{ip: {address: 127.0.1.1, port: 8000}}, {ip: {address: 127.0.2.1, port: 8000}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: failing}
spec:
  parentRefs: [{name: soak}]
  hostnames: [failing.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: failing}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: failover}
spec:
  parentRefs: [{name: soak}]
  hostnames: [failover.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: half-failing}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: failover}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: failover}]
  mergeType: StrategicMerge
  retry: {numRetries: 5, retryOn: {triggers: [connect-failure, reset]}}
---
apiVersion: v1
kind: Service
metadata: {name: endpoints}
spec: {ports: [{port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: endpoints}
spec:
  parentRefs: [{name: soak}]
  hostnames: [endpoints.soak.test]
  rules: [{backendRefs: [{name: endpoints, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: policy}
spec:
  parentRefs: [{name: soak}]
  hostnames: [policy.soak.test]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]}]
---
@CERTIFICATE@
