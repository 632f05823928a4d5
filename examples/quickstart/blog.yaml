# The blog team's resources: its own listener on the shared Gateway, and its route.
apiVersion: v1
kind: Namespace
metadata:
  name: blog
  labels:
    own-listeners: "true"
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata:
  name: blog
  namespace: blog
spec:
  parentRef:
    name: web
    namespace: edge
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      hostname: blog.localhost
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: blog
  namespace: blog
spec:
  parentRefs:
    - kind: ListenerSet
      name: blog
  rules:
    - backendRefs:
        - name: blog
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: blog
  namespace: blog
spec:
  selector:
    app: blog
  ports:
    - port: 80
