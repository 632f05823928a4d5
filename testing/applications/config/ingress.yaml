apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: nginx
  annotations: {portcullis.dev/config-map: default/nginx}
spec:
  controller: k8s.io/ingress-nginx
  parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: web, namespace: default, scope: Namespace}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: nginx}
data: {use-gzip: "true"}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: password
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: $backend_protocol
    nginx.ingress.kubernetes.io/proxy-body-size: "$upload_limit"
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
    nginx.ingress.kubernetes.io/auth-realm: Staff
spec:
  ingressClassName: nginx
  rules:
    - host: $password_host
      http:
        paths: [{path: $password_path, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: other
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24
spec:
  ingressClassName: nginx
  rules:
    - host: other.localhost
      http:
        paths: [{path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]
