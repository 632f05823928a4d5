# A custom access log format with Envoy's command operators: one line per request, to standard output.
#
#   portcullis run examples/access-log.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:18080/cart | grep service
#     "service": "default/cart",
#
# The first terminal prints: GET /cart 200 via http1:Service/default/cart:80

apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis
spec:
  controllerName: portcullis.dev/gateway-controller
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata:
  name: logged
spec:
  telemetry:
    accessLog:
      settings:
        - format:
            type: Text
            text: "%REQ(:METHOD)% %REQ(:PATH)% %RESPONSE_CODE% via %UPSTREAM_CLUSTER%"
          sinks:
            - type: File
              file:
                path: /dev/stdout
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
spec:
  gatewayClassName: portcullis
  infrastructure:
    parametersRef:
      group: gateway.envoyproxy.io
      kind: EnvoyProxy
      name: logged
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: cart
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: cart
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: cart
spec:
  selector:
    app: cart
  ports:
    - port: 80
