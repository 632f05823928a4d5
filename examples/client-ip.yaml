# The client's address behind one load balancer: the last entry of X-Forwarded-For. Earlier entries come from the client
# and are not trusted. Here curl plays the load balancer, and a response header shows the result.
#
#   portcullis run examples/client-ip.yaml --echo --port-offset 18000
#
#   $ curl -sI -H 'X-Forwarded-For: 198.51.100.1, 203.0.113.7' http://localhost:18080/ | grep -i ^x-client-ip
#   x-client-ip: 203.0.113.7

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
kind: ClientTrafficPolicy
metadata:
  name: behind-load-balancer
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: web
  clientIPDetection:
    xForwardedFor:
      numTrustedHops: 1
  headers:
    lateResponseHeaders:
      set:
        - name: x-client-ip
          value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"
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
