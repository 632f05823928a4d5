# TLS routing by SNI, with both modes on one port: one name is passed through to the backend, and the other is
# terminated here and forwarded in plaintext.
#
#   portcullis run examples/tls-routes.yaml --echo --port-offset 18000
#
#   $ curl -s --cacert examples/ca.pem https://red.localhost:18443/ | grep service
#     "service": "default/red",
#   $ curl -s --cacert examples/ca.pem https://blue.localhost:18443/ | grep service
#     "service": "default/blue",
#   $ curl -s --cacert examples/ca.pem https://green.localhost:18443/ || echo closed
#   closed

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
  name: edge
spec:
  gatewayClassName: portcullis
  listeners:
    - name: ended
      protocol: TLS
      port: 443
      hostname: red.localhost
      tls:
        mode: Terminate
        certificateRefs:
          - name: red-ecdsa
    - name: passed
      protocol: TLS
      port: 443
      hostname: blue.localhost
      tls:
        mode: Passthrough
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: red
spec:
  parentRefs:
    - name: edge
      sectionName: ended
  hostnames:
    - red.localhost
  rules:
    - backendRefs:
        - name: red
          port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: blue
spec:
  parentRefs:
    - name: edge
      sectionName: passed
  hostnames:
    - blue.localhost
  rules:
    - backendRefs:
        - group: gateway.envoyproxy.io
          kind: Backend
          name: inner
---
# The backend that terminates TLS for blue.localhost. Here it is another Gateway in the same process.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: inner
spec:
  endpoints:
    - ip:
        address: 127.0.0.1
        port: 26443
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: inner
spec:
  gatewayClassName: portcullis
  listeners:
    - name: https
      protocol: HTTPS
      port: 8443
      tls:
        certificateRefs:
          - name: blue
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: inner
spec:
  parentRefs:
    - name: inner
  rules:
    - backendRefs:
        - name: blue
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: red
spec:
  selector:
    app: red
  ports:
    - port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: blue
spec:
  selector:
    app: blue
  ports:
    - port: 80
---
apiVersion: v1
kind: Secret
metadata:
  name: red-ecdsa
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJ6akNDQVhTZ0F3SUJBZ0lVWWZiMjVTTUFIbDNhQVJPM2dHenpTaFg2eEo0d0NnWUlLb1pJemowRUF3SXcKSVRFZk1CMEdBMVVFQXd3V1VHOXlkR04xYkd4cGN5QmxlR0Z0Y0d4bGN5QkRRVEFnRncweU5UQXhNREV3TURBdwpNREJhR0E4eU1USTFNREV3TVRBd01EQXdNRm93R0RFV01CUUdBMVVFQXd3TmNtVmtMbXh2WTJGc2FHOXpkREJaCk1CTUdCeXFHU000OUFnRUdDQ3FHU000OUF3RUhBMElBQkNoYUE2NkNZRHBPdHhKZ1RyMklxNmt5bUdCenh2eVYKT0d6TGRDYjAvNzJTay9FZmZnM1FLUm9aR1NaOVJTcGE0RmZDZzJ6TDJnazhpczlYcFYrcVRaYWpnWkF3Z1kwdwpEQVlEVlIwVEFRSC9CQUl3QURBT0JnTlZIUThCQWY4RUJBTUNCNEF3RXdZRFZSMGxCQXd3Q2dZSUt3WUJCUVVICkF3RXdIUVlEVlIwT0JCWUVGS3hsRDVZWVg1L3g5TlYrK1NGU3NnOWZpSnpqTUI4R0ExVWRJd1FZTUJhQUZIYVUKUitBNGg4b3g1bklMY0lMRWY4V1JFVlY2TUJnR0ExVWRFUVFSTUErQ0RYSmxaQzVzYjJOaGJHaHZjM1F3Q2dZSQpLb1pJemowRUF3SURTQUF3UlFJaEFMLy9WY3prWEhJOWNXWFFaU0RDUFdWYmorOFlsWFJiQUpMLytRSEJkYVBLCkFpQjNNS0RGcWh4K0dxV3VqK3MvV2N3bWxZWmRVejBFcE45eXdVZ3E2eEhZMUE9PQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZy9Xa2k4TjNIQ2hSaXRrNHkKY3VqL081MVFtR1kwZ3pWTlNFTFpWM1BoamtXaFJBTkNBQVFvV2dPdWdtQTZUcmNTWUU2OWlLdXBNcGhnYzhiOApsVGhzeTNRbTlQKzlrcFB4SDM0TjBDa2FHUmttZlVVcVd1Qlh3b05zeTlvSlBJclBWNlZmcWsyVwotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
---
apiVersion: v1
kind: Secret
metadata:
  name: blue
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJ6ekNDQVhhZ0F3SUJBZ0lVWFVFN0pUc2JEbTI5TnNXaDhHVzFaUkxjSTlNd0NnWUlLb1pJemowRUF3SXcKSVRFZk1CMEdBMVVFQXd3V1VHOXlkR04xYkd4cGN5QmxlR0Z0Y0d4bGN5QkRRVEFnRncweU5UQXhNREV3TURBdwpNREJhR0E4eU1USTFNREV3TVRBd01EQXdNRm93R1RFWE1CVUdBMVVFQXd3T1lteDFaUzVzYjJOaGJHaHZjM1F3CldUQVRCZ2NxaGtqT1BRSUJCZ2dxaGtqT1BRTUJCd05DQUFRd0ZvNysyZXdaSTNFQVVIT282bGRXTVA3dktPeDcKa0NIOVh1Mkw2U3NPRmttZDF6MnNvNXc5YmpubTVtQVhoZ29xOEdTaXB0cXVsSVNSVk9vTVVKajFvNEdSTUlHTwpNQXdHQTFVZEV3RUIvd1FDTUFBd0RnWURWUjBQQVFIL0JBUURBZ2VBTUJNR0ExVWRKUVFNTUFvR0NDc0dBUVVGCkJ3TUJNQjBHQTFVZERnUVdCQlNIWmtwVVRudHpyRFlDN3I4eGNFY1d6cG1KcHpBZkJnTlZIU01FR0RBV2dCUjIKbEVmZ09JZktNZVp5QzNDQ3hIL0ZrUkZWZWpBWkJnTlZIUkVFRWpBUWdnNWliSFZsTG14dlkyRnNhRzl6ZERBSwpCZ2dxaGtqT1BRUURBZ05IQURCRUFpQjZQZWg5cmNIT0o5Um5LNXROcDdzZzhTK3pPTm1FMy9PMVlLaVkxWms1Cjl3SWdOclJHVFhKNXROYzM1OVZCb0F0WDdOZEp0WFNtVUQ1WitLYkx3U2FRNjVNPQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZzNvcFc2UXhDNmZ6OVo1SXAKTitadHJlaTV2Y0RmekhEZ29WMU9BQTMxdnJLaFJBTkNBQVF3Rm83KzJld1pJM0VBVUhPbzZsZFdNUDd2S094NwprQ0g5WHUyTDZTc09Ga21kMXoyc281dzliam5tNW1BWGhnb3E4R1NpcHRxdWxJU1JWT29NVUpqMQotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
