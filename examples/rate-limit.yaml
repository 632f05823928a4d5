# A local rate limit: two requests an hour for each API key.
#
#   portcullis run examples/rate-limit.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' -H 'x-api-key: alice' 'http://localhost:18080/?[1-3]'
#   200
#   200
#   429
#   $ curl -s -o /dev/null -w '%{http_code}\n' -H 'x-api-key: bob' http://localhost:18080/
#   200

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
    - backendRefs:
        - name: app
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: per-key
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  rateLimit:
    local:
      rules:
        - clientSelectors:
            - headers:
                - name: x-api-key
                  type: Distinct
          limit:
            requests: 2
            unit: Hour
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
