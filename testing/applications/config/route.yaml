apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: password
  annotations:
    portcullis.dev/keep-accept-encoding: "true"
    portcullis.dev/max-body-size: "$upload_limit"
spec:
  parentRefs: [{name: web}]
  hostnames: [$password_host]
  rules:
    - matches: [{path: {value: $password_path}}]
      backendRefs: [{name: app, port: 80}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: password}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: password}]
  basicAuth: {users: {name: users}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: compression}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  compressor: [{type: Brotli, brotli: {}}, {type: Gzip, gzip: {}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: other}
spec:
  parentRefs: [{name: web}]
  hostnames: [other.localhost]
  rules: [{backendRefs: [{name: app, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: other}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: other}]
  authorization:
    defaultAction: Deny
    rules: [{action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}]
