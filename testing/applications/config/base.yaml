apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: portcullis}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec:
  ports: [{name: app, port: 80, appProtocol: $app_protocol}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: app
  labels: {kubernetes.io/service-name: app}
addressType: IPv4
endpoints: [{addresses: [127.0.0.1]}]
ports: [{name: app, port: $backend_port}]
