# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: a-example-test
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      hostname: "a.example.test"
    - name: https
      protocol: HTTPS
      port: 443
      hostname: "a.example.test"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://localhost:14000/dir"
          portcullis.dev/acmeCABundle: acme-ca
          portcullis.dev/acmeChallenge: dns-01
          portcullis.dev/acmeDNSProvider: rfc2136
          portcullis.dev/acmeDNSResolvers: "127.0.0.1:14053"
          portcullis.dev/acmeDNSSecret: acme-dns
          portcullis.dev/acmeWildcard: "*.example.test"
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: a-example-test-redirect
spec:
  parentRefs:
    - name: a-example-test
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
  name: a-example-test-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: a-example-test
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: 60s # until the response begins, so streams are not cut
  faultInjection:
    abort:
      httpStatus: 503
      percentage: 100
  responseOverride:
    - match:
        statusCodes:
          - type: Value
            value: 503
      response:
        body:
          type: ValueRef
          valueRef:
            group: ""
            kind: ConfigMap
            name: a-example-test-maintenance
        contentType: "text/html; charset=utf-8"
---
# The maintenance page.
apiVersion: v1
kind: ConfigMap
metadata:
  name: a-example-test-maintenance
data:
  response.body: "<!doctype html><html lang=en><meta name=viewport content='width=device-width'><title>Maintenance</title><body style='font-family:system-ui;text-align:center;margin:20vh 1em'><h1>Down for maintenance</h1><p>Please try again later.\n"
