# GEP-1713; ListenerSetSpec, Gateway.spec.allowedListeners, Gateway.status.attachedListenerSets.
name: allowedListeners defaults to None - a ListenerSet is then NotAllowed on both conditions
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{kind: ListenerSet, name: set}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, attachedListenerSets: 0}
  ListenerSet/set:
    Accepted: False/NotAllowed
    Programmed: False/NotAllowed
    listeners:
      x: {Accepted: Unknown/Pending, Programmed: False/Invalid, ResolvedRefs: True/ResolvedRefs, attachedRoutes: 1}
  HTTPRoute/r: {parents: [{ref: set, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {ports: {"10.0.0.1:80": [gw/web]}}
---
name: "from: Same admits sets of the Gateway's namespace alone"
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {ListenerSet: other/set, parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 82, protocol: HTTP}]}
expect:
  Gateway/gw: {attachedListenerSets: 1, listenerNames: [web]}
  ListenerSet/set: {Accepted: True/Accepted, Programmed: True/Programmed}
  ListenerSet/other/set: {Accepted: False/NotAllowed, Programmed: False/NotAllowed}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:81": [set/x]}}
---
name: "from: All admits sets of every namespace"
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: other/set, parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 82, protocol: HTTP}]}
expect:
  Gateway/gw: {attachedListenerSets: 1}
  ListenerSet/other/set: {Accepted: True/Accepted, Programmed: True/Programmed}
---
name: "from: Selector admits sets of namespaces with the labels, and follows them"
given:
  - {Namespace: other, labels: {sets: "yes"}}
  - {Gateway: gw, allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {sets: "yes"}}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: other/set, parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 82, protocol: HTTP}]}
expect:
  Gateway/gw: {attachedListenerSets: 1}
  ListenerSet/other/set: {Accepted: True/Accepted}
  ListenerSet/set: {Accepted: False/NotAllowed, Programmed: False/NotAllowed}
then:
  - given: [{Namespace: other}]
    expect:
      Gateway/gw: {attachedListenerSets: 0}
      ListenerSet/other/set: {Accepted: False/NotAllowed, Programmed: False/NotAllowed}
---
name: a namespace that no object describes has its name as label
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {kubernetes.io/metadata.name: other}}}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {ListenerSet: other/set, parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  ListenerSet/other/set: {Accepted: True/Accepted}
---
name: "from: Selector without a selector admits nothing, and a finding says so"
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Selector}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  Gateway/gw: {findings: [PC0335]}
  ListenerSet/set: {Accepted: False/NotAllowed}
---
name: "a selector beside from: Same is ignored"
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same, selector: {matchLabels: {a: b}}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  Gateway/gw: {findings: []}
  ListenerSet/set: {Accepted: True/Accepted}
---
name: the ListenerSet of a Gateway that is not accepted is ParentNotAccepted and serves nothing, but its routes get a status and are counted
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: bad, port: 80, protocol: INVALID}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{kind: ListenerSet, name: set}]}
expect:
  Gateway/gw: {Accepted: False/ListenersNotValid, attachedListenerSets: 0}
  ListenerSet/set:
    Accepted: False/ParentNotAccepted
    Programmed: False/ParentNotAccepted
    listeners: {x: {Accepted: Unknown/Pending, Programmed: False/Invalid, attachedRoutes: 1}}
  HTTPRoute/r: {parents: [{ref: set, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {ports: {}}
---
name: the ListenerSet of a Gateway with invalid parameters or addresses is ParentNotAccepted
given:
  - Gateway: a
    infrastructure: {parametersRef: {group: acme.io, kind: P, name: p}}
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {ListenerSet: a, parentRef: {name: a}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - Gateway: b
    addresses: [{type: acme.io/pool, value: p}]
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 82, protocol: HTTP}]
  - {ListenerSet: b, parentRef: {name: b}, listeners: [{name: x, port: 83, protocol: HTTP}]}
expect:
  ListenerSet/a: {Accepted: False/ParentNotAccepted}
  ListenerSet/b: {Accepted: False/ParentNotAccepted}
  model: {ports: {}}
---
name: the set of a Gateway with an unusable address keeps Accepted, is ParentNotProgrammed and serves
given:
  - Gateway: gw
    addresses: [{value: 10.0.0.1}, {value: 198.51.100.1}]
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
reports: {"198.51.100.1:80": not local, "198.51.100.1:81": not local}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: False/AddressNotUsable, attachedListenerSets: 1}
  ListenerSet/set: {Accepted: True/Accepted, Programmed: False/ParentNotProgrammed, listeners: {x: {Accepted: True/Accepted, Programmed: True/Programmed}}}
---
name: a set is accepted and programmed although the port of its Gateway's only listener is in use
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
reports: {"10.0.0.1:80": in use}
expect:
  Gateway/gw: {Accepted: False/ListenersNotValid, Programmed: False/Invalid, attachedListenerSets: 1}
  ListenerSet/set: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {x: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:81": [set/x]}}
---
name: a set is programmed once its own port is bound, although its Gateway's only listener lacks its Secret
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}]
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
engine: [serving]
expect:
  ListenerSet/set: {Accepted: True/Accepted, Programmed: Unknown/Pending}
