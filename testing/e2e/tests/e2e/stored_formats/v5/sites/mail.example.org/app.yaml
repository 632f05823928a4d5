# Sends HTTPS requests to the application. Add rules to send some paths elsewhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: mail-example-org
  annotations:
    portcullis.dev/error-pages: "true" # browsers get a short page for the gateway's own 429, 502, 503 and 504
    portcullis.dev/require: authentication
spec:
  parentRefs:
    - name: mail-example-org
      sectionName: https
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        - name: mail-example-org
          group: gateway.envoyproxy.io
          kind: Backend
---
# The name and port by which routes refer to the application.
apiVersion: v1
kind: Service
metadata:
  name: mail-example-org
spec:
  ports:
    - name: http
      port: 80
---
# Where the application listens. Requests are balanced over all endpoints.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: mail-example-org
  labels:
    kubernetes.io/service-name: mail-example-org
addressType: FQDN
endpoints:
  - addresses:
      - "localhost"
ports:
  - name: http
    port: 5001
---
# The CAs that verify the application's certificate.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mail-example-org.ca
data:
  ca.crt: |
    -----BEGIN CERTIFICATE-----
    MIIBgDCCASegAwIBAgIUEAiYqlBIL2p0kbpCUZgaKJkUBiMwCgYIKoZIzj0EAwIw
    FTETMBEGA1UEAwwKcHJpdmF0ZS1jYTAgFw0yNzAxMDQxNDI4NDJaGA8yMTI2MTIx
    MTE0Mjg0MlowFTETMBEGA1UEAwwKcHJpdmF0ZS1jYTBZMBMGByqGSM49AgEGCCqG
    SM49AwEHA0IABOCz5HlOm03cJ5Qp3qDCYiPhLc/DSCrhqZ+QgGd2y+mPNcrRM/2K
    p6d41GQZ+gmdO3JoBP3nHzccAzNgM57UswKjUzBRMB0GA1UdDgQWBBSHIrjmlwnz
    9vDn8TaWP9CjympSqDAfBgNVHSMEGDAWgBSHIrjmlwnz9vDn8TaWP9CjympSqDAP
    BgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA0cAMEQCIBUMiVzOaYzDP+ocdfpn
    N4tXvrOG4bxUqleYDO4CwJGwAiAMJszlvk5q+8ZRcwrvHLJwi6kk3/ce+nDdTTd+
    CXHiww==
    -----END CERTIFICATE-----
---
# Adds TLS to the Service. Routes must refer to this instead.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: mail-example-org
spec:
  type: KubernetesService
  kubernetesService: {name: mail-example-org, port: 80}
  tls:
    caCertificateRefs: [{group: "", kind: ConfigMap, name: mail-example-org.ca}]
    sni: "mail.internal"
