# The status, endpoint details, fallback and dynamic resolution of Backends.
name: a Backend has a status while a Gateway uses it
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: good, endpoints: [{ip: {address: 10.2.0.1, port: 80}}]}
  - {Backend: bad, endpoints: [{ip: {address: 10.2.0.1, port: 80}}], tls: {sni: a.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: missing}]}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: good}, {group: gateway.envoyproxy.io, kind: Backend, name: bad}]}]}
expect:
  Backend/good: {Accepted: True/Accepted}
  Backend/bad: {Accepted: False/Invalid ~ no CA certificate}
then:
  - remove: [HTTPRoute/r]
    expect: {Backend/good: {status: none}}
---
name: endpoints have the zones of their Backend or EndpointSlice, and a Backend's hostnames
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: ext, endpoints: [{ip: {address: 10.2.0.1, port: 80}, zone: a, hostname: one.test}, {ip: {address: 10.2.0.2, port: 80}}]}
  - {Service: app, ports: [80]}
  - {EndpointSlice: app-1, labels: {kubernetes.io/service-name: app}, addressType: IPv4, ports: [{port: 80}], endpoints: [{addresses: [10.1.0.1], zone: b}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: ext}, {name: app, port: 80}]}]}
expect:
  model: {endpoint details: {ext: ["10.2.0.1:80 in a named one.test", "10.2.0.2:80"], "app:80": ["10.1.0.1:80 in b"]}}
---
name: a Backend is a fallback only beside another backend, and not for UDP
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 90, protocol: TCP}, {name: udp, port: 90, protocol: UDP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Backend: main, endpoints: [{ip: {address: 10.2.0.2, port: 80}}]}
  - {Backend: spare, fallback: true, endpoints: [{ip: {address: 10.2.0.1, port: 80}}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - backendRefs: [{name: app, port: 80}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]
      - backendRefs: [{name: app, port: 80, weight: 0}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]}]}
  - {UDPRoute: u, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: main}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]}]}
expect:
  HTTPRoute/r: {findings: []}
  TCPRoute/t: {findings: []}
  UDPRoute/u: {findings: [PC0509]}
  model: {rules: {r: ["app:80 1, spare fallback 1", "app:80 0, spare 1"]}}
---
name: on Envoy a fallback has no sessions and no filters of its own
engine: [envoy]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Backend: spare, fallback: true, endpoints: [{ip: {address: 10.2.0.1, port: 80}}]}
  - {HTTPRoute: plain, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]}]}
  - {HTTPRoute: sticky, parentRefs: [{name: gw}], rules: [{sessionPersistence: {cookie: {}}, backendRefs: [{name: app, port: 80}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]}]}
  - HTTPRoute: filtered
    parentRefs: [{name: gw}]
    rules: [{backendRefs: [{name: app, port: 80, filters: [{type: URLRewrite, urlRewrite: {hostname: a.test}}]}, {group: gateway.envoyproxy.io, kind: Backend, name: spare}]}]
expect:
  HTTPRoute/plain: {findings: []}
  HTTPRoute/sticky: {findings: [PC0477]}
  HTTPRoute/filtered: {findings: [PC0477]}
---
name: a DynamicResolver connects to the requested host, and verifies its certificate for that name
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: any, type: DynamicResolver, tls: {wellKnownCACertificates: System}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: any}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  Backend/any: {Accepted: True/Accepted, findings: [PC0476]}
  model: {rules: {r: [any 1]}, backend settings: {any: [dynamic resolver]}, tls: {any: [the requested host, from System]}}
---
name: a DynamicResolver serves a TLSRoute as its only backend, where TLS is passed through
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: through, port: 443, protocol: TLS, tls: {mode: Passthrough}}
      - {name: end, port: 8443, protocol: TLS, tls: {certificateRefs: [{name: cert}]}}
  - {Service: app, ports: [443], endpoints: ["10.1.0.1:443"]}
  - {Backend: any, type: DynamicResolver}
  - {TLSRoute: sole, hostnames: [a.test], parentRefs: [{name: gw, sectionName: through}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: any}]}]}
  - TLSRoute: both
    hostnames: [b.test]
    parentRefs: [{name: gw, sectionName: through}, {name: gw, sectionName: end}]
    rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: any}]}]
  - TLSRoute: shared
    hostnames: [c.test]
    parentRefs: [{name: gw, sectionName: through}]
    rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: any}, {name: app, port: 443}]}]
