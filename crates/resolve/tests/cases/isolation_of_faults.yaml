# A bad object affects only its own traffic, and its own status reports it.
name: a bad listener, certificate, route and rule leave everything else served
given:
  - {Secret: good, certificate: [good.test]}
  - {Secret: bad, type: kubernetes.io/tls, stringData: {tls.crt: nonsense, tls.key: nonsense}}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: odd, port: 81, protocol: acme.io/odd}
      - {name: good, port: 443, protocol: HTTPS, hostname: good.test, tls: {certificateRefs: [{name: good}]}}
      - {name: bad, port: 443, protocol: HTTPS, hostname: bad.test, tls: {certificateRefs: [{name: bad}]}}
  - {HTTPRoute: good, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: bad, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "("}}], backendRefs: [{name: app, port: 80}]}]}
  - HTTPRoute: half
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {type: RegularExpression, value: "("}}], backendRefs: [{name: app, port: 80}]}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid ~ odd
    Programmed: True/Programmed
    ResolvedRefs: False/ListenersNotResolved ~ bad
    listeners:
      web: {Accepted: True/Accepted, Programmed: True/Programmed, attachedRoutes: 2}
      odd: {Accepted: False/UnsupportedProtocol, attachedRoutes: 0}
      good: {Accepted: True/Accepted, Programmed: True/Programmed, attachedRoutes: 2}
      bad: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef, attachedRoutes: 2}
  HTTPRoute/good: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/bad: {parents: [{ref: gw, Accepted: False/UnsupportedValue, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/half: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs, PartiallyInvalid: True/UnsupportedValue ~ Dropped Rule}]}
  model:
    ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:443": [gw/good, gw/bad]}
    routes: {gw/web: [good, half], gw/good: [good, half], gw/bad: [good, half]}
    rules: {good: ["app:80 1"], half: ["app:80 1"]}
---
name: of a rule with one good and one bad match the good one's requests get 500, never another rule
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}, {path: {type: RegularExpression, value: "("}}], backendRefs: [{name: app, port: 80}]}
      - {backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, PartiallyInvalid: True/UnsupportedValue ~ Dropped Rule}]}
  model: {rules: {r: [500 rule_invalid, "app:80 1"]}, matches: {r: [["PathPrefix /a/"], ["PathPrefix /"]]}}
---
name: an unrelated object changes no status and nothing in the model
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  model: {ports: {"10.0.0.1:80": [gw/web]}, rules: {r: ["app:80 1"]}, endpoints: {"app:80": ["10.1.0.1:80"]}}
then:
  - given:
      - {Service: other/app, ports: [80], endpoints: ["10.9.0.1:80"]}
      - {ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service}]}
      - {Secret: unused, certificate: [x.test]}
      - {HTTPRoute: other/r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
    expect:
      HTTPRoute/other/r: {parents: []}
      Gateway/gw: {listeners: {web: {attachedRoutes: 1}}}
      model: {ports: {"10.0.0.1:80": [gw/web]}, rules: {r: ["app:80 1"]}, endpoints: {"app:80": ["10.1.0.1:80"]}}
---
name: a filter on a backendRef that does not resolve fails that share alone
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - backendRefs:
          - {name: app, port: 80, weight: 1, filters: [{type: ExtensionRef, extensionRef: {group: acme.io, kind: Auth, name: a}}]}
          - {name: app, port: 80, weight: 3}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/InvalidKind}]}
  model: {rules: {r: ["500 filter_unresolved 1, app:80 3"]}}
---
name: header matches whose values cannot occur in a header are kept, since they match nothing
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{matches: [{headers: [{name: x, value: "a b"}]}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
---
name: an invalid rule with an unresolved backend says both
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: "1"}], remove: [a]}}], backendRefs: [{name: missing, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/IncompatibleFilters, ResolvedRefs: False/BackendNotFound}]}
---
name: a route rejected by both its parent and its rules shows the parent's reason
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {HTTPRoute: r, hostnames: [b.test], parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "("}}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname}]}
---
name: PartiallyInvalid is set only for parents that accept the route
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - HTTPRoute: r
    hostnames: [b.test]
    parentRefs: [{name: gw}]
    rules: [{}, {matches: [{path: {type: RegularExpression, value: "("}}]}]
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname, ResolvedRefs: True/ResolvedRefs, PartiallyInvalid: absent}]}
