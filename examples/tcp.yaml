# TCP: connections are forwarded unchanged, by weight. The --echo server happens to use HTTP; any protocol works.
#
#   portcullis run examples/tcp.yaml --echo --port-offset 18000
#
#   $ curl -s http://localhost:23432/ | grep service
#     "service": "default/primary",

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
  name: edge
spec:
  gatewayClassName: portcullis
  listeners:
    - name: database
      protocol: TCP
      port: 5432
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata:
  name: database
spec:
  parentRefs:
    - name: edge
  rules:
    - backendRefs:
        - name: primary
          port: 5432
        # No traffic yet. With a weight of 1 it would get every second connection.
        - name: replica
          port: 5432
          weight: 0
---
apiVersion: v1
kind: Service
metadata:
  name: primary
spec:
  selector:
    app: primary
  ports:
    - port: 5432
---
apiVersion: v1
kind: Service
metadata:
  name: replica
spec:
  selector:
    app: replica
  ports:
    - port: 5432
