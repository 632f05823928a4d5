# "Distinct Listeners" and "Handling indistinct Listeners" (Gateway.spec.listeners), for an engine that serves every protocol. Inside
# one object there is no winner: all that clash lose. Between objects the earlier stays (GEP-1713).
name: TCP beside HTTP inside one Gateway - no winner, one reason on all three conditions
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 80, protocol: TCP}]}
expect:
  Gateway/gw:
    Accepted: False/ListenersNotValid ~ web ~ raw
    Programmed: False/Invalid
    listeners:
      web: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict, ResolvedRefs: True/ResolvedRefs}
      raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict, ResolvedRefs: True/ResolvedRefs}
  model: {ports: {}}
---
name: a distinct listener beside such a pair keeps the Gateway Accepted=True/ListenersNotValid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 80, protocol: TCP}, {name: fine, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid
    Programmed: True/Programmed
    listeners:
      web: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict, attachedRoutes: 1}
      raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, attachedRoutes: 0}
      fine: {Accepted: True/Accepted, Programmed: True/Programmed, attachedRoutes: 1}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {ports: {"10.0.0.1:81": [gw/fine]}}
---
name: HTTPS and TLS with one hostname clash, with different hostnames SNI tells them apart
given:
  - {Secret: cert, certificate: [a.example]}
  - Gateway: same
    listeners:
      - {name: https, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: cert}]}}
      - {name: tls, port: 443, protocol: TLS, hostname: a.example, tls: {mode: Passthrough}}
  - Gateway: differ
    addresses: [{value: 10.0.0.9}]
    listeners:
      - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: tls, port: 443, protocol: TLS, hostname: x.local, tls: {mode: Passthrough}}
expect:
  Gateway/same:
    listeners:
      https: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      tls: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
  Gateway/differ: {Accepted: True/Accepted, listeners: {https: {Accepted: True/Accepted}, tls: {Accepted: True/Accepted}}}
---
name: Terminate and Passthrough with different hostnames share a port
given:
  - {Secret: cert, certificate: [a.local]}
  - Gateway: gw
    listeners:
      - {name: ends, port: 8883, protocol: TLS, hostname: a.local, tls: {certificateRefs: [{name: cert}]}}
      - {name: passes, port: 8883, protocol: TLS, hostname: b.local, tls: {mode: Passthrough}}
expect:
  Gateway/gw: {Accepted: True/Accepted, listeners: {ends: {Accepted: True/Accepted, Programmed: True/Programmed}, passes: {Accepted: True/Accepted, Programmed: True/Programmed}}}
---
name: HTTP beside TLS clashes whatever the hostnames
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}, {name: tls, port: 80, protocol: TLS, hostname: b.test, tls: {mode: Passthrough}}]}
expect:
  Gateway/gw:
    listeners:
      web: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      tls: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
---
name: TCP and UDP on one port are both accepted
given:
  - {Gateway: gw, listeners: [{name: tcp, port: 53, protocol: TCP}, {name: udp, port: 53, protocol: UDP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, listeners: {tcp: {Accepted: True/Accepted}, udp: {Accepted: True/Accepted}}}
---
name: http3 is HTTPS towards TCP-based protocols and UDP towards UDP
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: udp
    listeners:
      - {name: h3, port: 443, protocol: microgateway.airlock.com/http3, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: udp, port: 443, protocol: UDP}
  - Gateway: https
    addresses: [{value: 10.0.0.9}]
    listeners:
      - {name: h3, port: 443, protocol: microgateway.airlock.com/http3, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: https, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: other, port: 443, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: web, port: 443, protocol: HTTP, hostname: a.test}
expect:
  Gateway/udp:
    listeners:
      h3: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      udp: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
  Gateway/https:
    Accepted: True/ListenersNotValid
    listeners:
      h3: {Conflicted: True/HostnameConflict, Accepted: False/HostnameConflict, Programmed: False/HostnameConflict}
      https: {Conflicted: True/HostnameConflict, Accepted: False/HostnameConflict, Programmed: False/HostnameConflict}
      other: {Accepted: True/Accepted}
      web: {Accepted: True/Accepted}
---
name: where both reasons hold it is ProtocolConflict
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: h3, port: 443, protocol: microgateway.airlock.com/http3, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: https, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: tcp, port: 443, protocol: TCP}
expect:
  Gateway/gw:
    listeners:
      h3: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict}
      https: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict}
      tcp: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict}
