# External authorization: a request is forwarded only after a service has allowed it. The --echo server allows
# everything unless the request's query tells it otherwise.
#
#   portcullis run examples/external-auth.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/ | grep -m1 service
#     "service": "default/app",
#   $ curl -s -o /dev/null -w '%{http_code}\n' 'http://localhost:18080/?status=401'
#   401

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
spec:
  parentRefs:
    - name: web
  rules:
    - filters:
        - type: ExternalAuth
          externalAuth:
            protocol: HTTP
            backendRef:
              name: auth
              port: 80
            http:
              path: /check
              allowedHeaders:
                - cookie
              allowedResponseHeaders:
                - x-user
      backendRefs:
        - name: app
          port: 80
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
