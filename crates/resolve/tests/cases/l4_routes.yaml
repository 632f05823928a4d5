# TCPRoute.spec and TLSRoute.spec field documentation; GEP-1901, GEP-2643, GEP-2645; docs/reference/semantics.md §2.
name: of several TCPRoutes all are accepted and counted, and the model has them all, for the oldest to serve
given:
  - {Gateway: gw, listeners: [{name: tcp, port: 9000, protocol: TCP}]}
  - {Service: app, ports: [9000], endpoints: ["10.1.0.1:9000"]}
  - {TCPRoute: young, created: 2026-01-02, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
  - {TCPRoute: old, created: 2026-01-01, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
expect:
  TCPRoute/young: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  TCPRoute/old: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  Gateway/gw: {listeners: {tcp: {Accepted: True/Accepted, Programmed: True/Programmed, supportedKinds: [TCPRoute], attachedRoutes: 2}}}
  model: {ports: {"10.0.0.1:9000": [gw/tcp]}, routes: {gw/tcp: [old, young]}, shares: {gw/tcp: {old: app:9000 1, young: app:9000 1}}}
---
name: a TCPRoute attaches by none, by port, by section; to an HTTP listener never
given:
  - Gateway: gw
    listeners:
      - {name: one, port: 9001, protocol: TCP}
      - {name: two, port: 9002, protocol: TCP}
      - {name: web, port: 80, protocol: HTTP}
  - {Service: app, ports: [9000], endpoints: ["10.1.0.1:9000"]}
  - {TCPRoute: all, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
  - {TCPRoute: port, parentRefs: [{name: gw, port: 9002}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
  - {TCPRoute: section, parentRefs: [{name: gw, sectionName: one}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
  - {TCPRoute: http, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
  - {TCPRoute: nowhere, parentRefs: [{name: gw, sectionName: three}], rules: [{backendRefs: [{name: app, port: 9000}]}]}
expect:
  TCPRoute/all: {parents: [{ref: gw, Accepted: True/Accepted}]}
  TCPRoute/port: {parents: [{ref: "gw:9002", Accepted: True/Accepted}]}
  TCPRoute/section: {parents: [{ref: gw/one, Accepted: True/Accepted}]}
  TCPRoute/http: {parents: [{ref: gw/web, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  TCPRoute/nowhere: {parents: [{ref: gw/three, Accepted: False/NoMatchingParent, ResolvedRefs: True/ResolvedRefs}]}
  Gateway/gw: {listeners: {one: {attachedRoutes: 2}, two: {attachedRoutes: 2}, web: {attachedRoutes: 0}}}
  model: {routes: {gw/one: [all, section], gw/two: [all, port], gw/web: []}}
---
name: an unresolved backend keeps its share, whose connections are closed; a TCPRoute ignores appProtocol
given:
  - {Gateway: gw, listeners: [{name: tcp, port: 9000, protocol: TCP}]}
  - {Service: app, ports: [{name: tcp, port: 9000, appProtocol: kubernetes.io/h2c}, {port: 53, name: dns, protocol: UDP}], endpoints: ["10.1.0.1:9000"]}
  - {Service: other/app, ports: [9000]}
  - TCPRoute: r
    parentRefs: [{name: gw}]
    rules: [{backendRefs: [{name: app, port: 9000, weight: 7}, {name: missing, port: 1, weight: 2}, {name: app, namespace: other, port: 9000, weight: 1}, {name: app, port: 53}]}]
expect:
  TCPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound ~ missing ~ ReferenceGrant ~ UDP}]}
  model: {shares: {gw/tcp: {r: "app:9000 7, 500 backend_invalid 2, 500 backend_invalid 1, 500 backend_invalid 1"}}}
---
name: a ReferenceGrant permits a backend in another namespace until it is deleted
given:
  - {Gateway: gw, listeners: [{name: tcp, port: 9000, protocol: TCP}]}
  - {Service: other/app, ports: [9000], endpoints: ["10.1.0.1:9000"]}
  - {ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: TCPRoute, namespace: default}], to: [{group: "", kind: Service}]}
  - {TCPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, namespace: other, port: 9000}]}]}
expect:
  TCPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {shares: {gw/tcp: {r: app:9000 1}}}
then:
  - remove: [ReferenceGrant/other/g]
    expect:
      TCPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted}]}
      model: {shares: {gw/tcp: {r: 500 backend_invalid 1}}}
---
name: only the first rule of a v1alpha2 route has an effect, and all weights zero close everything
given:
  - {Gateway: gw, listeners: [{name: tcp, port: 9000, protocol: TCP}]}
  - {Service: app, ports: [9000], endpoints: ["10.1.0.1:9000"]}
  - {TCPRoute: r, apiVersion: gateway.networking.k8s.io/v1alpha2, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 9000, weight: 0}]}, {backendRefs: [{name: missing, port: 1}]}]}
