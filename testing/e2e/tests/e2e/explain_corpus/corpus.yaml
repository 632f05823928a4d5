# Overlapping and failing rules on which explain and the proxy must agree.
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
  - {name: wild, protocol: HTTP, port: PORT, hostname: "*.a.test"}
  - {name: own, protocol: HTTP, port: PORT, hostname: b.a.test}
  - {name: other, protocol: HTTP, port: PORT, hostname: c.test}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: everywhere}
spec:
  parentRefs: [{name: web}]
  rules:
  - matches: [{path: {type: Exact, value: /exact}}]
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /prefix}}]
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /prefix}, method: POST}]
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: RegularExpression, value: "/user/[0-9]+"}}]
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /query}, queryParams: [{name: q, value: "1"}]}]
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /redirect}}]
    filters:
    - type: RequestRedirect
      requestRedirect:
        hostname: there.test
        statusCode: 301
        path: {type: ReplacePrefixMatch, replacePrefixMatch: /elsewhere}
  - matches: [{path: {type: PathPrefix, value: /invalid}}]
    filters: [{type: ExtensionRef, extensionRef: {group: example.com, kind: Missing, name: x}}]
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /missing}}]
    backendRefs: [{name: missing, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /empty}}]
    backendRefs: [{name: empty, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: wild}
spec:
  parentRefs: [{name: web, sectionName: wild}]
  hostnames: ["*.a.test"]
  rules:
  - matches:
    - {path: {type: PathPrefix, value: /}, headers: [{name: x-want, value: "1"}]}
    - {path: {type: PathPrefix, value: /exact}, headers: [{name: x-want, value: "1,2"}]}
    backendRefs: [{name: real, port: 80}]
  - matches: [{path: {type: PathPrefix, value: /own}}]
    filters:
    - type: URLRewrite
      urlRewrite: {hostname: inner.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}
    backendRefs: [{name: real, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: other}
spec:
  parentRefs: [{name: web, sectionName: other}]
  hostnames: [c.test]
  rules:
  - backendRefs: [{name: real, port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: real}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: real-1, labels: {kubernetes.io/service-name: real}}
addressType: IPv4
ports: [{name: "", port: ENDPOINT}]
endpoints: [{addresses: [127.0.0.1], conditions: {ready: true}}]
---
apiVersion: v1
kind: Service
metadata: {name: empty}
spec: {ports: [{port: 80}]}
