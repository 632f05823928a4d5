# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: nas-example-net
  annotations:
    portcullis.dev/error-pages: "true" # browsers get a short page for the gateway's own 429, 502, 503 and 504
    portcullis.dev/require: authentication
spec:
  parentRefs:
    - name: nas-example-net
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: nas-example-net
          group: gateway.envoyproxy.io
          kind: Backend
      filters:
        - type: RequestHeaderModifier
          requestHeaderModifier:
            remove:
              - AUTHORIZATION
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: nas-example-net
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: nas-example-net
  labels:
    kubernetes.io/service-name: nas-example-net
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 5002
---
# Adds TLS to the Service. Routes must refer to this instead.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: nas-example-net
spec:
  type: KubernetesService
  kubernetesService: {name: nas-example-net, port: 80}
  tls:
    insecureSkipVerify: true
    sni: "localhost"
