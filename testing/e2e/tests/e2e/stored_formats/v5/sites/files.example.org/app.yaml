# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: files-example-org
  annotations:
    portcullis.dev/error-pages: "true" # browsers get a short page for the gateway's own 429, 502, 503 and 504
spec:
  parentRefs:
    - name: files-example-org
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: files-example-org
          group: gateway.envoyproxy.io
          kind: Backend
---
# Where the application listens. The user who runs the gateway must be able to write to the socket.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: files-example-org
spec:
  endpoints:
    - unix:
        path: "/run/files.sock"
