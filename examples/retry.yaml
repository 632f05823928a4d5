# Retries on certain response statuses. The --echo server fails on request.
#
#   portcullis run examples/retry.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' 'http://localhost:18080/?status=503'
#   503
#   $ curl -s http://localhost:9975/metrics | grep ^portcullis_upstream_retries_total
#   portcullis_upstream_retries_total 2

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
  name: retry
spec:
  parentRefs:
    - name: web
  rules:
    - retry:
        codes: [502, 503]
        attempts: 2
        backoff: 10ms
      timeouts:
        request: 10s
        backendRequest: 2s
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
