# mTLS between two Gateways: the edge Gateway re-encrypts and presents a client certificate. The inner Gateway
# requires it and passes its details to the backend.
#
#   portcullis run examples/mutual-tls.yaml --echo --port-offset 18000
#
#   $ curl -s http://shop.localhost:18080/ | grep service
#     "service": "default/shop",
#   $ curl -s http://shop.localhost:18080/ | grep -o 'URI=spiffe://example.com/edge'
#   URI=spiffe://example.com/edge
#   $ curl -s -k https://inner.localhost:18443/ || echo refused
#   refused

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
  tls:
    backend:
      clientCertificateRef:
        name: edge
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: edge
spec:
  parentRefs:
    - name: edge
  hostnames:
    - shop.localhost
  rules:
    - backendRefs:
        - group: gateway.envoyproxy.io
          kind: Backend
          name: inner
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata:
  name: inner
spec:
  endpoints:
    - ip:
        address: 127.0.0.1
        port: 18443
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: inner
spec:
  targetRefs:
    - group: gateway.envoyproxy.io
      kind: Backend
      name: inner
  validation:
    hostname: inner.localhost
    caCertificateRefs:
      - group: ""
        kind: ConfigMap
        name: internal-ca
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: inner
spec:
  gatewayClassName: portcullis
  tls:
    frontend:
      default:
        validation:
          caCertificateRefs:
            - group: ""
              kind: ConfigMap
              name: internal-ca
  listeners:
    - name: https
      protocol: HTTPS
      port: 443
      tls:
        certificateRefs:
          - name: inner
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
spec:
  parentRefs:
    - name: inner
  rules:
    - backendRefs:
        - name: shop
          port: 80
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector:
    app: shop
  ports:
    - port: 80
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: internal-ca
data:
  ca.crt: |
    -----BEGIN CERTIFICATE-----
    MIIBqzCCAVGgAwIBAgIUB9oVql070knPIngVdUGZyrBQnn4wCgYIKoZIzj0EAwIw
    KjEoMCYGA1UEAwwfUG9ydGN1bGxpcyBleGFtcGxlcyBpbnRlcm5hbCBDQTAgFw0y
    NjExMzAxMjA4MjlaGA8yMTI2MTEwNjEyMDgyOVowKjEoMCYGA1UEAwwfUG9ydGN1
    bGxpcyBleGFtcGxlcyBpbnRlcm5hbCBDQTBZMBMGByqGSM49AgEGCCqGSM49AwEH
    A0IABK5JZ6Bm8m8MOlfyJumYHxxxLuXYHIm29TAcHjb8Y5/2hdgLyQr/5rUT01OK
    Gd2IbkmnDxvcgPHjjBlOPl2MSI2jUzBRMB0GA1UdDgQWBBTYDqva9B53GV1OXZkJ
    0kwREoBpxzAfBgNVHSMEGDAWgBTYDqva9B53GV1OXZkJ0kwREoBpxzAPBgNVHRMB
    Af8EBTADAQH/MAoGCCqGSM49BAMCA0gAMEUCIQDUnr1HLK6SuMz1Rf/F4WmAO9xC
    cF3PYXOo0oLGbBq6DAIgNwgThhVZ2Kfi1hPUIUOh/W7Sk5U5V8aUshHO3shuw40=
    -----END CERTIFICATE-----
