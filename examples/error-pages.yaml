# A custom error page in place of every 5xx response. The --echo server fails on request.
#
#   portcullis run examples/error-pages.yaml --echo --port-offset 18000
#
#   $ curl -s 'http://localhost:18080/?status=503'
#   Sorry, something went wrong (503).
#   $ curl -s http://localhost:18080/ | grep service
#     "service": "default/app",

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
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: app
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: error-pages
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: web
  responseOverride:
    - match:
        statusCodes:
          - type: Range
            range:
              start: 500
              end: 599
      response:
        contentType: text/plain
        body:
          type: Inline
          inline: |
            Sorry, something went wrong (%RESPONSE_CODE%).
---
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector:
    app: app
  ports:
    - port: 80
