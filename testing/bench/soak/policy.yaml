# A policy whose version shows in x-ratelimit-limit.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: policy}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: policy}]
  compressor: [{type: Gzip, gzip: {}}]
  rateLimit: {local: {rules: [{limit: {requests: @LIMIT@, unit: Second}}]}}
