# A canary release: nine in ten requests go to the current version, and one to the next. Weights can be changed under
# load.
#
#   portcullis run examples/canary.yaml --echo --port-offset 18000
#
#   $ curl -s 'http://localhost:18080/?[1-20]' | grep service | sort | uniq -c | sed 's/^ *//'
#   18   "service": "default/checkout",
#   2   "service": "default/checkout-next",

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
  name: checkout
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: checkout
          port: 80
          weight: 90
        - name: checkout-next
          port: 80
          weight: 10
---
apiVersion: v1
kind: Service
metadata:
  name: checkout
spec:
  selector:
    app: checkout
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: checkout-next
spec:
  selector:
    app: checkout-next
  ports:
    - port: 80
