# Wasm modules of an EnvoyExtensionPolicy. testing/e2e has the cases that need a download.
name: in a cluster, only a Wasm module from the Gateway's namespace may read the proxy's environment
engine: [envoy, cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {Namespace: other}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
  - {HTTPRoute: other/r, parentRefs: [{name: gw, namespace: default}]}
  - EnvoyExtensionPolicy: own
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    wasm: [{code: {type: HTTP, http: {url: "http://a.test/m.wasm"}}, env: {hostKeys: [TOKEN]}}]
  - EnvoyExtensionPolicy: other/tenant
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    wasm: [{code: {type: HTTP, http: {url: "http://a.test/m.wasm"}}, env: {hostKeys: [TOKEN]}}]
expect:
  EnvoyExtensionPolicy/own: {findings: [PC0494]}
  EnvoyExtensionPolicy/other/tenant:
    ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.wasm ~ env.hostKeys ~ only a policy in the namespace}]
---
name: a Wasm module is pending until its download is reported, unless its source is invalid
engine: [envoy, serving, blocked-addresses]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: valid, parentRefs: [{name: gw}]}
  - {HTTPRoute: invalid, parentRefs: [{name: gw}]}
  - EnvoyExtensionPolicy: valid
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: valid}]
    wasm: [{code: {type: HTTP, http: {url: "https://a.test/m.wasm?token=hunter2"}}}]
  - EnvoyExtensionPolicy: invalid
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: invalid}]
    wasm:
      - code: {type: HTTP, http: {url: "http://127.0.0.1/m.wasm"}}
      - code: {type: HTTP, http: {url: "a.test/m.wasm"}}
      - code: {type: HTTP, http: {url: "http://a.test/m.wasm", sha256: abc}}
      - code: {type: Image, image: {url: "127.0.0.2:5000/m"}}
      - code: {type: Image, image: {url: "a.test/../m"}}
      - code: {type: Image, image: {url: a.test/m, pullSecretRef: {name: absent}}}
expect:
  EnvoyExtensionPolicy/valid:
    ancestors: [{ref: gw, Accepted: "False/Pending = spec.wasm[0].code: https://a.test/m.wasm is being downloaded"}]
  EnvoyExtensionPolicy/invalid:
    ancestors:
      - ref: gw
        Accepted: >-
          False/Invalid ~ 127.0.0.1 is blocked ~ must be an http or https URL ~ must be 64 hexadecimal digits
          ~ 127.0.0.2 is blocked ~ must be an image reference ~ Secret/default/absent does not exist
---
name: a policy with backends for its extensions fails closed
engine: [envoy]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - EnvoyExtensionPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    backends: [{name: auth, backendRef: {name: app, port: 80}}]
    lua: [{inline: "function envoy_on_request(request) end"}]
expect:
  EnvoyExtensionPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.backends ~ extensions cannot call backends}]}
  model: {rules: {r: [500 filter_unresolved]}}
