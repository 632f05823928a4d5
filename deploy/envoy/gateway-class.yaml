apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis-envoy
spec:
  controllerName: portcullis.dev/envoy-gateway-controller
  description: Served by fleets of Envoys that Portcullis runs
