# RouteConditionResolvedRefs and its reasons, BackendRef, HTTPBackendRef.
name: a missing Service is BackendNotFound; the route is accepted and that share gets 500
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: missing, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ missing}]}
  model: {rules: {r: ["500 backend_invalid 1"]}}
then:
  - given: [{Service: missing, ports: [80], endpoints: ["10.1.0.1:80"]}]
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
      model: {rules: {r: ["missing:80 1"]}, endpoints: {"missing:80": ["10.1.0.1:80"]}}
---
name: a port that is not the Service's is BackendNotFound and 500
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [{port: 80, targetPort: 8080}], endpoints: ["10.1.0.1:8080"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 8080}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ 8080}]}
  model: {rules: {r: ["500 backend_invalid 1"]}}
---
name: a kind that is not known is InvalidKind - an unknown group, a ServiceImport, an XBackend
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: unknown, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: unknownkind.example.com, kind: NonExistent, name: app, port: 80}]}]}
  - {HTTPRoute: import, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: app, port: 80}]}]}
expect:
  HTTPRoute/unknown: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind}]}
  HTTPRoute/import: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind}]}
  model: {rules: {unknown: ["500 backend_invalid 1"], import: ["500 backend_invalid 1"]}}
---
name: a Service of another namespace without grant is RefNotPermitted, with the same message whether or not it exists
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
  model: {rules: {r: ["500 backend_invalid 1"]}, endpoints: {}}
then:
  - given: [{Service: other/app, ports: [80], endpoints: ["10.1.0.1:80"]}]
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      model: {rules: {r: ["500 backend_invalid 1"]}, endpoints: {}}
  - given: [{ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service, name: app}]}]
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
      model: {rules: {r: ["app:80 1"]}}
  - remove: [ReferenceGrant/other/g]
    expect:
      HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted}]}
      model: {rules: {r: ["500 backend_invalid 1"]}, endpoints: {}}
---
name: the grant is checked before the kind, so an unknown kind in another namespace is RefNotPermitted
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: acme.io, kind: Odd, name: app, namespace: other, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted}]}
---
name: grants that miss in any part of from or to permit nothing
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: other/app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {ReferenceGrant: default/wrong-place, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service}]}
  - {ReferenceGrant: other/from-group, from: [{group: not-the-group, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service}]}
  - {ReferenceGrant: other/from-kind, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: Service}]}
  - {ReferenceGrant: other/from-namespace, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: other}], to: [{group: "", kind: Service}]}
  - {ReferenceGrant: other/to-group, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: not-the-group, kind: Service}]}
  - {ReferenceGrant: other/to-kind, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Secret}]}
  - {ReferenceGrant: other/to-name, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service, name: another}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted}]}
---
name: an unusable appProtocol is UnsupportedProtocol; http, ws, h2c and none are supported
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - Service: app
    ports:
      - {name: plain, port: 80}
      - {name: http, port: 81, appProtocol: http}
      - {name: ws, port: 82, appProtocol: kubernetes.io/ws}
      - {name: custom, port: 83, appProtocol: mycompany.com/my-custom-protocol}
      - {name: wss, port: 84, appProtocol: kubernetes.io/wss}
      - {name: https, port: 85, appProtocol: https}
      - {name: h2c, port: 86, appProtocol: kubernetes.io/h2c}
  - {HTTPRoute: plain, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: http, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 81}]}]}
  - {HTTPRoute: ws, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 82}]}]}
  - {HTTPRoute: custom, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 83}]}]}
  - {HTTPRoute: wss, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 84}]}]}
  - {HTTPRoute: https, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 85}]}]}
  - {HTTPRoute: h2c, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 86}]}]}
expect:
  HTTPRoute/plain: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/http: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/ws: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/custom: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol}]}
  HTTPRoute/wss: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol}]}
  HTTPRoute/https: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol}]}
  HTTPRoute/h2c: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model:
    rules:
      plain: ["app:80 1"]
      http: ["app:81 1"]
      ws: ["app:82 1"]
      h2c: ["app:86 http2 1"]
      custom: ["500 backend_invalid 1"]
      wss: ["500 backend_invalid 1"]
      https: ["500 backend_invalid 1"]