then:
  - reports: {"10.0.0.1:443": bound}
    expect:
      ListenerSet/set: {Programmed: Unknown/Pending}
  - reports: {"10.0.0.1:81": bound}
    expect:
      Gateway/gw: {Accepted: True/Accepted, Programmed: False/Invalid, attachedListenerSets: 1}
      ListenerSet/set: {Programmed: True/Programmed, findings: []}
---
name: one good entry makes the set Accepted=True/ListenersNotValid and Programmed=True/Programmed
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: good, port: 81, protocol: HTTP}, {name: odd, port: 82, protocol: INVALID}]
expect:
  Gateway/gw: {attachedListenerSets: 1}
  ListenerSet/set:
    Accepted: True/ListenersNotValid ~ odd
    Programmed: True/Programmed
    listeners:
      good: {Accepted: True/Accepted, Programmed: True/Programmed}
      odd: {Accepted: False/UnsupportedProtocol, Programmed: False/Invalid, supportedKinds: []}
---
name: an entry without its certificate is accepted and not good, so a set that has only it is ListenersNotValid
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: x, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}]
expect:
  Gateway/gw: {attachedListenerSets: 0}
  ListenerSet/set:
    Accepted: False/ListenersNotValid
    Programmed: False/ListenersNotValid
    listeners: {x: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}
---
name: a set whose parent is absent, not ours or of another kind gets no status
engine: [cluster]
given:
  - {ListenerSet: absent, parentRef: {name: nowhere}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {GatewayClass: vendor, controllerName: acme.io/controller}
  - {Gateway: theirs, gatewayClassName: vendor, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: foreign, parentRef: {name: theirs}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {ListenerSet: kind, parentRef: {group: acme.io, kind: Mesh, name: m}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  ListenerSet/absent: {status: none, findings: [PC0344]}
  ListenerSet/foreign: {status: none}
  ListenerSet/kind: {status: none}
---
name: a ListenerSet that loses its parent loses its status
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  ListenerSet/set: {Accepted: True/Accepted}
then:
  - remove: [Gateway/gw]
    expect:
      ListenerSet/set: {status: none}
      model: {ports: {}}
---
name: merged order is the Gateway's listeners, then sets by creation, then by namespace/name; one without a timestamp is youngest
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: gw.test}]}
  - {ListenerSet: a, parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: e.test}]}
  - {ListenerSet: b, created: "2026-01-01T00:00:01Z", parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: d.test}]}
  - {ListenerSet: a/z, created: "2026-01-01T00:00:00Z", parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: c.test}]}
  - {ListenerSet: a-b/y, created: "2026-01-01T00:00:00Z", parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: b.test}]}
expect:
  model: {ports: {"10.0.0.1:80": [gw/web, a-b/y/x, a/z/x, b/x, a/x]}}
---
name: names are unique per object only
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: x, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  ListenerSet/set: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:80": [gw/x], "10.0.0.1:81": [set/x]}}
---
name: Same in a set's allowedRoutes is the set's namespace
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: other/set, parentRef: {name: gw, namespace: default}, listeners: [{name: x, port: 81, protocol: HTTP}]}
  - {HTTPRoute: other/there, parentRefs: [{kind: ListenerSet, name: set}]}
  - {HTTPRoute: here, parentRefs: [{kind: ListenerSet, name: set, namespace: other}]}
expect:
  HTTPRoute/other/there: {parents: [{ref: set, Accepted: True/Accepted}]}
  HTTPRoute/here: {parents: [{ref: set, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  ListenerSet/other/set: {listeners: {x: {attachedRoutes: 1}}}
---
name: a route to a ListenerSet attaches to its entries alone, never to the Gateway's listener of another protocol
given:
  - {Secret: cert, certificate: [a.test]}
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: http, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]}
  - {HTTPRoute: r, parentRefs: [{kind: ListenerSet, name: set}]}
  - {HTTPRoute: wrong, parentRefs: [{kind: ListenerSet, name: set, sectionName: http}]}
expect:
  Gateway/gw: {listeners: {http: {attachedRoutes: 0}}}
  ListenerSet/set: {listeners: {https: {attachedRoutes: 1}}}
  HTTPRoute/r: {parents: [{ref: set, Accepted: True/Accepted}]}
  HTTPRoute/wrong: {parents: [{ref: set/http, Accepted: False/NoMatchingParent, ResolvedRefs: True/ResolvedRefs}]}
  model: {routes: {gw/http: [], set/https: [r]}}
---
name: a route to the Gateway never attaches to its sets, nor can it name their entries
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: extra, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw, sectionName: web}, {name: gw, sectionName: extra}]}
  - {HTTPRoute: all, parentRefs: [{name: gw}]}
