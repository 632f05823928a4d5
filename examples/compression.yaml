# Response compression with Brotli or gzip, for every route of a Gateway.
#
#   portcullis run examples/compression.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -D - -H 'Accept-Encoding: br' http://localhost:18080/ | grep -i ^content-encoding | cut -d' ' -f2
#   br
#   $ curl -s -H 'Accept-Encoding: gzip' http://localhost:18080/ | gunzip | grep service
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
  annotations:
    portcullis.dev/keep-accept-encoding: "true" # the backend still gets that header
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
  name: compression
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: web
  compressor:
    - type: Brotli
      brotli: {}
    - type: Gzip
      gzip: {}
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