expect:
  TLSRoute/sole: {parents: [{ref: gw/through, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  TLSRoute/both:
    parents: [{ref: gw/through, ResolvedRefs: True/ResolvedRefs}, {ref: gw/end, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedValue}]
    findings: [PC0475]
  TLSRoute/shared: {parents: [{ref: gw/through, ResolvedRefs: False/UnsupportedValue}], findings: [PC0475]}
  Backend/any: {Accepted: True/Accepted, findings: [PC0476]}
  model:
    shares:
      gw/through: {sole: any 1, both: any 1, shared: "500 backend_invalid 1, app:443 1"}
      gw/end: {both: 500 backend_invalid 1}
    backend settings: {any: [dynamic resolver]}
---
name: a DynamicResolver cannot share a rule, authorize, be a mirror or take TCP connections
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 90, protocol: TCP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Backend: any, type: DynamicResolver}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: any}, {name: app, port: 80}]
      - {filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {group: gateway.envoyproxy.io, kind: Backend, name: any}}}], backendRefs: [{name: app, port: 80}]}
      - {filters: [{type: RequestMirror, requestMirror: {backendRef: {group: gateway.envoyproxy.io, kind: Backend, name: any}}}], backendRefs: [{name: app, port: 80}]}
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: any}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, ResolvedRefs: False/UnsupportedValue}], findings: [PC0475]}
  TCPRoute/t: {findings: [PC0475]}
  model: {rules: {r: ["500 backend_invalid 1, app:80 1", 500 backend_invalid, "app:80 1"]}, filters: {r: [[], [], []]}, backend settings: {}}
---
name: a Backend of type KubernetesService without TLS of its own has that of its Service's BackendTLSPolicy
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:8080"]}
  - {ConfigMap: ca, authority: [ca.test]}
  - BackendTLSPolicy: p
    targetRefs: [{group: "", kind: Service, name: app}]
    validation: {hostname: app.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
  - {Backend: b, type: KubernetesService, kubernetesService: {name: app, port: 80}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: b}]}]}
expect:
  model: {tls: {b: [app.test, from ca]}}
then:
  - remove: [ConfigMap/ca]
    expect: {model: {rules: {r: ["500 backend_guarded 1"]}}}
---
name: a Backend of type KubernetesService has the endpoints and the protocol of a Service in its own namespace
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [{port: 80, appProtocol: kubernetes.io/h2c}], endpoints: ["10.1.0.1:8080"]}
  - {Service: other/absent, ports: [80], endpoints: ["10.1.0.9:8080"]}
  - {Backend: plain, type: KubernetesService, kubernetesService: &app {name: app, port: 80}}
  - {Backend: ws, type: KubernetesService, kubernetesService: *app, appProtocols: [gateway.envoyproxy.io/ws]}
  - {Backend: no-port, type: KubernetesService, kubernetesService: {name: app, port: 81}}
  - {Backend: no-service, type: KubernetesService, kubernetesService: {name: absent, port: 80}}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: plain}]
      - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: ws}]
      - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: no-port}]
      - backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: no-service}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ no TCP port 81 ~ default/absent does not exist}]}
  Backend/plain: {Accepted: True/Accepted}
  Backend/no-port: {Accepted: False/Invalid ~ no TCP port 81}
  model:
    rules: {r: [plain http2 1, ws 1, 500 backend_invalid 1, 500 backend_invalid 1]}
    endpoints: {plain: ["10.1.0.1:8080"], ws: ["10.1.0.1:8080"]}
then:
  - given: [{Service: app, ports: [80], endpoints: ["10.1.0.2:8080"]}]
    expect: {model: {endpoints: {plain: ["10.1.0.2:8080"], ws: ["10.1.0.2:8080"]}}}
