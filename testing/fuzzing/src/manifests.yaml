# A rule for each kind of match and outcome, a guard, a missing backend and an L4 route.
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
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: absent}]}}
  - {name: tls, protocol: TLS, port: 8443, tls: {mode: Passthrough}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: web}]
  hostnames: [shop.test, "*.shop.test"]
  rules:
  - name: cart
    matches: [{path: {value: /cart}}]
    filters:
    - {type: URLRewrite, urlRewrite: {hostname: cart.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}
    backendRefs: [{name: app, port: 80, weight: 9}, {name: absent, port: 80, weight: 1}]
  - matches: [{path: {value: /old}}]
    filters:
    - {type: RequestRedirect, requestRedirect: {scheme: https, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}
  - matches:
    - {path: {type: RegularExpression, value: "/items/[0-9]+"}, method: POST}
    - {path: {type: Exact, value: /cart/a}, headers: [{name: x-beta, value: "1"}], queryParams: [{name: v, value: "2"}]}
    filters:
    - {type: CORS, cors: {allowOrigins: ["https://*.shop.test"], allowMethods: [POST]}}
    backendRefs: [{name: app, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: orders}
spec:
  parentRefs: [{name: web}]
  hostnames: [grpc.test]
  rules: [{matches: [{method: {service: shop.Orders}}], backendRefs: [{name: app, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: database}
spec:
  parentRefs: [{name: web, sectionName: tls}]
  hostnames: [db.test]
  rules: [{backendRefs: [{name: app, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: keys}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop, sectionName: cart}]
  apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{params: [key]}]}
---
apiVersion: v1
kind: Secret
metadata: {name: keys}
stringData: {client: example}
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: app, labels: {kubernetes.io/service-name: app}}
addressType: IPv4
ports: [{port: 80}]
endpoints: [{addresses: [192.0.2.1]}]
