# Where clients connect. `portcullis run` applies changes to this folder as you save them.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis
spec:
  controllerName: portcullis.dev/gateway-controller
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
spec:
  gatewayClassName: portcullis
  # Routes choose a listener by its name, in `sectionName`.
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      hostname: "app.example.com"
    - name: https
      protocol: HTTPS
      port: 443
      hostname: "app.example.com"
      tls:
        mode: Terminate
        # Obtains and renews the certificate by ACME, and accepts the CA's terms of service.
        options:
          portcullis.dev/acmeDirectory: "https://acme-v02.api.letsencrypt.org/directory"
---
# Redirects every plaintext request to HTTPS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: redirect-to-https
spec:
  parentRefs:
    - name: web
      sectionName: http
  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            statusCode: 301
