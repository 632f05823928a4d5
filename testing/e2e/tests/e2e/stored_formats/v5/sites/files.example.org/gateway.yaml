# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: files-example-org
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "files.example.org"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "files.example.org"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://localhost:14000/dir"
          portcullis.dev/acmeCABundle: mail-example-org.ca
          portcullis.dev/acmeChallenge: dns-01
          portcullis.dev/acmeDNSProvider: program
          portcullis.dev/acmeDNSSecret: acme-dns-3
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: files-example-org-redirect
spec:
  parentRefs:
    - name: files-example-org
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
  name: files-example-org-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: files-example-org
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
            name: files-example-org-maintenance
        contentType: "text/html; charset=utf-8"
---
# The maintenance page.
apiVersion: v1
kind: ConfigMap
metadata:
  name: files-example-org-maintenance
data:
  response.body: "<p>Back soon\n"
