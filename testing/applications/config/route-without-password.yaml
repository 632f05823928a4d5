apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: open
  annotations:
    portcullis.dev/keep-accept-encoding: "true"
    portcullis.dev/max-body-size: "$upload_limit"
spec:
  parentRefs: [{name: web}]
  hostnames: [localhost]
  rules:
    - matches: [{path: {value: /}}]
      backendRefs: [{name: app, port: 80}]
