# GRPCRoutes: GRPCRouteRule, GRPCRouteMatch, GRPCMethodMatch. Apart from matches they resolve like HTTPRoutes.
name: a listener takes HTTPRoutes and GRPCRoutes unless it says which, and counts both
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: only, port: 81, protocol: HTTP, allowedRoutes: {kinds: [{kind: GRPCRoute}]}}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: http, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {GRPCRoute: grpc, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  Gateway/gw:
    listeners:
      web: {attachedRoutes: 2, supportedKinds: [HTTPRoute, GRPCRoute]}
      only: {attachedRoutes: 1, supportedKinds: [GRPCRoute]}
  GRPCRoute/grpc: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  model:
    routes: {gw/web: [grpc, http], gw/only: [grpc]}
    # The route determines the protocol of a backend without appProtocol.
    rules: {http: ["app:80 1"], grpc: ["app:80 http2 1"]}
---
name: a rule without matches takes every call; names that are absent are any
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {GRPCRoute: none, parentRefs: [{name: gw}], rules: [{}]}
  - {GRPCRoute: empty, parentRefs: [{name: gw}], rules: [{matches: [{}]}]}
  - GRPCRoute: some
    parentRefs: [{name: gw}]
    rules:
      - matches:
          - {method: {service: a.b.C}}
          - {method: {method: Get}}
          - {method: {service: a.b.C, method: Get}, headers: [{name: X-One, value: "1"}, {name: x-one, value: "2"}]}
          - {method: {type: RegularExpression, service: "a\\..*", method: "Get|Put"}, headers: [{name: v, type: RegularExpression, value: "a|b"}]}
expect:
  model:
    matches:
      none: [["call /*/*"]]
      empty: [["call /*/*"]]
      some: [["call /a.b.C/*", "call /*/Get", "call /a.b.C/Get header:x-one=1", "call /~a\\..*/~Get|Put header:v~a|b"]]
---
name: hostnames and rule names are those of HTTPRoutes
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: "*.a.test"}]}
  - {GRPCRoute: fits, hostnames: [x.a.test], parentRefs: [{name: gw}], rules: [{name: one}]}
  - {GRPCRoute: not, hostnames: [b.test], parentRefs: [{name: gw}], rules: [{}]}
expect:
  GRPCRoute/not: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname, ResolvedRefs: True/ResolvedRefs}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 1}}}
  model: {hostnames: {fits: [x.a.test]}, routes: {gw/web: [fits]}}
---
name: filters are those that GRPCRoutes have, of rules and of backends; what only HTTPRoutes have is UnsupportedValue
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - GRPCRoute: r
    parentRefs: [{name: gw}]
    rules:
      - filters:
          - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Set, value: s}], add: [{name: x-add, value: a}], remove: [x-gone]}}
          - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-answer, value: s}]}}
        backendRefs:
          - {name: app, port: 80, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-own, value: o}]}}]}
  - GRPCRoute: extension
    parentRefs: [{name: gw}]
    rules: [{filters: [{type: ExtensionRef, extensionRef: {group: x.test, kind: F, name: f}}], backendRefs: [{name: app, port: 80}]}]
expect:
  GRPCRoute/extension: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind}]}
  model:
    rules: {r: ["app:80 http2 1"], extension: [500 filter_unresolved]}
    filters: {r: [["request headers set x-set=s, add x-add=a, remove x-gone", "response headers set x-answer=s"]], extension: [[]]}
---
name: an invalid rule is dropped alone, and its calls fail
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - GRPCRoute: some
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{method: {service: a.B}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{method: {type: RegularExpression, service: "(", method: Get}}, {method: {method: Put}}], backendRefs: [{name: app, port: 80}]}
  - GRPCRoute: all
    parentRefs: [{name: gw}]
    rules: [{matches: [{headers: [{name: x, type: RegularExpression, value: "("}]}], backendRefs: [{name: app, port: 80}]}]
expect:
  GRPCRoute/some: {parents: [{ref: gw, Accepted: True/Accepted, PartiallyInvalid: True/UnsupportedValue ~ Dropped Rule 1}]}
  GRPCRoute/all: {parents: [{ref: gw, Accepted: False/UnsupportedValue}]}
  model: {rules: {some: ["app:80 http2 1", 500 rule_invalid]}}
---
name: backends resolve as for HTTPRoutes, but must support HTTP/2
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - Service: app
    ports:
      - {name: plain, port: 80}
      - {name: h2c, port: 81, appProtocol: kubernetes.io/h2c}
      - {name: grpc, port: 82, appProtocol: grpc}
      - {name: ws, port: 83, appProtocol: kubernetes.io/ws}
  - {Backend: out, endpoints: [{ip: {address: 10.2.0.1, port: 3000}}]}
  - GRPCRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {backendRefs: [{name: app, port: 80}, {name: app, port: 81, weight: 3}, {name: app, port: 82}]}
      - {backendRefs: [{name: app, port: 83}]}
      - {backendRefs: [{name: missing, port: 80}]}
      - {backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: out}]}
      - {}
      - {backendRefs: [{name: app, port: 80, weight: 0}]}
expect:
  GRPCRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ missing ~ kubernetes.io/ws}]}
  model:
    rules:
      r:
        - app:80 http2 1, app:81 http2 3, app:82 http2 1
        - 500 backend_invalid 1
        - 500 backend_invalid 1
        - out http2 1
        - 500 no_backends
        - 503 zero_weight
---
name: a reference from another namespace needs a grant for GRPCRoutes
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: other/app, ports: [80]}
  - {ReferenceGrant: other/http, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service}]}
  - {GRPCRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
expect:
  GRPCRoute/r: {parents: [{ref: gw, ResolvedRefs: False/RefNotPermitted}]}
  model: {rules: {r: ["500 backend_invalid 1"]}}
then:
  - given:
      - {ReferenceGrant: other/grpc, from: [{group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: default}], to: [{group: "", kind: Service}]}
    expect:
      GRPCRoute/r: {parents: [{ref: gw, ResolvedRefs: True/ResolvedRefs}]}
      model: {rules: {r: ["app:80 http2 1"]}}
