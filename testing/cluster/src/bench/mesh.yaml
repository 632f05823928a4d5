apiVersion: v1
kind: Service
metadata: {name: routed}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: unrouted}
spec: {selector: {app: backend}, ports: [{name: http, port: 80, targetPort: @PORT@}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: routed}
spec:
  parentRefs: [{group: "", kind: Service, name: routed, port: 80}]
  rules: [{backendRefs: [{name: unrouted, port: 80}]}]
