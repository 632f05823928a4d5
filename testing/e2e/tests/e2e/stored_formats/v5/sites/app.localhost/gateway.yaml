# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: app-localhost
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
      hostname: "app.localhost"
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: "app.localhost"
      tls:
        mode: Terminate
        certificateRefs:
          - name: app-localhost-certificate # in certificate.yaml
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app-localhost-redirect
spec:
  parentRefs:
    - name: app-localhost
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
  name: app-localhost-traffic
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: app-localhost
  retry:
    numRetries: 1
    retryOn:
      triggers: [connect-failure, refused-stream]
    perRetry:
      timeout: 60s # until the response begins, so streams are not cut