---
name: a UDP port is UnsupportedProtocol; where TCP and UDP share the number, TCP is meant
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: dns, ports: [{name: udp, port: 53, protocol: UDP}]}
  - {Service: both, ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53, protocol: TCP}]}
  - {HTTPRoute: udp, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: dns, port: 53}]}]}
  - {HTTPRoute: both, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: both, port: 53}]}]}
expect:
  HTTPRoute/udp: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol}]}
  HTTPRoute/both: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
---
name: an ExternalName Service is UnsupportedValue, because it could expose any host
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: out, type: ExternalName, externalName: internal.test, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: out, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedValue}]}
  model: {rules: {r: ["500 backend_invalid 1"]}}
---
name: across references the reason is the first of BackendNotFound, InvalidKind, RefNotPermitted, UnsupportedProtocol, UnsupportedValue, and the message has all
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: out, type: ExternalName, externalName: x.test, ports: [80]}
  - {Service: odd, ports: [{port: 80, appProtocol: acme.io/odd}]}
  - HTTPRoute: all
    parentRefs: [{name: gw}]
    rules:
      - backendRefs: [{name: out, port: 80}, {name: odd, port: 80}]
      - backendRefs: [{name: far, namespace: other, port: 80}, {kind: Odd, group: acme.io, name: kind, port: 80}]
      - backendRefs: [{name: missing, port: 80}]
  - HTTPRoute: four
    parentRefs: [{name: gw}]
    rules: [{backendRefs: [{name: out, port: 80}, {name: odd, port: 80}, {name: far, namespace: other, port: 80}, {kind: Odd, group: acme.io, name: kind, port: 80}]}]
  - HTTPRoute: three
    parentRefs: [{name: gw}]
    rules: [{backendRefs: [{name: out, port: 80}, {name: odd, port: 80}, {name: far, namespace: other, port: 80}]}]
  - {HTTPRoute: two, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: out, port: 80}, {name: odd, port: 80}]}]}
expect:
  HTTPRoute/all: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ missing ~ kind ~ other/far ~ odd ~ out}]}
  HTTPRoute/four: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind ~ kind ~ other/far ~ odd ~ out}]}
  HTTPRoute/three: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted ~ other/far ~ odd ~ out}]}
  HTTPRoute/two: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol ~ odd ~ out}]}
---
name: the share of an invalid backend gets 500 by weight, and is not given to the good one
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: good, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: good, port: 80, weight: 90}, {name: missing, port: 80, weight: 10}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  model: {rules: {r: ["good:80 90, 500 backend_invalid 10"]}}
---
name: weights default to 1, and a weight of 0 gets nothing
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: a, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: b, ports: [80], endpoints: ["10.1.0.2:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: a, port: 80}, {name: b, port: 80, weight: 0}]}]}
expect:
  model: {rules: {r: ["a:80 1, b:80 0"]}}
---
name: all weights zero give 503, with ResolvedRefs=True
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80, weight: 0}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0416]}
  model: {rules: {r: [503 zero_weight]}}
---
name: no backendRefs and no redirect give 500, with ResolvedRefs=True
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: none, parentRefs: [{name: gw}], rules: [{}]}
  - {HTTPRoute: empty, parentRefs: [{name: gw}], rules: [{backendRefs: []}]}
expect:
  HTTPRoute/none: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0415]}
  model: {rules: {none: [500 no_backends], empty: [500 no_backends]}}
