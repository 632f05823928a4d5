# A shop with a canary release, a moved section, and admin pages behind a password. routes.test.yaml tests it.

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
kind: HTTPRoute
metadata:
  name: shop
spec:
  parentRefs:
    - name: web
  hostnames:
    - shop.localhost
  rules:
    - name: storefront
      backendRefs:
        - {name: shop, port: 80, weight: 90}
        - {name: shop-next, port: 80, weight: 10}
    - name: preview
      matches:
        - headers:
            - {name: x-preview, value: "on"}
      backendRefs:
        - {name: shop-next, port: 80}
    - name: moved
      matches:
        - path: {value: /catalogue}
      filters:
        - type: RequestRedirect
          requestRedirect:
            statusCode: 301
            path: {type: ReplacePrefixMatch, replacePrefixMatch: /products}
    - name: admin
      matches:
        - path: {value: /admin}
      backendRefs:
        - {name: shop, port: 80}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: staff
spec:
  targetRefs:
    - {group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop, sectionName: admin}
  basicAuth:
    users:
      name: staff
---
apiVersion: v1
kind: Secret
metadata:
  name: staff
stringData:
  # htpasswd -nbs ann password
  .htpasswd: |
    ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: shop-next
spec:
  ports:
    - port: 80
