# Two Gateways on one port, each with its own logs, and one without logs.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: any}
spec: {controllerName: gateway.envoyproxy.io/gatewayclass-controller}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: words}
spec:
  telemetry:
    accessLog:
      settings:
      - format:
          type: Text
          text: "%REQ(:METHOD)% %REQ(:PATH)% %PROTOCOL% %RESPONSE_CODE% %RESPONSE_FLAGS% %RESPONSE_CODE_DETAILS% %REQ(X-NONE?X-NAME):5% %RESP(X-TOLD)% %RESP(NONE)% %UPSTREAM_CLUSTER% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% 100%%"
        sinks:
        - {type: File, file: {path: FOLDER/words}}
        - {type: File, file: {path: FOLDER/words-too}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: objects}
spec:
  telemetry:
    accessLog:
      settings:
      - format:
          type: JSON
          json: {code: "%RESPONSE_CODE%", path: "%REQ(:path)%", none: "%RESP(none)%", both: "%PROTOCOL% %RESP(none)%", host: "%REQ(:AUTHORITY)%"}
        sinks: [{type: File, file: {path: FOLDER/objects}}]
      - sinks: [{type: File, file: {path: FOLDER/standard}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: a}
spec:
  gatewayClassName: any
  infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: words}}
  listeners: [{name: web, port: LISTENED_AT, protocol: HTTP, hostname: a.test}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: b}
spec:
  gatewayClassName: any
  infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: objects}}
  listeners: [{name: web, port: LISTENED_AT, protocol: HTTP, hostname: b.test}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: c}
spec:
  gatewayClassName: any
  listeners: [{name: web, port: LISTENED_AT, protocol: HTTP, hostname: c.test}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: a}, {name: b}, {name: c}]
  rules:
  - matches: [{path: {value: /x}}]
    filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-told, value: told}]}}]
    backendRefs: [{name: app, port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {ports: [{port: 80}]}
