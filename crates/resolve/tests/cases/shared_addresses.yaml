# Gateways that merely share an address (from files, or without an address pool): the older's listener stays, the younger's
# indistinct one is PortUnavailable and not Conflicted; isolation and overlap span them.
name: Gateways at one address share a port by hostname
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {Gateway: b, listeners: [{name: web, port: 80, protocol: HTTP, hostname: b.test}]}
expect:
  Gateway/a: {Accepted: True/Accepted, Programmed: True/Programmed}
  Gateway/b: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:80": [a/web, b/web]}}
---
name: the younger Gateway's indistinct listener is PortUnavailable, not Conflicted
given:
  - {Gateway: older, created: 2026-01-01, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: a-younger, created: 2026-01-02, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 8080, protocol: HTTP}]}
expect:
  Gateway/older: {Accepted: True/Accepted, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  Gateway/a-younger:
    Accepted: True/ListenersNotValid
    Programmed: True/Programmed
    listeners:
      web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable, Conflicted: absent}
      alt: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:80": [older/web], "10.0.0.1:8080": [a-younger/alt]}}
---
name: without timestamps the name decides, namespace/name as one text, never the order of loading
given:
  - {Gateway: b/x, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: a/x, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: a-b/x, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/a-b/x: {listeners: {web: {Accepted: True/Accepted}}}
  Gateway/a/x: {listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}}}
  Gateway/b/x: {listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}}}
---
name: an object with a timestamp is older than any without
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: z, created: 2026-01-01, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/z: {listeners: {web: {Accepted: True/Accepted}}}
  Gateway/a: {listeners: {web: {Accepted: False/PortUnavailable}}}
---
name: a loser's routes stay on the loser and are counted there
given:
  - {Gateway: a, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: b, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: b}]}
expect:
  Gateway/a: {listeners: {web: {attachedRoutes: 0}}}
  Gateway/b: {Accepted: False/ListenersNotValid, Programmed: False/Invalid, listeners: {web: {attachedRoutes: 1}}}
  HTTPRoute/r: {parents: [{ref: b, Accepted: True/Accepted}]}
  model: {ports: {"10.0.0.1:80": [a/web]}, routes: {a/web: []}}
---
name: Gateways at different addresses do not conflict
given:
  - {Gateway: a, addresses: [{value: 10.0.0.2}], listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: b, addresses: [{value: 10.0.0.3}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/a: {Accepted: True/Accepted, Programmed: True/Programmed, addresses: [10.0.0.2]}
  Gateway/b: {Accepted: True/Accepted, Programmed: True/Programmed, addresses: [10.0.0.3]}
  model: {ports: {"10.0.0.2:80": [a/web], "10.0.0.3:80": [b/web]}}
---
name: Gateways that share one of several addresses conflict only there
given:
  - {Gateway: a, addresses: [{value: 10.0.0.2}, {value: 10.0.0.3}], listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
  - {Gateway: b, addresses: [{value: 10.0.0.3}, {value: 10.0.0.4}], listeners: [{name: web, port: 80, protocol: HTTP, hostname: b.test}]}
expect:
  model: {ports: {"10.0.0.2:80": [a/web], "10.0.0.3:80": [a/web, b/web], "10.0.0.4:80": [b/web]}}
---
name: a wildcard address overlaps every address of its family
given:
  - {Gateway: a, addresses: [{value: 0.0.0.0}], listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: b, addresses: [{value: 10.0.0.3}], listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: c, addresses: [{value: "fd00::1"}], listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/a: {listeners: {web: {Accepted: True/Accepted}}}
  Gateway/b: {listeners: {web: {Accepted: False/PortUnavailable}}}
  Gateway/c: {listeners: {web: {Accepted: True/Accepted}}}
---
name: all Gateways' own listeners come before any ListenerSet's, whatever their ages
given:
  - {Gateway: old, created: 2026-01-01, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {ListenerSet: set, created: 2026-01-01, parentRef: {name: old}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: young, created: 2026-02-01, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/young: {Accepted: True/Accepted, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  ListenerSet/set: {Accepted: False/ListenersNotValid, listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable, Conflicted: absent}}}
  model: {ports: {"10.0.0.1:80": [young/web], "10.0.0.1:81": [old/web]}}
---
name: a Gateway is told which Gateway has its port, and a ListenerSet is not
given:
  - {Gateway: external, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: internal, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: internal}, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/internal: {listeners: {web: {Accepted: False/PortUnavailable ~ default/external}}}
  ListenerSet/set: {listeners: {web: {Accepted: False/PortUnavailable !~ external}}}
