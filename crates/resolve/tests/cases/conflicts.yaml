# Gateway.spec.listeners, "Distinct Listeners"; GEP-1713 for the order between objects. The CRD's own rules refuse two
# listeners of one object with the same port, protocol and hostname.
name: listeners are distinct by port
given:
  - {Gateway: gw, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, listeners: {a: {Accepted: True/Accepted}, b: {Accepted: True/Accepted}}}
  model: {ports: {"10.0.0.1:80": [gw/a], "10.0.0.1:81": [gw/b]}}
---
name: listeners of one port and protocol are distinct by hostname
given:
  - Gateway: gw
    listeners:
      - {name: any, port: 80, protocol: HTTP}
      - {name: wild, port: 80, protocol: HTTP, hostname: "*.a.test"}
      - {name: exact, port: 80, protocol: HTTP, hostname: x.a.test}
expect:
  Gateway/gw: {Accepted: True/Accepted}
  model: {ports: {"10.0.0.1:80": [gw/any, gw/wild, gw/exact]}}
---
name: HTTP beside HTTPS on a port is distinct, hostname or not
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: clear, port: 8443, protocol: HTTP, hostname: a.test}
      - {name: tls, port: 8443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    listeners:
      clear: {Accepted: True/Accepted, Programmed: True/Programmed}
      tls: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:8443": [gw/clear, gw/tls]}}
---
name: UDP and TCP-based protocols on one port are distinct
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: dns, port: 80, protocol: UDP}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    listeners:
      web: {Accepted: True/Accepted, Programmed: True/Programmed}
      dns: {Accepted: True/Accepted, Programmed: True/Programmed, supportedKinds: [UDPRoute]}
---
name: within one Gateway an unsupported protocol makes no other listener lose
engine: [without-http3]
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: web, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: h3, port: 443, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid
    listeners:
      web: {Accepted: True/Accepted, Programmed: True/Programmed}
      h3: {Accepted: False/UnsupportedProtocol}
  model: {ports: {"10.0.0.1:443": [gw/web]}}
---
name: TCP beside HTTP on one port of a Gateway - neither wins (Gateway.spec.listeners, "Distinct Listeners")
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 80, protocol: TCP}]}
expect:
  Gateway/gw:
    Accepted: False/ListenersNotValid
    listeners:
      web: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
  model: {ports: {}}
---
name: HTTPS and TLS of one hostname on one port - neither wins
given:
  - {Secret: cert, certificate: [a.example]}
  - Gateway: gw
    listeners:
      - {name: https, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: cert}]}}
      - {name: tls, port: 443, protocol: TLS, hostname: a.example, tls: {mode: Passthrough}}
expect:
  Gateway/gw:
    listeners:
      https: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      tls: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
  model: {ports: {}}
---
name: between objects a TLS entry with the hostname of an HTTPS listener is ProtocolConflict, and another name is served beside it
given:
  - {Secret: cert, certificate: [a.example]}
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: https, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: cert}]}}]
  - ListenerSet: set
    parentRef: {name: gw}
    listeners:
      - {name: same, port: 443, protocol: TLS, hostname: a.example, tls: {mode: Passthrough}}
      - {name: other, port: 443, protocol: TLS, hostname: x.local, tls: {mode: Passthrough}}
expect:
  Gateway/gw: {listeners: {https: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  ListenerSet/set:
    listeners:
      same: {Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict, Conflicted: True/ProtocolConflict}
      other: {Accepted: True/Accepted, Programmed: True/Programmed}
---
name: HTTPS without hostname beside a TLS listener that has no route adds no match-all for it
given:
  - {Secret: cert, certificate: [a.example]}
  - Gateway: gw
    listeners:
      - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: tls, port: 443, protocol: TLS, hostname: x.local, tls: {mode: Passthrough}}
expect:
  Gateway/gw: {listeners: {https: {Accepted: True/Accepted}, tls: {Accepted: True/Accepted}}}
  model: {ports: {"10.0.0.1:443": [gw/https, gw/tls]}}
---
name: a ListenerSet's TCP entry loses to the Gateway's HTTP listener with ProtocolConflict on all three conditions
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: raw, port: 80, protocol: TCP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  ListenerSet/set:
    Accepted: False/ListenersNotValid
    Programmed: False/ListenersNotValid
    listeners:
      raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict, ResolvedRefs: True/ResolvedRefs}
---
name: of two ListenerSets with one hostname and port the older keeps it, the newer entry is HostnameConflict
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 8080, protocol: HTTP}]}
  - {ListenerSet: b-older, created: 2026-01-01, parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: a.test}]}
  - {ListenerSet: a-newer, created: 2026-01-02, parentRef: {name: gw}, listeners: [{name: x, port: 80, protocol: HTTP, hostname: a.test}]}
  - {HTTPRoute: r, parentRefs: [{kind: ListenerSet, name: a-newer}]}
