# A Gateway whose class has an EnvoyProxy, and an auth service that denies every request.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: any}
spec:
  controllerName: portcullis.dev/gateway-controller
  parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: p}
spec: SETTINGS
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: any
  listeners: [{name: web, port: LISTENER_PORT, protocol: HTTP}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: web}]
  rules:
  - matches: [{path: {value: /x}}]
    backendRefs: [{name: app, port: 80}]
  - matches: [{path: {value: /shop.Refused}}]
    filters:
    - type: ExternalAuth
      externalAuth: {protocol: HTTP, backendRef: {group: gateway.envoyproxy.io, kind: Backend, name: nobody}, http: {allowedResponseHeaders: [x-a]}}
    backendRefs: [{name: app, port: 80}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: nobody}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: 1}}]}
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {ports: [{port: 80}]}
