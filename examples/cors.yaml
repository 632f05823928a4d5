# CORS: pages from other origins may use the route. Preflight requests never reach the backend.
#
#   portcullis run examples/cors.yaml --echo --port-offset 18000
#
#   $ curl -si -X OPTIONS http://localhost:18080/ -H 'Origin: https://app.example.com' -H 'Access-Control-Request-Method: PUT' | grep -i 'HTTP/\|allow-methods'
#   HTTP/1.1 200 OK
#   access-control-allow-methods: GET, PUT
#   $ curl -si http://localhost:18080/ -H 'Origin: https://app.example.com' | grep -i allow-origin
#   access-control-allow-origin: https://app.example.com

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
  name: api
spec:
  parentRefs:
    - name: web
  rules:
    - filters:
        - type: CORS
          cors:
            allowOrigins:
              - https://*.example.com
            allowMethods:
              - GET
              - PUT
            allowHeaders:
              - content-type
            maxAge: 600
      backendRefs:
        - name: api
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: api
spec:
  selector:
    app: api
  ports:
    - port: 80
