# External processing: a gRPC service sees every upload before the backend does. The --echo server never replies as
# one, so this shows what happens while the processor hangs: uploads time out, and other requests are served.
#
#   portcullis run examples/ext-proc.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' -d report http://localhost:18080/uploads
#   504
#   $ curl -s http://localhost:18080/ | grep -m1 service
#     "service": "default/app",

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
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: uploads
spec:
  parentRefs:
    - name: web
  rules:
    - matches:
        - path:
            value: /uploads
      backendRefs:
        - name: app
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata:
  name: scan-uploads
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: uploads
  extProc:
    - backendRefs:
        - name: scanner
          port: 9002
      processingMode:
        request:
          body: Buffered
      messageTimeout: 1s
      statusOnError: 503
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
  name: scanner
spec:
  selector:
    app: scanner
  ports:
    - port: 9002
