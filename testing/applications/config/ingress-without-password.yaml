apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: open
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: $backend_protocol
    nginx.ingress.kubernetes.io/proxy-body-size: "$upload_limit"
spec:
  ingressClassName: nginx
  rules:
    - host: localhost
      http:
        paths: [{path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]
