# A route with a new header value, and a Service whose name is used once, to expose leaks keyed by name.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: route}
spec:
  parentRefs: [{name: soak}]
  hostnames: [route.soak.test]
  rules:
  - filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-version, value: '@VERSION@'}]}}]
    backendRefs: [{name: route-@VERSION@, port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: route-@VERSION@}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: route-@VERSION@, labels: {kubernetes.io/service-name: route-@VERSION@}}
addressType: IPv4
endpoints: [{addresses: [@ENDPOINT@]}]
ports: [{port: 8000}]
