# A backend in another namespace needs a ReferenceGrant in that namespace. Without one the response is 500, whether or
# not the Service exists.
#
#   portcullis run examples/reference-grant.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/granted | grep service
#     "service": "granting/backend",
#   $ curl -s -o /dev/null -w '%{http_code}\n' http://localhost:18080/refused
#   500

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
  name: across
spec:
  parentRefs:
    - name: web
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /granted
      backendRefs:
        - name: backend
          namespace: granting
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /refused
      backendRefs:
        - name: backend
          namespace: silent
          port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata:
  name: routes-of-default
  namespace: granting
spec:
  from:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      namespace: default
  to:
    - group: ""
      kind: Service
      name: backend
---
apiVersion: v1
kind: Service
metadata:
  name: backend
  namespace: granting
spec:
  selector:
    app: backend
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: backend
  namespace: silent
spec:
  selector:
    app: backend
  ports:
    - port: 80
