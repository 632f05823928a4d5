# Ingress: an IngressClass names a Gateway, which then serves the Ingresses of that class with the meaning that
# ingress-nginx gives their annotations.
#
#   portcullis run examples/ingress.yaml --echo --port-offset 18000
#
#   $ curl -s http://shop.localhost:18080/api/orders/17 | grep -o '"path": "/orders/17"'
#   "path": "/orders/17"
#   $ curl -s -o /dev/null -w '%{http_code}\n' http://shop.localhost:18080/other
#   404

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
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: nginx
spec:
  controller: portcullis.dev/ingress-controller
  parameters:
    apiGroup: gateway.networking.k8s.io
    kind: Gateway
    name: web
    namespace: default
    scope: Namespace
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  annotations:
    nginx.ingress.kubernetes.io/rewrite-target: /$2
    nginx.ingress.kubernetes.io/proxy-body-size: 8m
spec:
  ingressClassName: nginx
  rules:
    - host: shop.localhost
      http:
        paths:
          - path: /api(/|$)(.*)
            pathType: ImplementationSpecific
            backend:
              service:
                name: api
                port:
                  name: http
---
apiVersion: v1
kind: Service
metadata:
  name: api
spec:
  selector:
    app: api
  ports:
    - name: http
      port: 80
