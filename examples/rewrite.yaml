# URL rewrites: the backend sees a different path or host than the client sent.
#
#   portcullis run examples/rewrite.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/v1/users/7 | grep '"path"'
#     "path": "/users/7",
#   $ curl -s http://localhost:18080/health | grep '"path"'
#     "path": "/internal/healthz",
#   $ curl -s http://localhost:18080/legacy/x | grep -m1 '"host"'
#     "host": "legacy.internal",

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
  name: rewrite
spec:
  parentRefs:
    - name: web
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /v1
      filters:
        - type: URLRewrite
          urlRewrite:
            path:
              type: ReplacePrefixMatch
              replacePrefixMatch: /
      backendRefs:
        - name: backend
          port: 80
    - matches:
        - path:
            type: Exact
            value: /health
      filters:
        - type: URLRewrite
          urlRewrite:
            path:
              type: ReplaceFullPath
              replaceFullPath: /internal/healthz
      backendRefs:
        - name: backend
          port: 80
    - matches:
        - path:
            type: PathPrefix
            value: /legacy
      filters:
        - type: URLRewrite
          urlRewrite:
            hostname: legacy.internal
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
