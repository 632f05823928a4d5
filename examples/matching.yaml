# Matching by path, headers, query parameters and method. All conditions of a match must hold, and any match of a rule
# is enough. The most specific match wins, wherever it is in the file.
#
#   portcullis run examples/matching.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/ | grep service
#     "service": "default/everything-else",
#   $ curl -s http://localhost:18080/orders/17 | grep service
#     "service": "default/orders",
#   $ curl -s -X POST http://localhost:18080/orders/17 | grep service
#     "service": "default/orders-writer",
#   $ curl -s 'http://localhost:18080/orders/17?trace=on' | grep service
#     "service": "default/debug",
#   $ curl -s -H 'x-tenant: acme-eu' http://localhost:18080/ | grep service
#     "service": "default/acme",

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
  name: matching
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: everything-else
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /orders
      backendRefs:
        - name: orders
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /orders
          method: POST
      backendRefs:
        - name: orders-writer
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /orders
          queryParams:
            - name: trace
              value: "on"
      backendRefs:
        - name: debug
          port: 80
    - matches:
        - headers:
            - name: x-tenant
              type: RegularExpression
              value: acme-(eu|us)
      backendRefs:
        - name: acme
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: everything-else
spec:
  selector:
    app: everything-else
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: orders
spec:
  selector:
    app: orders
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: orders-writer
spec:
  selector:
    app: orders-writer
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: debug
spec:
  selector:
    app: debug
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: acme
spec:
  selector:
    app: acme
  ports:
    - port: 80
