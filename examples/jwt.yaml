# Requires a JSON Web Token, and tells the backend whose it is. The key's private half was discarded after it had
# signed this token.
#
#   portcullis run examples/jwt.yaml --echo --port-offset 18000
#
#   $ curl -s -w ' %{http_code}\n' http://localhost:18080/
#   Jwt is missing 401
#   $ curl -s -H 'X-User: root' -H 'Authorization: Bearer eyJhbGciOiJFZERTQSJ9.eyJpc3MiOiJodHRwczovL2lkcC5leGFtcGxlLmNvbSIsImF1ZCI6ImFwaSIsInN1YiI6ImFubiJ9.48ehiPns-XcBF-Xm1zj-J3F--FHcLE5PQXvG3nLZS9EQTxQOVrJ9Z3V1eCDqTfD_IexnGym0NxSwHFXipiX0Aw' http://localhost:18080/ | grep -ci '"ann"'
#   1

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
spec:
  gatewayClassName: portcullis
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: app
  annotations:
    portcullis.dev/require: authentication # blocks the route if its policy is missing
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: app
          port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: jwt
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  jwt:
    providers:
      - name: idp
        issuer: https://idp.example.com
        audiences: [api]
        # A real provider rotates its keys. Use remoteJWKS with its jwks_uri instead.
        localJWKS:
          inline: '{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "UR9yPbKQblwUGSpH4v3mgWkS9WwpzAk5CIyXpIH5Uu0"}]}'
        claimToHeaders:
          - claim: sub
            header: X-User
---
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector:
    app: app
  ports:
    - port: 80