---
apiVersion: v1
kind: Secret
metadata:
  name: edge
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJ1ekNDQVdLZ0F3SUJBZ0lVSC9mN2tQRUpvWFl3dmVEb1FsRUZwWW1RdFNrd0NnWUlLb1pJemowRUF3SXcKS2pFb01DWUdBMVVFQXd3ZlVHOXlkR04xYkd4cGN5QmxlR0Z0Y0d4bGN5QnBiblJsY201aGJDQkRRVEFnRncweQpOakV4TXpBeE1qQTRNamxhR0E4eU1USTJNVEV3TmpFeU1EZ3lPVm93RVRFUE1BMEdBMVVFQXd3R1kyeHBaVzUwCk1Ga3dFd1lIS29aSXpqMENBUVlJS29aSXpqMERBUWNEUWdBRTZRRWVMZXRESXlURnROaFRoTmpyM0RES3ZhaXkKcUhyS2RLZlpNODFTV2NBNktkRU5GWEx0SGZjZWFGOENjSy9QWTBVYlRLWVFvSXpsMzFuUkV0RTgxNk45TUhzdwpFd1lEVlIwbEJBd3dDZ1lJS3dZQkJRVUhBd0l3SkFZRFZSMFJCQjB3RzRZWmMzQnBabVpsT2k4dlpYaGhiWEJzClpTNWpiMjB2WldSblpUQWRCZ05WSFE0RUZnUVVXSDRwREpEQitZUEVhSmJOdk83djYycWh6Vzh3SHdZRFZSMGoKQkJnd0ZvQVUyQTZyMnZRZWR4bGRUbDJaQ2RKTUVSS0FhY2N3Q2dZSUtvWkl6ajBFQXdJRFJ3QXdSQUlnZjMydApwYkhRbmNXT1dKUmdRU1ZQTHl3Q1Vya1dHSXQyOVE2QmlVT2xBdjRDSUVSdVNpYlpqSmF5Y0dtbTI0Y29yOG14CmVsaWNUZUlGMzdjTWU0MEFhSGw2Ci0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZ3B4T2FoUllndzlkaEZRd0QKMXl1T0h1MVdQT3IzOWw5OHpXWnFFNjdiZ2htaFJBTkNBQVRwQVI0dDYwTWpKTVcwMkZPRTJPdmNNTXE5cUxLbwplc3AwcDlrenpWSlp3RG9wMFEwVmN1MGQ5eDVvWHdKd3I4OWpSUnRNcGhDZ2pPWGZXZEVTMFR6WAotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
---
apiVersion: v1
kind: Secret
metadata:
  name: inner
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJzakNDQVZpZ0F3SUJBZ0lVSC9mN2tQRUpvWFl3dmVEb1FsRUZwWW1RdFNnd0NnWUlLb1pJemowRUF3SXcKS2pFb01DWUdBMVVFQXd3ZlVHOXlkR04xYkd4cGN5QmxlR0Z0Y0d4bGN5QnBiblJsY201aGJDQkRRVEFnRncweQpOakV4TXpBeE1qQTRNamxhR0E4eU1USTJNVEV3TmpFeU1EZ3lPVm93RVRFUE1BMEdBMVVFQXd3R2MyVnlkbVZ5Ck1Ga3dFd1lIS29aSXpqMENBUVlJS29aSXpqMERBUWNEUWdBRTNrcWRpdUEwZVllQTdJc1dJTlh0UjB0cEd0UkkKRHZic2E2YVRUL213NXRxMmY1NkNIMm1pL2tTVnRxSUNXZnFnK1JhanlvbHQxRUp6OVdwODRuVjNDNk56TUhFdwpHZ1lEVlIwUkJCTXdFWUlQYVc1dVpYSXViRzlqWVd4b2IzTjBNQk1HQTFVZEpRUU1NQW9HQ0NzR0FRVUZCd01CCk1CMEdBMVVkRGdRV0JCUW9lUUoyMTdiV01kL2xZbkJYM0VvQmsrS1hiREFmQmdOVkhTTUVHREFXZ0JUWURxdmEKOUI1M0dWMU9YWmtKMGt3UkVvQnB4ekFLQmdncWhrak9QUVFEQWdOSUFEQkZBaUVBd01IQXNPM3ZjU0VaaHQ1Swo2OUJYYithYXh4Y002c1pQeVlTdUN1cEI0d0lDSUQ1OWsreExQOGxGRmRVbVByWHNSUTlYbE12d0RwSHRDb0FUCjJ1aERPOStlCi0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZzRLN1BUa2pBemZpQTBBclcKejhZUTVOaVF1bUdJaWtaeXN5Qk9TWXZaemtXaFJBTkNBQVRlU3AySzREUjVoNERzaXhZZzFlMUhTMmthMUVnTwo5dXhycHBOUCtiRG0yclovbm9JZmFhTCtSSlcyb2dKWitxRDVGcVBLaVczVVFuUDFhbnppZFhjTAotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