expect:
  TCPRoute/r: {findings: [PC0418, PC0419], parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model: {shares: {gw/tcp: {r: app:9000 0}}}
---
name: TLSRoutes attach by hostname, to TLS listeners of either mode alone; both modes and HTTPS share a port
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: through, port: 443, protocol: TLS, hostname: "*.through.test", tls: {mode: Passthrough}}
      - {name: end, port: 443, protocol: TLS, hostname: "*.end.test", tls: {certificateRefs: [{name: cert}]}}
      - {name: https, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
  - {Service: app, ports: [443], endpoints: ["10.1.0.1:8443"]}
  - {TLSRoute: t, hostnames: [x.through.test], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 443}]}]}
  - {TLSRoute: e, hostnames: ["*.test"], parentRefs: [{name: gw, sectionName: end}], rules: [{backendRefs: [{name: app, port: 443}]}]}
  - {TLSRoute: other, hostnames: [other.local], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 443}]}]}
  - {TLSRoute: wrong, hostnames: [a.test], parentRefs: [{name: gw, sectionName: https}], rules: [{backendRefs: [{name: app, port: 443}]}]}
  - {HTTPRoute: h, hostnames: [x.end.test], parentRefs: [{name: gw, sectionName: end}], rules: [{backendRefs: [{name: app, port: 443}]}]}
expect:
  TLSRoute/t: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  TLSRoute/e: {parents: [{ref: gw/end, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  TLSRoute/other: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname, ResolvedRefs: True/ResolvedRefs}]}
  TLSRoute/wrong: {parents: [{ref: gw/https, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/h: {parents: [{ref: gw/end, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  Gateway/gw:
    listeners:
      through: {Accepted: True/Accepted, Programmed: True/Programmed, supportedKinds: [TLSRoute], attachedRoutes: 1}
      end: {Accepted: True/Accepted, Programmed: True/Programmed, supportedKinds: [TLSRoute], attachedRoutes: 1, OverlappingTLSConfig: True/OverlappingCertificates}
      https: {Accepted: True/Accepted, attachedRoutes: 0, OverlappingTLSConfig: True/OverlappingCertificates}
  model:
    ports: {"10.0.0.1:443": [gw/through, gw/end, gw/https]}
    shares: {gw/through: {t: app:443 1}, gw/end: {e: app:443 1}, gw/https: {}}
---
name: kinds that do not fit a TLS listener are invalid, and the fitting one stays
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}, allowedRoutes: {kinds: [{kind: TCPRoute}, {kind: TLSRoute}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, ResolvedRefs: False/InvalidRouteKinds, supportedKinds: [TLSRoute]}}}
---
name: a TLS listener offers no ALPN unless an option sets it
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: plain, port: 443, protocol: TLS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}
      - {name: named, port: 443, protocol: TLS, hostname: b.test, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/alpn-protocols: h2}}}
expect:
  model: {options: {gw/plain: {alpn: []}, gw/named: {alpn: [H2]}}}
---
name: UDPRoutes attach to UDP listeners and lead to UDP ports; a port number that a Service has for both is that of UDP
given:
  - Gateway: gw
    listeners: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53, protocol: TCP}]
  - {Service: dns, ports: [{name: t, port: 53, protocol: TCP}, {name: u, port: 53, protocol: UDP}, {name: web, port: 80}]}
  - {UDPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: dns, port: 53, weight: 9}, {name: dns, port: 80}]}]}
  - {UDPRoute: wrong, parentRefs: [{name: gw, sectionName: tcp}], rules: [{backendRefs: [{name: dns, port: 53}]}]}
  - {TCPRoute: t, parentRefs: [{name: gw, port: 53}], rules: [{backendRefs: [{name: dns, port: 53}]}]}
expect:
  UDPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/UnsupportedProtocol}]}
  UDPRoute/wrong: {parents: [{ref: gw/tcp, Accepted: False/NotAllowedByListeners, ResolvedRefs: True/ResolvedRefs}]}
  TCPRoute/t: {parents: [{ref: "gw:53", Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  Gateway/gw: {listeners: {udp: {attachedRoutes: 1, supportedKinds: [UDPRoute]}, tcp: {attachedRoutes: 1}}}
  model:
    ports: {"10.0.0.1:53": [gw/tcp], "10.0.0.1:53/udp": [gw/udp]}
    shares: {gw/udp: {r: "dns:53 9, 500 backend_invalid 1"}, gw/tcp: {t: dns:53 1}}
---
name: a UDP port that cannot be bound is PortUnavailable, and TCP of the same number is not
engine: [serving]
given:
  - {Gateway: gw, listeners: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53, protocol: TCP}]}
reports: {"10.0.0.1:53/udp": in use, "10.0.0.1:53": bound}
expect:
  Gateway/gw:
    listeners:
      udp: {Accepted: False/PortUnavailable, Programmed: False/PortUnavailable}
      tcp: {Accepted: True/Accepted, Programmed: True/Programmed}
---
name: a TLS listener in mode Terminate takes TCPRoutes where it lists the kind, and only there
given:
  - {Secret: cert, certificate: [a.test]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - Gateway: gw
    listeners:
      - {name: listed, port: 443, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: cert}]}, allowedRoutes: {kinds: [{kind: TCPRoute}, {kind: TLSRoute}]}}
      - {name: unlisted, port: 444, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: cert}]}}
  - {TCPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {TLSRoute: r, hostnames: [a.test], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  Gateway/gw:
    listeners:
      listed: {ResolvedRefs: True/ResolvedRefs, supportedKinds: [TCPRoute, TLSRoute], attachedRoutes: 2}
      unlisted: {supportedKinds: [TLSRoute], attachedRoutes: 1}
  TCPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
