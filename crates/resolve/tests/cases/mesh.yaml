# GEP-1294; docs/reference/mesh.md.
name: with the mesh off, a Service parent gets no status and no frontend
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: cart}], rules: [{backendRefs: [{name: cart, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: []}
  model: {fleets: {}}
---
name: a frontend exists at each cluster IP for as long as it has a route
engine: [mesh]
given:
  - {Service: cart, clusterIPs: [10.96.0.1, "fd00::1"], ports: [80, 8080], endpoints: ["10.1.0.1:80"]}
  - {Service: idle, clusterIP: 10.96.0.2, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: cart, port: 80}], rules: [{backendRefs: [{name: idle, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: "cart:80", Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  model: {ports: {}, mesh: {ports: {"10.96.0.1:80": [cart/80], "[fd00::1]:80": [cart/80]}, rules: {r: ["idle:80 1"]}}}
then:
  - remove: [HTTPRoute/r]
    expect: {model: {mesh: {ports: {}}}}
---
name: port and sectionName select TCP ports, must agree, and without them all are taken
engine: [mesh]
given:
  - Service: cart
    clusterIP: 10.96.0.1
    ports: [{name: http, port: 80}, {name: db, port: 5432}, {name: dns, port: 53, protocol: UDP}]
  - {HTTPRoute: all, parentRefs: [{group: "", kind: Service, name: cart}]}
  - {HTTPRoute: named, parentRefs: [{group: "", kind: Service, name: cart, sectionName: http}]}
  - {HTTPRoute: both, parentRefs: [{group: "", kind: Service, name: cart, sectionName: http, port: 5432}]}
  - {HTTPRoute: udp, parentRefs: [{group: "", kind: Service, name: cart, port: 53}]}
  - {HTTPRoute: absent, parentRefs: [{group: "", kind: Service, name: nothing}]}
expect:
  HTTPRoute/all: {parents: [{ref: cart, Accepted: True/Accepted}]}
  HTTPRoute/udp: {parents: [{ref: "cart:53", Accepted: False/NoMatchingParent}]}
  HTTPRoute/absent: {parents: [{ref: nothing, Accepted: False/NoMatchingParent}]}
  model: {mesh: {routes: {cart/80: [all, named], cart/5432: [all]}}}
---
name: a port that is not declared as HTTP and hostnames get warnings, and hostnames select nothing
engine: [mesh]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [{name: http-web, port: 81}, {name: db, port: 5432}], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, hostnames: [a.test], parentRefs: [{group: "", kind: Service, name: cart}], rules: [{backendRefs: [{name: cart, port: 81}]}]}
expect:
  HTTPRoute/r: {findings: [PC1009, PC1008]}
  model: {mesh: {hostnames: {r: ["*"]}}}
---
name: a Service without a cluster IP to intercept and a UDPRoute are refused
engine: [mesh]
given:
  - {Service: headless, clusterIP: None, ports: [80]}
  - {Service: alias, type: ExternalName, externalName: a.test, ports: [80]}
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: headless}, {group: "", kind: Service, name: alias}]}
  - {UDPRoute: u, parentRefs: [{group: "", kind: Service, name: cart}], rules: [{backendRefs: [{name: cart, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: headless, Accepted: False/UnsupportedValue}, {ref: alias, Accepted: False/UnsupportedValue}]}
  UDPRoute/u: {parents: [{ref: cart, Accepted: False/UnsupportedValue}]}
  model: {mesh: {ports: {}}}
---
name: the consumer routes of each namespace have a listener of their own, and need no grant
engine: [mesh]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: producer, parentRefs: [{group: "", kind: Service, name: cart}]}
  - HTTPRoute: web/consumer
    parentRefs: [{group: "", kind: Service, namespace: default, name: cart}]
    rules: [{backendRefs: [{namespace: default, name: cart, port: 80}]}]
expect:
  HTTPRoute/web/consumer: {parents: [{ref: cart, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {mesh: {routes: {cart/80: [producer], cart/80.web: [consumer]}}}
---
name: a Service parent does not waive the grant for a route that also has a Gateway
engine: [mesh]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80]}
  - {Service: other/app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: cart}], rules: &rules [{backendRefs: [{namespace: other, name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: cart, ResolvedRefs: True/ResolvedRefs}]}
then:
  - given: [{HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: cart}, {name: gw}], rules: *rules}]
    expect:
      HTTPRoute/r: {parents: [{ref: cart, ResolvedRefs: False/RefNotPermitted}, {ref: gw, ResolvedRefs: False/RefNotPermitted}]}
---
name: if grants are required, a producer route needs one and a consumer route does not
engine: [mesh-with-grants]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80]}
  - {Service: other/app, ports: [80]}
  - {HTTPRoute: producer, parentRefs: &parents [{group: "", kind: Service, namespace: default, name: cart}], rules: &rules [{backendRefs: [{namespace: other, name: app, port: 80}]}]}
  - {HTTPRoute: web/consumer, parentRefs: *parents, rules: *rules}
