# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: b-pending-example-test
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      hostname: "b.pending.example.test"
    - name: https
      protocol: HTTPS
      port: 443
      hostname: "b.pending.example.test"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://localhost:14000/dir"
          portcullis.dev/acmeCABundle: acme-ca
          portcullis.dev/acmeChallenge: dns-01
          portcullis.dev/acmeDNSProvider: program
          portcullis.dev/acmeDNSResolvers: "127.0.0.1:14053"
          portcullis.dev/acmeDNSSecret: acme-dns-2
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: b-pending-example-test-redirect
spec:
  parentRefs:
    - name: b-pending-example-test
      sectionName: http
  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            statusCode: 301
---
# How the site's requests are handled. A Gateway takes one BackendTrafficPolicy, so add further settings here.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: b-pending-example-test-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: b-pending-example-test
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: 60s # until the response begins, so streams are not cut
