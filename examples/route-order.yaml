# Rules are matched in the order written, instead of most specific first. Routes are ordered by age, then by name.
# Hostname precedence still comes first.
#
#   portcullis run examples/route-order.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/orders/17 | grep service
#     "service": "default/everything",
#   $ curl -s -X POST http://localhost:18080/orders/17 | grep service
#     "service": "default/writer",

apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis
spec:
  controllerName: portcullis.dev/gateway-controller
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata:
  name: in-order
spec:
  preserveRouteOrder: true
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
spec:
  gatewayClassName: portcullis
  infrastructure:
    parametersRef:
      group: gateway.envoyproxy.io
      kind: EnvoyProxy
      name: in-order
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
spec:
  parentRefs:
    - name: web
  rules:
    - matches:
        - method: POST
      backendRefs:
        - name: writer
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: everything
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /orders
      backendRefs:
        - name: orders
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: writer
spec:
  selector:
    app: writer
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: everything
spec:
  selector:
    app: everything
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
