# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: wiki-example-com
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "wiki.example.com"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "wiki.example.com"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://acme-v02.api.letsencrypt.org/directory"
          portcullis.dev/acmeChallenge: dns-01
          portcullis.dev/acmeDNSProvider: cloudflare
          portcullis.dev/acmeDNSSecret: acme-dns
          portcullis.dev/acmeEmail: "admin@example.com"
          portcullis.dev/acmeWildcard: "*.example.com"
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wiki-example-com-redirect
spec:
  parentRefs:
    - name: wiki-example-com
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
  name: wiki-example-com-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: wiki-example-com
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: 60s # until the response begins, so streams are not cut
---
# Who may use the site. A route's own SecurityPolicy needs `mergeType` to keep this.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: wiki-example-com-access
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: wiki-example-com
      sectionName: https
  oidc:
    clientID: wiki
    clientSecret:
      name: wiki-example-com-oidc
    forwardIDToken:
      header: x-id-token
    logoutPath: "/oauth2/logout"
    provider:
      issuer: "https://id.example.com"
    scopes:
      - email
      - profile
