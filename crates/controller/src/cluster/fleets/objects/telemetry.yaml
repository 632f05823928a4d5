# A Gateway whose EnvoyProxy configures every kind of telemetry.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: any}
spec:
  controllerName: portcullis.dev/envoy-gateway-controller
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: p, namespace: default}
spec:
  ipFamily: IPv4
  telemetry:
    accessLog:
      settings:
      - format: {type: Text, text: "%REQ(:PATH)%"}
        matches: ["response.code >= 400"]
        sinks:
        - {type: File, file: {path: /tmp/log}}
        - {type: ALS, als: {type: HTTP, backendRefs: [{name: otel, port: 4317}]}}
        - {type: OpenTelemetry, openTelemetry: {backendRefs: [{name: otel, port: 4317}]}}
      - type: Listener
        sinks: [{type: File, file: {path: /tmp/connections}}]
    tracing: {samplingRate: 10, provider: {backendRefs: [{name: otel, port: 4317}]}}
    requestID: {tracing: Pack}
    metrics:
      enableGRPCStats: true
      enablePerEndpointStats: true
      matches: [{type: Prefix, value: http.}]
      prometheus: {compression: {type: Gzip, minContentLength: 1k}}
      sinks: [{type: OpenTelemetry, openTelemetry: {backendRefs: [{name: otel, port: 4317}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web, namespace: default}
spec:
  gatewayClassName: any
  listeners: [{name: web, port: 8080, protocol: HTTP}]
---
apiVersion: v1
kind: Service
metadata: {name: otel, namespace: default}
spec: {ports: [{port: 4317}]}
