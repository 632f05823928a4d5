# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: b-pending-example-test
  annotations:
    portcullis.dev/error-pages: "true" # browsers get a short page for the gateway's own 429, 502, 503 and 504
spec:
  parentRefs:
    - name: b-pending-example-test
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: b-pending-example-test
          port: 80
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: b-pending-example-test
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: b-pending-example-test
  labels:
    kubernetes.io/service-name: b-pending-example-test
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 14301
