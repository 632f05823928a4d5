# The gateway in the screenshot. main.rs adds its Services and its certificate.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: portcullis}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: portcullis
  listeners:
    - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: example-com}]}}
    - {name: http, protocol: HTTP, port: 80}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-https}
spec:
  parentRefs: [{name: web, sectionName: http}]
  rules:
    - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: web, sectionName: https}]
  hostnames: [shop.example.com]
  rules:
    - backendRefs: [{name: storefront, port: 80, weight: 9}, {name: storefront-next, port: 80, weight: 1}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api}
spec:
  parentRefs: [{name: web, sectionName: https}]
  hostnames: [api.example.com]
  rules:
    - {matches: [{path: {value: /orders}}], backendRefs: [{name: orders, port: 80}]}
    - {matches: [{path: {value: /orders}}], backendRefs: [{name: orders, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: checkout}
spec:
  parentRefs: [{name: web, sectionName: https}]
  hostnames: [pay.example.com]
  rules:
    - backendRefs: [{name: payments, port: 80}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]
  rateLimit: {local: {rules: [{limit: {requests: 10000, unit: Second}}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: blog}
spec:
  parentRefs: [{name: web, sectionName: https}]
  hostnames: [blog.example.com]
  rules:
    - {name: admin, matches: [{path: {value: /admin}}], backendRefs: [{name: blog, port: 80}]}
    - backendRefs: [{name: blog, port: 80}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: office}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: blog, sectionName: admin}]
  authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}
