# API keys: a SecurityPolicy requires a key in a header, removes it, and tells the backend whose it was.
#
#   portcullis run examples/api-keys.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' -H 'x-api-key: wrong' http://localhost:18080/
#   401
#   $ curl -s -H 'x-api-key: example-key-1' http://localhost:18080/ | grep -o '"billing"'
#   "billing"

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
  apiKeyAuth:
    credentialRefs:
      - name: api-keys
    extractFrom:
      - headers:
          - x-api-key
    forwardClientIDHeader: x-client
    sanitize: true
---
apiVersion: v1
kind: Secret
metadata:
  name: api-keys
stringData:
  billing: example-key-1
  reports: example-key-2
