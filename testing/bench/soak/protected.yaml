# A route and its protection, which are both replaced by newly named ones.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: protected-@VERSION@}
spec:
  parentRefs: [{name: soak}]
  hostnames: [protected.soak.test]
  rules:
  - filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-version, value: '@VERSION@'}]}}]
    backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: healthy}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: protected-@VERSION@}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: protected-@VERSION@}]
  jwt: {providers: [{name: idp-@VERSION@, issuer: '@ISSUER@', audiences: [@AUDIENCE@], remoteJWKS: {uri: '@HEALTHY_JWKS@'}}]}