---
name: a Service without ready endpoints resolves, with none to serve (503 at the proxy)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {rules: {r: ["app:80 1"]}, endpoints: {"app:80": []}}
---
name: endpoints come from all slices of the Service, by port name, headless and without selector alike; an empty slice is none
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, clusterIP: None, ports: [{name: web, port: 80}, {name: admin, port: 90}]}
  - {EndpointSlice: app-a, labels: {kubernetes.io/service-name: app}, addressType: IPv4, ports: [{name: web, port: 3000}, {name: admin, port: 3001}], endpoints: [{addresses: [10.1.0.1]}, {addresses: [10.1.0.2]}]}
  - {EndpointSlice: app-b, labels: {kubernetes.io/service-name: app}, addressType: IPv6, ports: [{name: web, port: 3000}], endpoints: null}
  - {EndpointSlice: app-c, labels: {kubernetes.io/service-name: app}, addressType: IPv6, ports: [{name: web, port: 3002}], endpoints: [{addresses: ["fd00::1"]}]}
  - {EndpointSlice: other, labels: {kubernetes.io/service-name: other}, addressType: IPv4, ports: [{name: web, port: 3000}], endpoints: [{addresses: [10.9.0.1]}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  model: {endpoints: {"app:80": ["10.1.0.1:3000", "10.1.0.2:3000", "[fd00::1]:3002"]}}
---
name: endpoints that are not ready get no traffic; serving, terminating ones are kept as a fallback
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - EndpointSlice: app-a
    labels: {kubernetes.io/service-name: app}
    addressType: IPv4
    ports: [{name: "", port: 8080}]
    endpoints:
      - {addresses: [10.1.0.1]}
      - {addresses: [10.1.0.2], conditions: {ready: false}}
      - {addresses: [10.1.0.3], conditions: {ready: false, serving: true, terminating: true}}
      - {addresses: [10.1.0.4], conditions: {ready: false, serving: false, terminating: true}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  model: {endpoints: {"app:80": ["10.1.0.1:8080", "10.1.0.3:8080 draining"]}}
---
# EndpointConditions field documentation: nil ready and serving are true, nil terminating is false.
name: unset endpoint conditions - ready and serving are true, terminating is false
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - EndpointSlice: app-a
    labels: {kubernetes.io/service-name: app}
    addressType: IPv4
    ports: [{name: "", port: 8080}]
    endpoints:
      - {addresses: [10.1.0.1], conditions: {}}
      - {addresses: [10.1.0.2], conditions: {serving: false}}
      - {addresses: [10.1.0.3], conditions: {terminating: true}}
      - {addresses: [10.1.0.4], conditions: {ready: false, terminating: true}}
      - {addresses: [10.1.0.5], conditions: {ready: false, serving: true}}
      - {addresses: [10.1.0.6], conditions: {ready: true, serving: true, terminating: true}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  model: {endpoints: {"app:80": ["10.1.0.1:8080", "10.1.0.2:8080", "10.1.0.3:8080", "10.1.0.4:8080 draining", "10.1.0.6:8080"]}}
---
# EndpointPort.appProtocol field documentation: a hint. The Service's port determines the protocol.
name: an appProtocol set only on an EndpointSlice has no effect, and is reported
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [{name: web, port: 80, appProtocol: http}, {name: grpc, port: 81, appProtocol: kubernetes.io/h2c}, {name: plain, port: 82}]}
  - EndpointSlice: app-a
    labels: {kubernetes.io/service-name: app}
    addressType: IPv4
    ports: [{name: web, port: 8080, appProtocol: kubernetes.io/h2c}, {name: grpc, port: 8081, appProtocol: kubernetes.io/h2c}, {name: plain, port: 8082, appProtocol: https}, {name: other, port: 8083, appProtocol: https}]
    endpoints: [{addresses: [10.1.0.1]}]
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  EndpointSlice/app-a: {findings: [PC0517]}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  model: {endpoints: {"app:80": ["10.1.0.1:8080"]}}
then:
  - given: [{Service: app, ports: [{name: web, port: 80, appProtocol: kubernetes.io/h2c}, {name: plain, port: 82, appProtocol: https}]}]
    expect:
      EndpointSlice/app-a: {findings: []}
---
# KEP-2433, KEP-3015.
name: hints of EndpointSlices say for which zones and nodes an endpoint is
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - EndpointSlice: app-a
    labels: {kubernetes.io/service-name: app}
    addressType: IPv4
    ports: [{name: "", port: 8080}]
    endpoints:
      - {addresses: [10.1.0.1], zone: a, nodeName: one, hints: {forZones: [{name: a}, {name: b}]}}
      - {addresses: [10.1.0.2], zone: b, nodeName: two, hints: {forZones: [{name: b}], forNodes: [{name: two}]}}
      - {addresses: [10.1.0.3], zone: b, nodeName: two}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  model: {endpoints: {"app:80": ["10.1.0.1:8080 for zone a for zone b", "10.1.0.2:8080 for zone b for node two", "10.1.0.3:8080"]}}
---
# Service.spec.trafficDistribution field documentation, KEP-4444: the EndpointSlice controller writes hints for it.
# Where there are none, they default to what it would have written.
name: trafficDistribution implies each endpoint's own zone or node, unless hints differ
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], trafficDistribution: PreferClose}
  - EndpointSlice: app-a
    labels: {kubernetes.io/service-name: app}
    addressType: IPv4
    ports: [{name: "", port: 8080}]
    endpoints:
      - {addresses: [10.1.0.1], zone: a, nodeName: one}
      - {addresses: [10.1.0.2], zone: b, nodeName: two, hints: {forZones: [{name: a}]}}
      - {addresses: [10.1.0.3]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  model: {endpoints: {"app:80": ["10.1.0.1:8080 for zone a", "10.1.0.2:8080 for zone a", "10.1.0.3:8080"]}}
then:
  - given: [{Service: app, ports: [80], trafficDistribution: PreferSameZone}]
    expect:
      model: {endpoints: {"app:80": ["10.1.0.1:8080 for zone a", "10.1.0.2:8080 for zone a", "10.1.0.3:8080"]}}
  - given: [{Service: app, ports: [80], trafficDistribution: PreferSameNode}]
    expect:
      model: {endpoints: {"app:80": ["10.1.0.1:8080 for zone a for node one", "10.1.0.2:8080 for zone a", "10.1.0.3:8080"]}}
  - given: [{Service: app, ports: [80], trafficDistribution: example.com/other}]
    expect:
      model: {endpoints: {"app:80": ["10.1.0.1:8080", "10.1.0.2:8080 for zone a", "10.1.0.3:8080"]}}
  - given: [{Service: app, ports: [80]}]
    expect:
      model: {endpoints: {"app:80": ["10.1.0.1:8080", "10.1.0.2:8080 for zone a", "10.1.0.3:8080"]}}
---
name: a Backend of gateway.envoyproxy.io leads to its own endpoints, without port in the reference
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: out, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}, {ip: {address: 10.2.0.2, port: 3001}}]}
  - {Backend: named, endpoints: [{fqdn: {hostname: api.test, port: 8080}}]}
  - {HTTPRoute: named, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: named}]}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: out}]}]}
  - {HTTPRoute: missing, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: nope}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/missing: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  model: {rules: {r: [out 1], named: [named 1], missing: ["500 backend_invalid 1"]}, endpoints: {out: ["10.2.0.1:3000", "10.2.0.2:3001"], named: ["api.test:8080"]}}
