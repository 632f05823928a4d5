# HTTP/3 on the same port number as HTTP/1.1 and HTTP/2. Responses over TCP advertise it with Alt-Svc.
#
#   portcullis run examples/http3.yaml --echo --port-offset 18000
#
#   $ curl -s --cacert examples/ca.pem https://blue.localhost:18443/ | grep service
#     "service": "default/blue",
#   $ curl -si --cacert examples/ca.pem https://blue.localhost:18443/ | grep -i '^alt-svc'
#   alt-svc: h3=":18443"; ma=86400
#
# If your curl supports HTTP/3, try --http3-only.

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
    - name: blue
      protocol: microgateway.airlock.com/http3
      port: 443
      hostname: blue.localhost
      tls:
        certificateRefs:
          - name: blue
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: blue
spec:
  parentRefs:
    - name: web
  rules:
    - backendRefs:
        - name: blue
          port: 80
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
  name: blue
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJ6ekNDQVhhZ0F3SUJBZ0lVWFVFN0pUc2JEbTI5TnNXaDhHVzFaUkxjSTlNd0NnWUlLb1pJemowRUF3SXcKSVRFZk1CMEdBMVVFQXd3V1VHOXlkR04xYkd4cGN5QmxlR0Z0Y0d4bGN5QkRRVEFnRncweU5UQXhNREV3TURBdwpNREJhR0E4eU1USTFNREV3TVRBd01EQXdNRm93R1RFWE1CVUdBMVVFQXd3T1lteDFaUzVzYjJOaGJHaHZjM1F3CldUQVRCZ2NxaGtqT1BRSUJCZ2dxaGtqT1BRTUJCd05DQUFRd0ZvNysyZXdaSTNFQVVIT282bGRXTVA3dktPeDcKa0NIOVh1Mkw2U3NPRmttZDF6MnNvNXc5YmpubTVtQVhoZ29xOEdTaXB0cXVsSVNSVk9vTVVKajFvNEdSTUlHTwpNQXdHQTFVZEV3RUIvd1FDTUFBd0RnWURWUjBQQVFIL0JBUURBZ2VBTUJNR0ExVWRKUVFNTUFvR0NDc0dBUVVGCkJ3TUJNQjBHQTFVZERnUVdCQlNIWmtwVVRudHpyRFlDN3I4eGNFY1d6cG1KcHpBZkJnTlZIU01FR0RBV2dCUjIKbEVmZ09JZktNZVp5QzNDQ3hIL0ZrUkZWZWpBWkJnTlZIUkVFRWpBUWdnNWliSFZsTG14dlkyRnNhRzl6ZERBSwpCZ2dxaGtqT1BRUURBZ05IQURCRUFpQjZQZWg5cmNIT0o5Um5LNXROcDdzZzhTK3pPTm1FMy9PMVlLaVkxWms1Cjl3SWdOclJHVFhKNXROYzM1OVZCb0F0WDdOZEp0WFNtVUQ1WitLYkx3U2FRNjVNPQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZzNvcFc2UXhDNmZ6OVo1SXAKTitadHJlaTV2Y0RmekhEZ29WMU9BQTMxdnJLaFJBTkNBQVF3Rm83KzJld1pJM0VBVUhPbzZsZFdNUDd2S094NwprQ0g5WHUyTDZTc09Ga21kMXoyc281dzliam5tNW1BWGhnb3E4R1NpcHRxdWxJU1JWT29NVUpqMQotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
