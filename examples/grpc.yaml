# gRPC: calls are matched by service, method and metadata, and a filter changes the metadata. The backends here have
# no endpoints, so the proxy responds itself, with a gRPC status.
#
#   portcullis run examples/grpc.yaml --port-offset 18000
#
#   $ curl -s --http2-prior-knowledge -X POST -H 'content-type: application/grpc' -o /dev/null -w '%header{grpc-status} %header{grpc-message}\n' http://localhost:18080/shop.Carts/Add
#   14 no_endpoint
#   $ curl -s --http2-prior-knowledge -X POST -H 'content-type: application/grpc' -o /dev/null -w '%header{grpc-status} %header{grpc-message}\n' http://localhost:18080/shop.Orders/List
#   12 no_rule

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
kind: GRPCRoute
metadata:
  name: shop
spec:
  parentRefs:
    - name: web
  rules:
    - name: carts
      matches:
        - method:
            service: shop.Carts
      filters:
        - type: RequestHeaderModifier
          requestHeaderModifier:
            set:
              - name: x-from
                value: edge
      backendRefs:
        - name: carts
          port: 50051
    - name: trial
      matches:
        - method:
            service: shop.Prices
            method: Get
          headers:
            - name: x-trial
              value: "yes"
      backendRefs:
        - name: prices
          port: 50051
---
apiVersion: v1
kind: Service
metadata:
  name: carts
spec:
  ports:
    - port: 50051
---
apiVersion: v1
kind: Service
metadata:
  name: prices
spec:
  ports:
    - port: 50051
