# cert-manager: its HTTP-01 solver route beside a redirect to HTTPS and a password for the whole Gateway. Only the
# policy `acme-solver` lets the challenge through. `check` warns about it (PC0483 or PC0458), which is intended here.
#
#   portcullis run examples/cert-manager.yaml --echo --port-offset 18000
#
#   $ curl -s http://secure.localhost:18080/.well-known/acme-challenge/LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0 | grep service
#     "service": "default/cm-acme-http-solver-gdhvg",
#   $ curl -s -o /dev/null -w '%{http_code}\n' http://secure.localhost:18080/
#   401
#   $ curl -s -u ann:password -o /dev/null -w '%{redirect_url}\n' http://secure.localhost:18080/
#   https://secure.localhost:18443/
#   $ curl -s -u ann:password --cacert examples/ca.pem https://secure.localhost:18443/ | grep service
#     "service": "default/account",

apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: portcullis
spec:
  controllerName: portcullis.dev/gateway-controller
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: web
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt
spec:
  gatewayClassName: portcullis
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      hostname: secure.localhost
    - name: https
      protocol: HTTPS
      port: 443
      hostname: secure.localhost
      tls:
        certificateRefs:
          - name: secure-certificate
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: to-https
spec:
  parentRefs:
    - name: web
      sectionName: http
  rules:
    - filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            statusCode: 301
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: account
spec:
  parentRefs:
    - name: web
      sectionName: https
  rules:
    - backendRefs:
        - name: account
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: account
spec:
  selector:
    app: account
  ports:
    - port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: password
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: web
  basicAuth:
    users:
      name: users
---
apiVersion: v1
kind: Secret
metadata:
  name: users
stringData:
  # htpasswd -nbs ann password
  .htpasswd: |
    ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=
---
# Replaces the Gateway's policy on the solver's routes, and allows only challenges there.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: acme-solver
spec:
  targetSelectors:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      matchLabels:
        acme.cert-manager.io/http01-solver: "true"
  authorization:
    defaultAction: Deny
    rules:
      - action: Allow
        principal:
          clientCIDRs: [0.0.0.0/0, "::/0"]
        operation:
          methods: [GET]
          path: {type: PathPrefix, value: /.well-known/acme-challenge}
---
# In a cluster, cert-manager creates the remaining objects: the route and Service for the time of a challenge, then the Secret.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: cm-acme-http-solver-gdhvg
  labels:
    acme.cert-manager.io/http-domain: "916653695"
    acme.cert-manager.io/http-token: "1204752135"
    acme.cert-manager.io/http01-solver: "true"
spec:
  parentRefs:
    - kind: Gateway
      name: web
      namespace: default
  hostnames:
    - secure.localhost
  rules:
    - matches:
        - path:
            type: Exact
            value: /.well-known/acme-challenge/LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0
      backendRefs:
        - name: cm-acme-http-solver-gdhvg
          port: 8089
---
apiVersion: v1
kind: Service
metadata:
  name: cm-acme-http-solver-gdhvg
spec:
  selector:
    acme.cert-manager.io/http-domain: "916653695"
    acme.cert-manager.io/http-token: "1204752135"
    acme.cert-manager.io/http01-solver: "true"
  ports:
    - name: http
      port: 8089
---
apiVersion: v1
kind: Secret
metadata:
  name: secure-certificate
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUIwekNDQVhxZ0F3SUJBZ0lVZmhpaXd6eXFaWGtCL1NsQXoyRHkvMERMZXJrd0NnWUlLb1pJemowRUF3SXcKSVRFZk1CMEdBMVVFQXd3V1VHOXlkR04xYkd4cGN5QmxlR0Z0Y0d4bGN5QkRRVEFnRncweU5UQXhNREV3TURBdwpNREJhR0E4eU1USTFNREV3TVRBd01EQXdNRm93R3pFWk1CY0dBMVVFQXd3UWMyVmpkWEpsTG14dlkyRnNhRzl6CmREQlpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCY210OXNVQ1hvQy9IOWJrUHlRRzRCdXd2L1cKUm1GY013em1ZYW5uQjdRSlRweXFSRDR0RVhnUkxuUE5kcDNXWUp3ZGZZU3M3MnVQL2ZMcHcvZGhNMldqZ1pNdwpnWkF3REFZRFZSMFRBUUgvQkFJd0FEQU9CZ05WSFE4QkFmOEVCQU1DQjRBd0V3WURWUjBsQkF3d0NnWUlLd1lCCkJRVUhBd0V3SFFZRFZSME9CQllFRkJNN3JWK3FST1Exb2pSN0c5dUFJRnEzcjNtZ01COEdBMVVkSXdRWU1CYUEKRkhhVVIrQTRoOG94NW5JTGNJTEVmOFdSRVZWNk1Cc0dBMVVkRVFRVU1CS0NFSE5sWTNWeVpTNXNiMk5oYkdodgpjM1F3Q2dZSUtvWkl6ajBFQXdJRFJ3QXdSQUlnU2FOZ1Y5UXFMaXd0Y3c0Q0JyNGFrdkZKR2hzbnlxblMvYXJiCllYcnVOQWNDSUJZSVlXaDdXRjIwdklvMWk4SWdSbEpKNnlBdVpkajU2a2gyankyaklVWnoKLS0tLS1FTkQgQ0VSVElGSUNBVEUtLS0tLQo=
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZzI2eXJYT0VwcUxLaXoreVEKZHM0VlZ4aFkxclRBYmRXTUpqNGU1b1ZwdmFDaFJBTkNBQVFYSnJmYkZBbDZBdngvVzVEOGtCdUFic0wvMWtaaApYRE1NNW1HcDV3ZTBDVTZjcWtRK0xSRjRFUzV6elhhZDFtQ2NIWDJFck85cmovM3k2Y1AzWVRObAotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
