# UDP: all datagrams from a client go to one endpoint, and replies come from the address that the client sent to. The
# --echo server returns each datagram.
#
#   portcullis run examples/udp.yaml --echo --port-offset 18000
#
#   $ echo hello | nc -u -w 1 127.0.0.1 18053
#   hello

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
    - name: names
      protocol: UDP
      port: 53
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata:
  name: names
spec:
  parentRefs:
    - name: edge
  rules:
    - backendRefs:
        - name: names
          port: 53
---
apiVersion: v1
kind: Service
metadata:
  name: names
spec:
  selector:
    app: names
  ports:
    - port: 53
      protocol: UDP
