# Topology-aware routing: endpoints in the proxy's zone are preferred, and a terminating endpoint gets no new
# requests. In a cluster, the zone is the node's and Kubernetes writes the EndpointSlices.
#
#   portcullis run examples/same-zone.yaml --zone a --port-offset 18000
#
#   $ curl -s localhost:9975/endpoints | grep -o '"address":"[^"]*","state":"[^"]*","used":[a-z]*'
#   "address":"127.0.0.1:18999","state":"ready","used":true
#   "address":"127.0.0.2:18999","state":"ready","used":false
#   "address":"127.0.0.3:18999","state":"draining","used":false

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
  trafficDistribution: PreferSameZone
  ports:
    - port: 80
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: cart-1
  labels:
    kubernetes.io/service-name: cart
addressType: IPv4
ports:
  - port: 18999
endpoints:
  - addresses: [127.0.0.1]
    zone: a
  - addresses: [127.0.0.2]
    zone: b
  - addresses: [127.0.0.3]
    zone: a
    conditions:
      ready: false
      serving: true
      terminating: true