expect:
  HTTPRoute/all: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/r:
    parents:
      - {ref: gw/web, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}
      - {ref: gw/extra, Accepted: False/NoMatchingParent, ResolvedRefs: True/ResolvedRefs}
  ListenerSet/set: {listeners: {extra: {attachedRoutes: 0}}}
  model: {routes: {gw/web: [all, r], set/extra: []}}
---
name: one route on a Gateway and its set has a verdict for each
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: b.test}]}
  - {HTTPRoute: r, hostnames: [b.test], parentRefs: [{name: gw}, {kind: ListenerSet, name: set}]}
expect:
  HTTPRoute/r:
    parents:
      - {ref: gw, Accepted: False/NoMatchingListenerHostname}
      - {ref: set, Accepted: True/Accepted}
---
name: grants to ListenerSets and to Gateways are independent
given:
  - {Secret: certs/cert, certificate: [a.test]}
  - ReferenceGrant: certs/g
    from: [{group: gateway.networking.k8s.io, kind: ListenerSet, namespace: default}]
    to: [{group: "", kind: Secret}]
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: x, port: 443, protocol: HTTPS, hostname: gw.test, tls: {certificateRefs: [{name: cert, namespace: certs}]}}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: x, port: 443, protocol: HTTPS, hostname: set.test, tls: {certificateRefs: [{name: cert, namespace: certs}]}}]
expect:
  Gateway/gw: {listeners: {x: {ResolvedRefs: False/RefNotPermitted, Programmed: False/Invalid}}}
  ListenerSet/set: {Accepted: True/Accepted, listeners: {x: {ResolvedRefs: True/ResolvedRefs, Programmed: True/Programmed}}}
then:
  - given:
      - ReferenceGrant: certs/g
        from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
        to: [{group: "", kind: Secret}]
    expect:
      Gateway/gw: {listeners: {x: {ResolvedRefs: True/ResolvedRefs, Programmed: True/Programmed}}}
      ListenerSet/set: {Accepted: False/ListenersNotValid, Programmed: False/ListenersNotValid, listeners: {x: {ResolvedRefs: False/RefNotPermitted}}}
---
name: a set's certificate in its own namespace needs no grant, though the Gateway is elsewhere
given:
  - {Secret: other/cert, certificate: [a.test]}
  - {Gateway: gw, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ListenerSet: other/set
    parentRef: {name: gw, namespace: default}
    listeners: [{name: x, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
expect:
  ListenerSet/other/set: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {x: {ResolvedRefs: True/ResolvedRefs}}}
---
name: a conflict's message names neither siblings nor the parent's objects
given:
  - {Gateway: secretive, allowedListeners: {namespaces: {from: All}}, listeners: [{name: hidden, port: 80, protocol: HTTP, hostname: a.test}]}
  - {ListenerSet: other/set, parentRef: {name: secretive, namespace: default}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: a.test}]}
expect:
  ListenerSet/other/set:
    listeners:
      x: {Accepted: False/HostnameConflict !~ hidden, Conflicted: True/HostnameConflict !~ secretive, Programmed: False/HostnameConflict !~ hidden}
---
name: a set of a Gateway that lost its only listener to an older one at the same address is ParentNotAccepted
given:
  - {Gateway: older, created: 2026-01-01, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: younger, created: 2026-01-02, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: younger}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  ListenerSet/set: {Accepted: False/ParentNotAccepted, Programmed: False/ParentNotAccepted}
  model: {ports: {"10.0.0.1:80": [older/web]}}
then:
  - remove: [Gateway/older]
    expect:
      ListenerSet/set: {Accepted: True/Accepted, Programmed: True/Programmed}
      model: {ports: {"10.0.0.1:80": [younger/web], "10.0.0.1:81": [set/x]}}
---
name: sets of Gateways that share an address stand in one order, by their own age and name
given:
  - {Gateway: a, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {Gateway: b, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: b.test}]}
  - {ListenerSet: of-a, created: 2026-01-02, parentRef: {name: a}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: x.test}]}
  - {ListenerSet: of-b, created: 2026-01-01, parentRef: {name: b}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: x.test}]}
expect:
  ListenerSet/of-b: {Accepted: True/Accepted}
  ListenerSet/of-a: {Accepted: False/ListenersNotValid, listeners: {x: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable, Conflicted: absent}}}
  model: {ports: {"10.0.0.1:80": [a/web, b/web, of-b/x]}}
