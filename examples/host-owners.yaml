# Host owners: a shared Gateway reserves hostnames for namespaces. A route for *.localhost does not get shop.localhost.
#
#   portcullis run examples/host-owners.yaml --echo --port-offset 18000
#
#   $ curl -s http://shop.localhost:18080/cart | grep service
#     "service": "shop/app",
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' http://shop.localhost:18080/login
#   404
#
#   $ curl -s http://blog.localhost:18080/login | grep service
#     "service": "previews/app",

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
  namespace: infra
  annotations:
    portcullis.dev/host-owners: host-owners
spec:
  gatewayClassName: portcullis
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      allowedRoutes:
        namespaces:
          from: All
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: host-owners
  namespace: infra
data:
  hosts: |
    shop.localhost: shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: cart
  namespace: shop
spec:
  parentRefs:
    - name: web
      namespace: infra
  hostnames:
    - shop.localhost
  rules:
    - matches:
        - path:
            value: /cart
      backendRefs:
        - name: app
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: app
  namespace: shop
spec:
  selector:
    app: app
  ports:
    - port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: previews
  namespace: previews
spec:
  parentRefs:
    - name: web
      namespace: infra
  hostnames:
    - "*.localhost"
  rules:
    - backendRefs:
        - name: app
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: app
  namespace: previews
spec:
  selector:
    app: app
  ports:
    - port: 80
