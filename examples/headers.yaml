# Setting, adding and removing request and response headers.
#
#   portcullis run examples/headers.yaml --echo --port-offset 18000
#
#   $ curl -s -H 'x-debug: 1' -H 'x-edge: mine' http://localhost:18080/ | grep -E '"x-(edge|debug)"'
#       "x-edge": "web",
#   $ curl -sI http://localhost:18080/ | grep -i ^strict-transport-security
#   strict-transport-security: max-age=31536000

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
  name: headers
spec:
  parentRefs:
    - name: web
  rules:
    - filters:
        - type: RequestHeaderModifier
          requestHeaderModifier:
            set:
              - name: x-edge
                value: web
            remove:
              - x-debug
        - type: ResponseHeaderModifier
          responseHeaderModifier:
            set:
              - name: strict-transport-security
                value: max-age=31536000
      backendRefs:
        - name: backend
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: backend
spec:
  selector:
    app: backend
  ports:
    - port: 80
