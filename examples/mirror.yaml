# Mirroring: the next version gets a copy of every request, and its responses are discarded.
#
#   portcullis run examples/mirror.yaml --echo --port-offset 18000
#
#   $ curl -s -d hello http://localhost:18080/orders | grep -m1 service
#     "service": "default/orders",
#   $ curl -s http://localhost:9975/metrics | grep ^portcullis_upstream_mirrored_total
#   portcullis_upstream_mirrored_total 1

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
  name: orders
spec:
  parentRefs:
    - name: web
  rules:
    - filters:
        - type: RequestMirror
          requestMirror:
            backendRef:
              name: orders-next
              port: 80
      backendRefs:
        - name: orders
          port: 80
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
  name: orders-next
spec:
  selector:
    app: orders-next
  ports:
    - port: 80
