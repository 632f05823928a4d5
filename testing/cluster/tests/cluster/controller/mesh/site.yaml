# The Service `web` selects the pod `stable`, and its route sends port 80 to `canary`. So the pod that responds shows
# whether a call was routed.
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: web}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {app: stable}
  ports:
    - {name: http, port: 80, targetPort: 8080}
    - {name: http-unrouted, port: 81, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: canary}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {app: canary}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: shop, name: web}
spec:
  parentRefs: [{group: "", kind: Service, name: web, port: 80}]
  rules:
    # Shows that a pod is enrolled, without connecting to a backend.
    - matches: [{path: {type: Exact, value: /enrolled}}]
      filters: [{type: RequestRedirect, requestRedirect: {hostname: enrolled.example}}]
    - backendRefs: [{name: canary, port: 80}]
