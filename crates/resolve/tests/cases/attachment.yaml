# RouteConditionAccepted and its reasons, ParentReference, AllowedRoutes. Listeners are filtered step by step, and the step that
# leaves none gives the reason. One matching listener is enough.
name: no such section is NoMatchingParent
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw, sectionName: nope}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw/nope, Accepted: False/NoMatchingParent, ResolvedRefs: True/ResolvedRefs}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 0}}}
  model: {routes: {gw/web: []}}
---
name: no such port, or a section on another port, is NoMatchingParent (ParentReference.port)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 8080, protocol: HTTP}]}
  - {HTTPRoute: port, parentRefs: [{name: gw, port: 81}]}
  - {HTTPRoute: both, parentRefs: [{name: gw, sectionName: web, port: 8080}]}
  - {HTTPRoute: fine, parentRefs: [{name: gw, port: 8080}]}
expect:
  HTTPRoute/port: {parents: [{ref: "gw:81", Accepted: False/NoMatchingParent}]}
  HTTPRoute/both: {parents: [{ref: "gw/web:8080", Accepted: False/NoMatchingParent}]}
  HTTPRoute/fine: {parents: [{ref: "gw:8080", Accepted: True/Accepted}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 0}, alt: {attachedRoutes: 1}}}
---
name: a listener that takes another kind only is NotAllowedByListeners
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: GRPCRoute}]}}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
---
name: an HTTPRoute on a TLS or TCP listener is NotAllowedByListeners, and ResolvedRefs is written all the same
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}}, {name: tcp, port: 53, protocol: TCP}]}
  - {HTTPRoute: tls, parentRefs: [{name: gw, sectionName: tls}]}
  - {HTTPRoute: tcp, parentRefs: [{name: gw, sectionName: tcp}]}
expect:
  HTTPRoute/tls: {parents: [{ref: gw/tls, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/tcp: {parents: [{ref: gw/tcp, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
---
name: allowedRoutes takes the Gateway's namespace unless it says otherwise
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: empty, port: 81, protocol: HTTP, allowedRoutes: {namespaces: {}}}, {name: all, port: 82, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {HTTPRoute: other/web, parentRefs: [{name: gw, namespace: default, sectionName: web}]}
  - {HTTPRoute: other/empty, parentRefs: [{name: gw, namespace: default, sectionName: empty}]}
  - {HTTPRoute: other/all, parentRefs: [{name: gw, namespace: default, sectionName: all}]}
expect:
  HTTPRoute/other/web: {parents: [{ref: gw/web, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/other/empty: {parents: [{ref: gw/empty, Accepted: False/NotAllowedByListeners}]}
  HTTPRoute/other/all: {parents: [{ref: gw/all, Accepted: True/Accepted}]}
---
name: a cross-namespace parentRef needs allowedRoutes, never a ReferenceGrant
given:
  - {Gateway: infra/gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ReferenceGrant: infra/g, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: gateway.networking.k8s.io, kind: Gateway}]}
  - {HTTPRoute: r, parentRefs: [{name: gw, namespace: infra}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners}]}
---
name: namespaces by selector, with labels that change
given:
  - {Namespace: other, labels: {team: a}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector, selector: {matchExpressions: [{key: team, operator: In, values: [a, b]}]}}}}]}
  - {HTTPRoute: other/r, parentRefs: [{name: gw, namespace: default}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
expect:
  HTTPRoute/other/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners}]}
then:
  - given: [{Namespace: other, labels: {team: c}}]
    expect:
      HTTPRoute/other/r: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners}]}
      model: {routes: {gw/web: []}}
---
name: "from: Selector without selector takes no route, and a finding says so"
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector}}}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
expect:
  Gateway/gw: {findings: [PC0335]}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners}]}
---
name: an invalid selector allows no route and is reported; a valid one is not reported
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector, selector: {matchExpressions: [{key: team, operator: NotIn}]}}}}
  - Gateway: fine
    listeners:
      - {name: web, port: 81, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector, selector: {matchExpressions: [{key: team, operator: NotIn, values: [x]}]}}}}
  - {HTTPRoute: r, parentRefs: [{name: gw}, {name: fine}]}
expect:
  Gateway/gw: {findings: [PC0335]}
  Gateway/fine: {findings: []}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners}, {ref: fine, Accepted: True/Accepted}]}
