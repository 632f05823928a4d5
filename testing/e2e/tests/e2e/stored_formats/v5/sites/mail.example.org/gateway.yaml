# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: mail-example-org
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "mail.example.org"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "mail.example.org"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://acme-v02.api.letsencrypt.org/directory"
          portcullis.dev/acmeChallenge: dns-01
          portcullis.dev/acmeDNSProvider: rfc2136
          portcullis.dev/acmeDNSResolvers: "127.0.0.1:5353"
          portcullis.dev/acmeDNSSecret: acme-dns-2
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: mail-example-org-redirect
spec:
  parentRefs:
    - name: mail-example-org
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
  name: mail-example-org-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: mail-example-org
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: 60s # until the response begins, so streams are not cut
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: mail-example-org-forward-auth
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: mail-example-org-forward-auth
  labels:
    kubernetes.io/service-name: mail-example-org-forward-auth
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 4180
---
# Who may use the site. A route's own SecurityPolicy needs `mergeType` to keep this.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: mail-example-org-access
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: mail-example-org
      sectionName: https
  extAuth:
    headersToExtAuth:
      - accept
      - cookie
      - user-agent
      - x-requested-with
      - x-forwarded-for
      - x-forwarded-host
      - x-forwarded-method
      - x-forwarded-proto
      - x-forwarded-uri
    http:
      backendRefs:
        - name: mail-example-org-forward-auth
          port: 80
      headersToBackend:
        - remote-user
      pathOverride: "/check"
    statusOnError: 503
