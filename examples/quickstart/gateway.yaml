# The platform team's resources: the GatewayClass and the shared Gateway.
apiVersion: v1
kind: Namespace
metadata:
  name: edge
---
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
  namespace: edge
spec:
  gatewayClassName: portcullis
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      hostname: shop.localhost
      allowedRoutes:
        namespaces:
          from: Selector
          selector:
            matchLabels:
              team: shop
    - name: https
      protocol: HTTPS
      port: 443
      hostname: shop.localhost
      tls:
        certificateRefs:
          - name: shop-certificate
      allowedRoutes:
        namespaces:
          from: Selector
          selector:
            matchLabels:
              team: shop
  # Namespaces with this label may add listeners of their own.
  allowedListeners:
    namespaces:
      from: Selector
      selector:
        matchLabels:
          own-listeners: "true"
