apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: portcullis
  listeners:
    - {name: https, protocol: HTTPS, port: $port, tls: {certificateRefs: [{name: certificate}]}}
---
apiVersion: v1
kind: Secret
metadata: {name: users}
stringData: {.htpasswd: "$htpasswd", auth: "$htpasswd"}
