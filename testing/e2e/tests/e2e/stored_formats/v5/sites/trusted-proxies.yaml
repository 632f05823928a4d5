# For all sites: if the peer is in these networks, X-Forwarded-For names the client.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata:
  name: "0-trusted-proxies"
spec:
  targetSelectors:
    - group: gateway.networking.k8s.io
      kind: Gateway
  clientIPDetection:
    xForwardedFor:
      trustedCIDRs:
        - "127.0.0.1/32"
        - "::1/128"