---
name: a Backend's loopback endpoints and missing ports are reported, and nothing else
given:
  - Backend: local
    endpoints: [{ip: {address: 127.0.0.1, port: 3000}}, {ip: {address: 10.2.0.1, port: 3000}}, {ip: {address: 127.0.0.2, port: 1}}]
  - {Backend: portless, endpoints: [{ip: {address: 10.2.0.1, port: 0}}]}
  - {Backend: named, endpoints: [{fqdn: {hostname: api.test, port: 0}}]}
  - {Backend: spare, fallback: true, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}]}
  - {Backend: plain, fallback: false, endpoints: [{unix: {path: /run/app.sock}}]}
expect:
  Backend/local: {status: none, findings: [PC0507]}
  Backend/portless: {status: none, findings: [PC0508]}
  Backend/named: {status: none, findings: [PC0508]}
  Backend/spare: {status: none, findings: []}
  Backend/plain: {status: none, findings: []}
---
name: a Backend may use WebSocket or h2c; other protocols are UnsupportedProtocol
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: socket, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}], appProtocols: [gateway.envoyproxy.io/ws]}
  - {Backend: clear, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}], appProtocols: [gateway.envoyproxy.io/h2c]}
  - {Backend: second, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}], appProtocols: [gateway.envoyproxy.io/wss]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: socket}]}]}
  - {HTTPRoute: h2, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: clear}]}]}
  - {HTTPRoute: two, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: second}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/h2: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/two: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol ~ gateway.envoyproxy.io/wss ~ without TLS}]}
  model: {rules: {r: [socket 1], h2: [clear http2 1], two: ["500 backend_invalid 1"]}}
