# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: blog-example-org
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "blog.example.org"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "blog.example.org"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://acme-v02.api.letsencrypt.org/directory"
          portcullis.dev/acmeChallenge: "tls-alpn-01"
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: blog-example-org-redirect
spec:
  parentRefs:
    - name: blog-example-org
      sectionName: http
  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            port: 8443 # remove this if port 443 is forwarded to it
            statusCode: 301
---
# How the site's requests are handled. A Gateway takes one BackendTrafficPolicy, so add further settings here.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: blog-example-org-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: blog-example-org
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: 60s # until the response begins, so streams are not cut
  healthCheck:
    active:
      type: TCP
      tcp: {}
    panicThreshold: 1
