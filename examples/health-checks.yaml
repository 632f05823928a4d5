# Active health checks with failover. Nothing listens at the primary backend's port, so its check fails and the fallback
# gets the requests. Start `portcullis echo 127.0.0.1:18998` to see them return to the primary.
#
#   portcullis echo 127.0.0.1:18999
#   portcullis run examples/health-checks.yaml --port-offset 18000
#
#   $ curl -sf --retry 3 http://localhost:18080/orders | grep '"path"'
#     "path": "/orders",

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
        - group: gateway.envoyproxy.io
          kind: Backend
          name: primary
        - group: gateway.envoyproxy.io
          kind: Backend
          name: standby
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: health
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  healthCheck:
    active:
      type: HTTP
      http:
        path: /healthz
      interval: 1s
      unhealthyThreshold: 2
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: primary
spec:
  endpoints:
    - ip:
        address: 127.0.0.1
        port: 18998
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: standby
spec:
  fallback: true
  endpoints:
    - ip:
        address: 127.0.0.1
        port: 18999
