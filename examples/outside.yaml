# A server outside any cluster, defined by a Backend. An EndpointSlice for a Service without a selector also works,
# with every implementation.
#
#   portcullis echo 127.0.0.1:18999
#   portcullis run examples/outside.yaml --port-offset 18000
#
#   $ curl -s http://localhost:18080/backend | grep '"path"'
#     "path": "/backend",
#   $ curl -s http://localhost:18080/slice | grep '"path"'
#     "path": "/slice",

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
  name: outside
spec:
  parentRefs:
    - name: web
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /backend
      backendRefs:
        - group: gateway.envoyproxy.io
          kind: Backend
          name: server
    - matches:
        - path:
            type: PathPrefix
            value: /slice
      backendRefs:
        - name: server
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: server
spec:
  endpoints:
    - ip:
        address: 127.0.0.1
        port: 18999
---
apiVersion: v1
kind: Service
metadata:
  name: server
spec:
  ports:
    - name: http
      port: 80
      targetPort: 18999
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: server
  labels:
    kubernetes.io/service-name: server
addressType: IPv4
endpoints:
  - addresses:
      - 127.0.0.1
ports:
  - name: http
    port: 18999