expect:
  ListenerSet/b-older:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners: {x: {Accepted: True/Accepted, Programmed: True/Programmed}}
  ListenerSet/a-newer:
    Accepted: False/ListenersNotValid
    Programmed: False/ListenersNotValid
    listeners:
      x: {Conflicted: True/HostnameConflict, Accepted: False/HostnameConflict, Programmed: False/HostnameConflict, attachedRoutes: 1}
  Gateway/gw: {attachedListenerSets: 1}
  HTTPRoute/r: {parents: [{ref: a-newer, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {ports: {"10.0.0.1:80": [b-older/x], "10.0.0.1:8080": [gw/web]}}
then:
  - remove: [ListenerSet/b-older]
    expect:
      ListenerSet/a-newer: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {x: {Accepted: True/Accepted, attachedRoutes: 1}}}
      model: {ports: {"10.0.0.1:80": [a-newer/x], "10.0.0.1:8080": [gw/web]}, routes: {gw/web: [], a-newer/x: [r]}}
---
name: a listener is checked against earlier objects before its own, so of HTTP, TCP, HTTP under an HTTP Gateway only TCP loses
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: gw.test}]}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners:
      - {name: a, port: 80, protocol: HTTP, hostname: a.test}
      - {name: raw, port: 80, protocol: TCP}
      - {name: b, port: 80, protocol: HTTP, hostname: b.test}
expect:
  ListenerSet/set:
    Accepted: True/ListenersNotValid ~ raw
    Programmed: True/Programmed
    listeners:
      a: {Accepted: True/Accepted, Programmed: True/Programmed}
      raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      b: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:80": [gw/web, set/a, set/b]}}
---
name: an entry that loses for hostname and protocol at once says ProtocolConflict
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: web, port: 80, protocol: HTTP, hostname: a.test}
  - ListenerSet: older
    created: 2026-01-01
    parentRef: {name: gw}
    listeners: [{name: tls, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]
  - ListenerSet: newer
    created: 2026-01-02
    parentRef: {name: gw}
    listeners: [{name: h3, port: 443, protocol: microgateway.airlock.com/http3, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]
  - ListenerSet: newest
    created: 2026-01-03
    parentRef: {name: gw}
    listeners: [{name: raw, port: 443, protocol: TCP}]
expect:
  ListenerSet/older: {Accepted: True/Accepted}
  ListenerSet/newer: {listeners: {h3: {Conflicted: True/HostnameConflict, Accepted: False/HostnameConflict, Programmed: False/HostnameConflict}}}
  ListenerSet/newest: {listeners: {raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}}}
---
name: an unknown protocol takes part in no conflict, on either side
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}, {name: odd, port: 81, protocol: acme.io/odd}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: odd, port: 80, protocol: acme.io/odd}, {name: web, port: 81, protocol: HTTP}]}
expect:
  Gateway/gw: {listeners: {web: {Accepted: True/Accepted}, odd: {Accepted: False/UnsupportedProtocol}}}
  ListenerSet/set:
    Accepted: True/ListenersNotValid
    listeners: {odd: {Accepted: False/UnsupportedProtocol}, web: {Accepted: True/Accepted, Programmed: True/Programmed}}
---
name: a rejected listener reserves nothing - what lost to the Gateway does not block a younger set elsewhere
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: first, created: 2026-01-01, parentRef: {name: gw}, listeners: [{name: raw, port: 80, protocol: TCP}, {name: odd, port: 81, protocol: UDP}]}
  - {ListenerSet: second, created: 2026-01-02, parentRef: {name: gw}, listeners: [{name: host, port: 80, protocol: HTTP, hostname: b.test}, {name: dns, port: 81, protocol: UDP}]}
expect:
  ListenerSet/first: {Accepted: True/ListenersNotValid ~ raw}
  ListenerSet/second:
    Accepted: True/ListenersNotValid ~ dns
    listeners:
      host: {Accepted: True/Accepted, Programmed: True/Programmed}
      dns: {Accepted: False/ProtocolConflict, Conflicted: True/ProtocolConflict}
---
name: a listener rejected for its own spec blocks no newer ListenerSet
given:
  - {Secret: cert, certificate: [a.test]}
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ListenerSet: first
    created: 2026-01-01
    parentRef: {name: gw}
    listeners: [{name: x, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/nonsense: x}}}]
  - ListenerSet: second
    created: 2026-01-02
    parentRef: {name: gw}
    listeners: [{name: x, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]
expect:
  ListenerSet/first: {listeners: {x: {Accepted: False/UnsupportedValue}}}
  ListenerSet/second: {Accepted: True/Accepted, listeners: {x: {Accepted: True/Accepted, Programmed: True/Programmed}}}
---
name: an accepted listener without a usable certificate keeps its hostname against a younger set
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: x, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: missing}]}}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: x, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]
expect:
  Gateway/gw: {listeners: {x: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}}
  ListenerSet/set: {listeners: {x: {Conflicted: True/HostnameConflict, Accepted: False/HostnameConflict, Programmed: False/HostnameConflict}}}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:443": [gw/x]}}
---
name: a listener whose port is reported in use still takes part in conflicts
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: web, port: 80, protocol: HTTP}]}
reports: {"10.0.0.1:80": in use}
expect:
  Gateway/gw: {listeners: {web: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}, alt: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  ListenerSet/set: {listeners: {web: {Conflicted: True/HostnameConflict, Accepted: False/HostnameConflict, Programmed: False/HostnameConflict}}}
