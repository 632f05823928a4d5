# Timeouts: how long a request may take, up to the end of the response. The --echo server delays on request.
#
#   portcullis run examples/timeouts.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' 'http://localhost:18080/?delay=10ms'
#   200
#   $ curl -s -o /dev/null -w '%{http_code}\n' 'http://localhost:18080/?delay=5s'
#   504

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
  name: timeouts
spec:
  parentRefs:
    - name: web
  rules:
    - timeouts:
        request: 500ms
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
