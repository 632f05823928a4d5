# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: shop-example-com
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "shop.example.com"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "shop.example.com"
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
    - name: http-www
      protocol: HTTP
      port: 8080
      hostname: www.shop.example.com
    - name: https-www
      protocol: HTTPS
      port: 8443
      hostname: www.shop.example.com
      tls:
        mode: Terminate
        options:
          portcullis.dev/acmeChallenge: dns-01
          portcullis.dev/acmeDNSProvider: cloudflare
          portcullis.dev/acmeDNSSecret: acme-dns
          portcullis.dev/acmeDirectory: "https://acme-v02.api.letsencrypt.org/directory"
          portcullis.dev/acmeEmail: "admin@example.com"
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop-example-com-redirect
spec:
  parentRefs:
    - name: shop-example-com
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
  name: shop-example-com-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: shop-example-com
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: "30s" # until the response begins, so streams are not cut
  compressor:
    - type: Zstd
      zstd: {}
    - type: Brotli
      brotli: {}
    - type: Gzip
      gzip: {}
  rateLimit:
    local:
      rules:
        - clientSelectors:
            - sourceCIDR:
                type: Distinct
                value: "0.0.0.0/0"
          limit:
            requests: 100
            unit: Minute
        - clientSelectors:
            - sourceCIDR:
                type: Distinct
                value: "::/0"
          limit:
            requests: 100
            unit: Minute
  healthCheck:
    active:
      type: HTTP
      http:
        path: "/healthz"
    panicThreshold: 1
---
# Redirects www.shop.example.com to shop.example.com.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop-example-com-www
spec:
  parentRefs:
    - name: shop-example-com
      sectionName: http-www
    - name: shop-example-com
      sectionName: https-www
  hostnames:
    - www.shop.example.com
  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            port: 8443
            hostname: shop.example.com
            statusCode: 301
---
# Who may use the site. A route's own SecurityPolicy needs `mergeType` to keep this.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: shop-example-com-access
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: shop-example-com
      sectionName: https
  authorization:
    defaultAction: Deny
    rules:
      - name: site-allow-list
        action: Allow
        principal:
          clientCIDRs:
            - "10.0.0.0/8"
  cors:
    allowOrigins:
      - "https://app.example.org"
