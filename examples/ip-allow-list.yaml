# An IP allow list: only the office network may use the route. Here curl plays the load balancer in front of the proxy,
# which appends the client's address to X-Forwarded-For.
#
#   portcullis run examples/ip-allow-list.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code}\n' -H 'X-Forwarded-For: 203.0.113.7' http://localhost:18080/
#   200
#   $ curl -s -w ' %{http_code}\n' -H 'X-Forwarded-For: 203.0.113.7, 198.51.100.1' http://localhost:18080/
#   RBAC: access denied 403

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
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app
  annotations:
    portcullis.dev/require: authorization # blocks the route if its policy is missing
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: app
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: office-only
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  authorization:
    defaultAction: Deny
    rules:
      - name: office
        action: Allow
        principal:
          clientCIDRs:
            - 203.0.113.0/24
            - 2001:db8::/32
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