expect:
  HTTPRoute/producer: {parents: [{ref: cart, ResolvedRefs: False/RefNotPermitted}]}
  HTTPRoute/web/consumer: {parents: [{ref: cart, ResolvedRefs: True/ResolvedRefs}]}
---
name: on a port, a GRPCRoute precedes an HTTPRoute, then a TLSRoute, then the oldest TCPRoute
engine: [mesh]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {GRPCRoute: g, parentRefs: &parents [{group: "", kind: Service, name: cart}], rules: &rules [{backendRefs: [{name: cart, port: 80}]}]}
  - {HTTPRoute: h, parentRefs: *parents, rules: *rules}
  - {TLSRoute: s, hostnames: [a.test], created: 2026-01-03, parentRefs: *parents, rules: *rules}
  - {TCPRoute: young, created: 2026-01-02, parentRefs: *parents, rules: *rules}
  - {TCPRoute: old, created: 2026-01-01, parentRefs: *parents, rules: *rules}
expect:
  HTTPRoute/h: {parents: [{ref: cart, Accepted: False/Conflicted = a GRPCRoute takes port 80}]}
  model: {mesh: {routes: {cart/80: [g]}}}
then:
  - remove: [GRPCRoute/g]
    expect: {HTTPRoute/h: {parents: [{ref: cart, Accepted: True/Accepted}]}, model: {mesh: {routes: {cart/80: [h]}}}}
  - remove: [HTTPRoute/h]
    expect: {model: {mesh: {routes: {cart/80: [s]}}}}
  - remove: [TLSRoute/s]
    expect: {TCPRoute/young: {parents: [{ref: cart, Accepted: False/Conflicted}]}, model: {mesh: {routes: {cart/80: [old]}}}}
---
name: a route with a Gateway and a Service serves both, and a SecurityPolicy fails only the calls to the Service
engine: [mesh]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}, {group: "", kind: Service, name: cart}], rules: [{backendRefs: [{name: cart, port: 80}]}]}
expect:
  model: {rules: {r: ["cart:80 1"]}, mesh: {rules: {r: ["cart:80 1"]}}}
then:
  - given:
      - {SecurityPolicy: p, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}], authorization: {defaultAction: Deny}}
    expect:
      HTTPRoute/r: {findings: [PC1010]}
      SecurityPolicy/p: {findings: [PC1010]}
      model: {rules: {r: ["cart:80 1"]}, mesh: {rules: {r: ["500 filter_unresolved"]}}}
---
name: only Services are backends of a Service parent
engine: [mesh]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Backend: ext, endpoints: [{ip: {address: 192.0.2.1, port: 80}}]}
  - HTTPRoute: r
    parentRefs: [{group: "", kind: Service, name: cart}]
    rules: [{backendRefs: [{name: cart, port: 80}, {group: gateway.envoyproxy.io, kind: Backend, name: ext, port: 80}]}]
expect:
  HTTPRoute/r: {parents: [{ref: cart, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind}]}
  model: {mesh: {rules: {r: ["cart:80 1, 500 backend_invalid 1"]}}}
---
name: in a cluster, a route whose clients are not enrolled gets a warning
engine: [mesh, cluster]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: producer, parentRefs: &parents [{group: "", kind: Service, namespace: default, name: cart}], rules: &rules [{backendRefs: [{namespace: default, name: cart, port: 80}]}]}
  - {HTTPRoute: web/consumer, parentRefs: *parents, rules: *rules}
expect:
  HTTPRoute/producer: {findings: [PC1007]}
then:
  - given: [{Namespace: other, labels: {portcullis.dev/mesh: enabled}}]
    expect: {HTTPRoute/producer: {findings: []}, HTTPRoute/web/consumer: {findings: [PC1007]}}
