# Password protection: a SecurityPolicy requires a user name and password from an htpasswd file, and tells the
# backend who the user is.
#
#   portcullis run examples/basic-auth.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' http://localhost:18080/
#   401
#   $ curl -s -u ann:password http://localhost:18080/ | grep -o '"ann"'
#   "ann"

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
  annotations:
    portcullis.dev/require: authentication # blocks the route if its policy is missing
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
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
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: app
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  basicAuth:
    users:
      name: users
    forwardUsernameHeader: x-user
---
apiVersion: v1
kind: Secret
metadata:
  name: users
stringData:
  # htpasswd -nbs ann password
  .htpasswd: |
    ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=
