# A Gateway that logs failed requests, connections and upstream attempts.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: any}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: chosen}
spec:
  telemetry:
    accessLog:
      settings:
      - format: {type: Text, text: "%REQ(:PATH)% %RESPONSE_CODE%"}
        matches: ["response.code >= 500", "response.code == 404"]
        sinks: [{type: File, file: {path: FOLDER/failures}}]
      - format: {type: Text, text: "connection from %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"}
        type: Listener
        sinks: [{type: File, file: {path: FOLDER/connections}}]
      - format: {type: Text, text: "%REQ(:PATH)% at %UPSTREAM_CLUSTER%"}
        type: Upstream
        sinks: [{type: File, file: {path: FOLDER/attempts}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: any
  infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: chosen}}
  listeners: [{name: web, port: LISTENED_AT, protocol: HTTP}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: web}]
  rules:
  - matches: [{path: {value: /x}}]
    backendRefs: [{name: app, port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {ports: [{port: 80}]}
