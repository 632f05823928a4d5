# Single sign-on: a SecurityPolicy sends browsers to an OpenID provider to log in. Replace the provider and the
# client with your own. With only `issuer`, the endpoints are discovered.
#
#   portcullis run examples/single-sign-on.yaml --echo --port-offset 18000
#
#   $ curl -s -o /dev/null -w '%{http_code} %{redirect_url}\n' http://localhost:18080/ | cut -d'&' -f1
#   302 https://localhost:8443/authorize?client_id=gateway
#   $ curl -s -o /dev/null -w '%{http_code}\n' -H 'Sec-Fetch-Mode: cors' http://localhost:18080/api
#   401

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
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector:
    app: app
  ports:
    - port: 80
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: single-sign-on
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: app
  oidc:
    provider:
      issuer: https://localhost:8443
      authorizationEndpoint: https://localhost:8443/authorize
      tokenEndpoint: https://localhost:8443/token
    clientID: gateway
    clientSecret:
      name: oidc-client
    scopes: [email, profile]
    forwardIDToken:
      header: x-id-token
    # A script cannot follow a redirect to a login page.
    denyRedirect:
      headers:
        - name: sec-fetch-mode
          value: cors
---
apiVersion: v1
kind: Secret
metadata:
  name: oidc-client
stringData:
  client-secret: replace-me