---
name: of HTTP, TCP, HTTP in a ListenerSet of an HTTP Gateway only TCP loses, because the Gateway is checked first
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: gw.test}]}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: a, port: 80, protocol: HTTP, hostname: a.test}, {name: raw, port: 80, protocol: TCP}, {name: b, port: 80, protocol: HTTP, hostname: b.test}]
expect:
  ListenerSet/set:
    Accepted: True/ListenersNotValid
    listeners:
      a: {Accepted: True/Accepted, Programmed: True/Programmed}
      raw: {Conflicted: True/ProtocolConflict, Accepted: False/ProtocolConflict, Programmed: False/ProtocolConflict}
      b: {Accepted: True/Accepted, Programmed: True/Programmed}
---
name: listeners that all lost to each other block no later ListenerSet, on any of their ports and hostnames
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {ListenerSet: first, created: 2026-01-01, parentRef: {name: gw}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}, {name: raw, port: 80, protocol: TCP}]}
  - {ListenerSet: second, created: 2026-01-02, parentRef: {name: gw}, listeners: [{name: web, port: 80, protocol: HTTP, hostname: a.test}]}
expect:
  ListenerSet/first: {Accepted: False/ListenersNotValid, Programmed: False/ListenersNotValid}
  ListenerSet/second: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}
  model: {ports: {"10.0.0.1:80": [second/web], "10.0.0.1:81": [gw/web]}}
---
name: if a Gateway's listeners on a port all lost to each other, a ListenerSet gets the port only if the Gateway has another listener
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 80, protocol: TCP}, {name: alt, port: 81, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/ListenersNotValid, listeners: {web: {Accepted: False/ProtocolConflict, Conflicted: True/ProtocolConflict}, raw: {Accepted: False/ProtocolConflict, Conflicted: True/ProtocolConflict}, alt: {Accepted: True/Accepted}}}
  ListenerSet/set: {Accepted: True/Accepted, listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed}}}
then:
  - given: [{Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 80, protocol: TCP}]}]
    expect:
      Gateway/gw: {Accepted: False/ListenersNotValid}
      ListenerSet/set: {Accepted: False/ParentNotAccepted, Programmed: False/ParentNotAccepted}
---
name: http3 cannot be passed through and needs TLS 1.3 - UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: passes, port: 443, protocol: microgateway.airlock.com/http3, tls: {mode: Passthrough}}
      - {name: old, port: 444, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/maximumVersion: TLSv1_2}}}
      - {name: fine, port: 445, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw: {listeners: {passes: {Accepted: False/UnsupportedValue}, old: {Accepted: False/UnsupportedValue ~ TLSv1_2}, fine: {Accepted: True/Accepted}}}
---
name: Passthrough ignores certificateRefs and options, and a finding mentions it
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough, certificateRefs: [{name: missing}], options: {portcullis.dev/none: x}}}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, findings: [PC0336], listeners: {tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}
---
name: TLS termination without a usable certificate behaves like HTTPS without one
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: TLS, tls: {certificateRefs: [{name: missing}]}}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, listeners: {tls: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}}
---
name: client validation is for HTTPS and http3 alone, not for TLS (Gateway.spec.tls.frontend)
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}}
    listeners:
      - {name: tls, port: 443, protocol: TLS, tls: {certificateRefs: [{name: cert}]}}
      - {name: h3, port: 444, protocol: microgateway.airlock.com/http3, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted}, h3: {Accepted: False/NoValidCACertificate}}}
---
name: Gateways that share an address - the younger's protocol that cannot share the port is PortUnavailable, not Conflicted
given:
  - {Gateway: older, created: 2026-01-01, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: younger, created: 2026-01-02, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: raw, port: 80, protocol: TCP}]}
  - {ListenerSet: set, parentRef: {name: younger}, listeners: [{name: x, port: 81, protocol: HTTP}]}
expect:
  Gateway/older: {Accepted: True/Accepted}
  Gateway/younger: {Accepted: False/ListenersNotValid, listeners: {raw: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable, Conflicted: absent}}}
  ListenerSet/set: {Accepted: False/ParentNotAccepted}
