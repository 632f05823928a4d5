apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: streams}
spec:
  gatewayClassName: portcullis
  listeners:
    - {name: tcp, protocol: TCP, port: $tcp_port}
    - name: tls
      protocol: TLS
      port: $tls_port
      tls:
        mode: Terminate
        certificateRefs: [{name: certificate}]
        options: {portcullis.dev/alpn-protocols: $alpn}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: app}
spec:
  parentRefs: [{name: streams, sectionName: tcp}]
  rules: [{backendRefs: [{name: app, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: app}
spec:
  parentRefs: [{name: streams, sectionName: tls}]
  hostnames: [localhost]
  rules: [{backendRefs: [{name: app, port: 80}]}]
