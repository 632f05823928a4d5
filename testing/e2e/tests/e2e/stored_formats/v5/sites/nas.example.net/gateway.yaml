# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: nas-example-net
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "nas.example.net"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "nas.example.net"
      tls:
        mode: Terminate
        certificateRefs:
          - name: shared-wildcard-example-net
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: nas-example-net-redirect
spec:
  parentRefs:
    - name: nas-example-net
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
  name: nas-example-net-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: nas-example-net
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
  name: nas-example-net-access
  annotations:
    portcullis.dev/password-path: "/"
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: nas-example-net
      sectionName: https
  basicAuth:
    users:
      name: nas-example-net-users
