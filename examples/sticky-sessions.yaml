# Sticky sessions: a client that keeps cookies (curl -c) stays on one endpoint. The Host header is rewritten to the
# endpoint's hostname, so that the commands can count the endpoints that respond.
#
#   portcullis echo 127.0.0.1:18998
#   portcullis echo 127.0.0.1:18999
#   portcullis run examples/sticky-sessions.yaml --port-offset 18000
#
#   $ curl -s -c /dev/null 'http://localhost:18080/?[1-30]' | grep -o '"host": "[^"]*' | sort -u | grep -c example.com
#   1
#   $ curl -s 'http://localhost:18080/?[1-30]' | grep -o '"host": "[^"]*' | sort -u | grep -c example.com
#   2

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
    - sessionPersistence:
        type: Cookie
        absoluteTimeout: 1h
        cookie:
          name: app-session
      filters:
        - type: ExtensionRef
          extensionRef:
            group: gateway.envoyproxy.io
            kind: HTTPRouteFilter
            name: endpoint-host
      backendRefs:
        - group: gateway.envoyproxy.io
          kind: Backend
          name: servers
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: HTTPRouteFilter
metadata:
  name: endpoint-host
spec:
  urlRewrite:
    hostname:
      type: Backend
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: servers
spec:
  endpoints:
    - hostname: one.example.com
      ip:
        address: 127.0.0.1
        port: 18998
    - hostname: two.example.com
      ip:
        address: 127.0.0.1
        port: 18999
