# Listener filters: a service authorizes every request before route matching, and the headers that it sets select the
# rule. The --echo server allows everything unless the request's query tells it otherwise, and sets no tenant. To
# simulate a service that does, run `portcullis explain` with --granted 'x-tenant: gold'.
#
#   portcullis run examples/listener-filters.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/app | grep -m1 service
#     "service": "default/app",
#   $ curl -s -o /dev/null -w '%{http_code}\n' 'http://localhost:18080/app?status=401'
#   401
#   $ curl -s -o /dev/null -w '%{http_code}\n' 'http://localhost:18080/of-no-rule?status=401'
#   401
#   $ curl -s -o /dev/null -w '%{http_code}\n' http://localhost:18080/of-no-rule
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
      filters:
        requests:
          - type: ExternalAuth
            externalAuth:
              protocol: HTTP
              backendRef:
                name: auth
                port: 80
              http:
                path: /check
                allowedResponseHeaders:
                  - x-tenant
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app
spec:
  parentRefs:
    - name: web
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /app
          headers:
            - name: x-tenant
              value: gold
      backendRefs:
        - name: gold
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /app
      backendRefs:
        - name: app
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: gold
spec:
  selector:
    gold: gold
  ports:
    - port: 80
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
---
apiVersion: v1
kind: Service
metadata:
  name: auth
spec:
  selector:
    app: auth
  ports:
    - port: 80
