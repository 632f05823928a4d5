# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wiki-example-com
  annotations:
    portcullis.dev/error-pages: "true" # browsers get a short page for the gateway's own 429, 502, 503 and 504
    portcullis.dev/require: authentication
spec:
  parentRefs:
    - name: wiki-example-com
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: wiki-example-com
          port: 80
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: wiki-example-com
spec:
  ports:
    - name: http
      port: 80
      appProtocol: kubernetes.io/h2c
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: wiki-example-com
  labels:
    kubernetes.io/service-name: wiki-example-com
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 3002