---
name: the reason comes from the first step that leaves no listener - section, then kind and namespace, then hostname
given:
  - Gateway: gw
    listeners:
      - {name: a, port: 80, protocol: HTTP, hostname: a.test}
      - {name: b, port: 81, protocol: HTTP, hostname: b.test, allowedRoutes: {namespaces: {from: All}}}
  - {HTTPRoute: other/section, hostnames: [x.test], parentRefs: [{name: gw, namespace: default, sectionName: c}]}
  - {HTTPRoute: other/namespace, hostnames: [x.test], parentRefs: [{name: gw, namespace: default, sectionName: a}]}
  - {HTTPRoute: other/hostname, hostnames: [a.test], parentRefs: [{name: gw, namespace: default}]}
  - {HTTPRoute: other/fine, hostnames: [b.test], parentRefs: [{name: gw, namespace: default}]}
expect:
  HTTPRoute/other/section: {parents: [{ref: gw/c, Accepted: False/NoMatchingParent}]}
  HTTPRoute/other/namespace: {parents: [{ref: gw/a, Accepted: False/NotAllowedByListeners}]}
  HTTPRoute/other/hostname: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname}]}
  HTTPRoute/other/fine: {parents: [{ref: gw, Accepted: True/Accepted}]}
---
name: ResolvedRefs is written even if the route is not accepted
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {HTTPRoute: r, hostnames: [b.test], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: missing, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname, ResolvedRefs: False/BackendNotFound}]}
---
name: a parent that is absent or of another kind gets no entry, and a finding says so
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: nowhere}, {group: "", kind: Service, name: app}, {name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}], findings: [PC0404]}
---
name: of parents of three controllers only ours gets an entry
engine: [cluster]
given:
  - {GatewayClass: one, controllerName: one.io/c}
  - {GatewayClass: two, controllerName: two.io/c}
  - {Gateway: one, gatewayClassName: one, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: two, gatewayClassName: two, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: ours, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: one}, {name: two}, {name: ours}]}
expect:
  HTTPRoute/r: {parents: [{ref: ours, Accepted: True/Accepted}]}
  Gateway/one: {status: none}
---
name: entries are keyed by the whole parentRef
given:
  - {Gateway: gw, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP, hostname: b.test}]}
  - {HTTPRoute: r, hostnames: [c.test], parentRefs: [{name: gw, sectionName: a}, {name: gw, sectionName: b}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw/a, Accepted: True/Accepted}, {ref: gw/b, Accepted: False/NoMatchingListenerHostname}]}
  Gateway/gw: {listeners: {a: {attachedRoutes: 1}, b: {attachedRoutes: 0}}}
---
name: two parentRefs to one listener attach once
given:
  - {Gateway: gw, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw, sectionName: a}, {name: gw, namespace: default, sectionName: a, port: 80}]}
expect:
  Gateway/gw: {listeners: {a: {attachedRoutes: 1}, b: {attachedRoutes: 0}}}
  model: {routes: {gw/a: [r], gw/b: []}}
---
name: an entry goes when its parentRef goes, points elsewhere, or its Gateway is deleted
given:
  - {Gateway: one, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: two, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: one}, {name: two}]}
expect:
  HTTPRoute/r: {parents: [{ref: one, Accepted: True/Accepted}, {ref: two, Accepted: True/Accepted}]}
then:
  - given: [{HTTPRoute: r, parentRefs: [{name: two}]}]
    expect:
      HTTPRoute/r: {parents: [{ref: two, Accepted: True/Accepted}]}
      Gateway/one: {listeners: {web: {attachedRoutes: 0}}}
  - remove: [Gateway/two]
    expect: {HTTPRoute/r: {parents: []}}
  - given: [{HTTPRoute: r, parentRefs: []}]
    expect: {HTTPRoute/r: {parents: []}}
---
name: attachedRoutes counts neither rejected routes nor those of other parents
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {Gateway: other, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {HTTPRoute: fine, hostnames: [a.test], parentRefs: [{name: gw}]}
  - {HTTPRoute: refused, hostnames: [b.test], parentRefs: [{name: gw}]}
  - {HTTPRoute: invalid, hostnames: [a.test], parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "("}}]}]}
  - {HTTPRoute: elsewhere, parentRefs: [{name: other}]}
expect:
  HTTPRoute/invalid: {parents: [{ref: gw, Accepted: False/UnsupportedValue}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 1}}}
  model: {routes: {gw/web: [fine], other/web: [elsewhere]}}
---
name: attachedRoutes counts though the listener's certificate and the route's backend are unresolved
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: missing, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  Gateway/gw: {listeners: {tls: {attachedRoutes: 1, ResolvedRefs: False/InvalidCertificateRef, Programmed: False/Invalid}}}
---
name: routes attach to a listener that is rejected for an invalid value, and are counted
given:
  - {Secret: cert, certificate: [a.test]}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/none: x}}}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue, attachedRoutes: 1}}}
