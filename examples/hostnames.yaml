# Hostname precedence: an exact name, then the longest wildcard, then a route without a hostname.
#
#   portcullis run examples/hostnames.yaml --echo --port-offset 18000
#
#   $ curl -s http://exact.apps.localhost:18080/ | grep service
#     "service": "default/exact",
#   $ curl -s http://other.apps.localhost:18080/ | grep service
#     "service": "default/wildcard",
#   $ curl -s http://deep.er.apps.localhost:18080/ | grep service
#     "service": "default/wildcard",
#   $ curl -s http://elsewhere.localhost:18080/ | grep service
#     "service": "default/anything",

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
  name: anything
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: anything
          port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wildcard
spec:
  parentRefs:
    - name: web
  hostnames:
    - "*.apps.localhost"
  rules:
    - backendRefs:
        - name: wildcard
          port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: exact
spec:
  parentRefs:
    - name: web
  hostnames:
    - exact.apps.localhost
  rules:
    - backendRefs:
        - name: exact
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: anything
spec:
  selector:
    app: anything
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: wildcard
spec:
  selector:
    app: wildcard
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: exact
spec:
  selector:
    app: exact
  ports:
    - port: 80