---
name: a policy applies only to the kind and name that it targets - not to another Service, nor to a Backend of the same name
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: other, ports: [{name: tls, port: 443}, {name: plain, port: 80}], endpoints: ["10.1.0.2:80"]}
  - {Backend: app, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}]}
  - BackendTLSPolicy: p
    targetRefs: [{group: "", kind: Service, name: app}, {group: "", kind: Service, name: other, sectionName: tls}]
    validation: {wellKnownCACertificates: System, hostname: app.test}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{backendRefs: [{name: app, port: 80}, {name: other, port: 80}, {group: gateway.envoyproxy.io, kind: Backend, name: app}]}]
expect:
  model: {rules: {r: ["app:80 1, other:80 1, app 1"]}, tls: {"app:80": [app.test, from System]}}
---
name: a policy with a sectionName applies only to that port, and one in another namespace does not apply
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [{name: tls, port: 443}, {name: plain, port: 80}], endpoints: ["10.1.0.1:80"]}
  - {BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: app, sectionName: tls}], validation: {wellKnownCACertificates: System, hostname: app.test}}
  - {BackendTLSPolicy: other/p, targetRefs: [{group: "", kind: Service, name: app}], validation: {wellKnownCACertificates: System, hostname: app.test}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 443, weight: 1}, {name: app, port: 80, weight: 3}]}]}
expect:
  BackendTLSPolicy/other/p: {ancestors: []}
  model: {rules: {r: ["app:443 1, app:80 3"]}, tls: {"app:443": [app.test, from System]}}
---
name: a reference to a backend with unusable TLS still counts as resolved in ResolvedRefs
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: app}], validation: {wellKnownCACertificates: System, hostname: app.test}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
---
name: one usable entry in a Backend's appProtocols is enough
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: chat, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}], appProtocols: [gateway.envoyproxy.io/ws, gateway.envoyproxy.io/wss]}
  - {Backend: both, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}], appProtocols: [gateway.envoyproxy.io/h2c, gateway.envoyproxy.io/ws]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: chat}]}]}
  - {GRPCRoute: g, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: both}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  GRPCRoute/g: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  Backend/chat: {Accepted: True/Accepted, findings: [PC0521]}
---
name: a reference with the wrong group or a misspelt kind gets a suggestion
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: bare, parentRefs: [{name: gw}], rules: [{backendRefs: [{kind: Backend, name: app}]}]}
  - {HTTPRoute: core, parentRefs: [{name: gw}], rules: [{backendRefs: [{group: core, name: app, port: 80}]}]}
  - {HTTPRoute: lower, parentRefs: [{name: gw}], rules: [{backendRefs: [{kind: service, name: app, port: 80}]}]}
expect:
  HTTPRoute/bare: {parents: [{ref: gw, ResolvedRefs: "False/InvalidKind ~ add group: gateway.envoyproxy.io"}]}
  HTTPRoute/core: {parents: [{ref: gw, ResolvedRefs: False/InvalidKind ~ leave the group out}]}
  HTTPRoute/lower: {parents: [{ref: gw, ResolvedRefs: "False/InvalidKind ~ write kind: Service"}]}
---
name: an EndpointSlice port whose name differs from its Service's port is a warning
given:
  - {Service: shop, ports: [{name: http, port: 80}]}
  - {EndpointSlice: unnamed, labels: {kubernetes.io/service-name: shop}, addressType: IPv4, endpoints: [{addresses: [10.1.0.1]}], ports: [{port: 8080}]}
  - {EndpointSlice: more, labels: {kubernetes.io/service-name: shop}, addressType: IPv4, endpoints: [{addresses: [10.1.0.2]}], ports: [{name: http, port: 8080}, {name: metrics, port: 9090}]}
expect:
  EndpointSlice/unnamed: {status: none, findings: [PC0522]}
  EndpointSlice/more: {status: none, findings: []}
