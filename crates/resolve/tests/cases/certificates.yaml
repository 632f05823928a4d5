# ListenerTLSConfig.certificateRefs, ReferenceGrant.
name: a certificate of the listener's namespace needs no grant
given:
  - {Secret: cert, certificate: [a.test]}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs, supportedKinds: [HTTPRoute, GRPCRoute]}}}
  model: {certificates: {gw/tls: [cert]}}
---
name: a Secret that is not there is InvalidCertificateRef; the listener stays accepted, is not programmed, takes routes, and its siblings serve
given:
  - {Secret: cert, certificate: [b.test]}
  - Gateway: gw
    listeners:
      - {name: broken, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: missing}]}}
      - {name: fine, port: 443, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: cert}]}}
  - {HTTPRoute: r, hostnames: [a.test], parentRefs: [{name: gw}]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    listeners:
      broken: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef, supportedKinds: [HTTPRoute, GRPCRoute], attachedRoutes: 1}
      fine: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {ports: {"10.0.0.1:443": [gw/broken, gw/fine]}, certificates: {gw/fine: [cert]}}
then:
  - given: [{Secret: missing, certificate: [a.test]}]
    expect:
      Gateway/gw: {listeners: {broken: {Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}
      model: {certificates: {gw/broken: [missing], gw/fine: [cert]}}
---
name: another kind or group is InvalidCertificateRef
given:
  - Gateway: gw
    listeners:
      - {name: kind, port: 443, protocol: HTTPS, tls: {certificateRefs: [{kind: ConfigMap, name: c}]}}
      - {name: group, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{group: wrong.io, kind: Secret, name: c}]}}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: False/Invalid
    listeners:
      kind: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}
      group: {Accepted: True/Accepted, ResolvedRefs: False/InvalidCertificateRef}
---
name: a malformed certificate is InvalidCertificateRef
given:
  - {Secret: bad, type: kubernetes.io/tls, stringData: {tls.crt: hello, tls.key: world}}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: bad}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef, supportedKinds: [HTTPRoute, GRPCRoute]}}}
---
name: a key that does not fit its certificate breaks that listener alone
given:
  - {Secret: foreign, certificate: [a.test], keyOf: [b.test]}
  - {Secret: cert-b, certificate: [b.test]}
  - {Secret: cert-c, certificate: [c.test]}
  - Gateway: gw
    listeners:
      - {name: a, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: foreign}]}}
      - {name: b, port: 443, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: cert-b}]}}
      - {name: c, port: 443, protocol: HTTPS, hostname: c.test, tls: {certificateRefs: [{name: cert-c}]}}
expect:
  Gateway/gw:
    listeners:
      a: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}
      b: {Programmed: True/Programmed}
      c: {Programmed: True/Programmed}
---
name: of several certificates some good, the listener is served with those and ResolvedRefs is False
given:
  - {Secret: good, certificate: [a.test]}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}, {name: good}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: False/InvalidCertificateRef ~ missing}}}
  model: {certificates: {gw/tls: [good]}}
---
name: several certificates are served in list order
given:
  - {Secret: one, certificate: [a.test]}
  - {Secret: two, certificate: [b.test]}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: two}, {name: one}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {ResolvedRefs: True/ResolvedRefs}}}
  model: {certificates: {gw/tls: [two, one]}}
---
name: an HTTPS listener that names no certificate is InvalidCertificateRef
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {options: {acme.io/managed: "yes"}}}]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}}
---
name: a reference into another namespace without grant is RefNotPermitted, with the same message whether or not the Secret exists
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: certs}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: "False/RefNotPermitted = the reference to Secret certs/cert is not permitted by a ReferenceGrant"}}}
then:
  - given: [{Secret: certs/cert, certificate: [a.test]}]
    expect:
      Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: "False/RefNotPermitted = the reference to Secret certs/cert is not permitted by a ReferenceGrant"}}}
---
name: a grant for all Secrets, or for the one, permits the reference; taking it away takes the listener out of service
given:
  - {Secret: certs/cert, certificate: [a.test]}
  - ReferenceGrant: certs/all
    from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
    to: [{group: "", kind: Secret}]
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: certs}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}
then:
  - given:
      - ReferenceGrant: certs/one
        from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
        to: [{group: "", kind: Secret, name: cert}]
    remove: [ReferenceGrant/certs/all]
    expect: {Gateway/gw: {listeners: {tls: {Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}}
  - remove: [ReferenceGrant/certs/one]
    expect:
      Gateway/gw: {listeners: {tls: {Programmed: False/Invalid, ResolvedRefs: False/RefNotPermitted}}}
      model: {certificates: {}}
---
name: grants that miss in any part of from or to permit nothing
given:
  - {Secret: certs/cert, certificate: [a.test]}
  - {ReferenceGrant: certs/group, from: [{group: "", kind: Gateway, namespace: default}], to: [{group: "", kind: Secret}]}
  - {ReferenceGrant: certs/kind, from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Secret}]}
  - {ReferenceGrant: certs/namespace, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: certs}], to: [{group: "", kind: Secret}]}
  - {ReferenceGrant: certs/to-group, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: acme.io, kind: Secret}]}
  - {ReferenceGrant: certs/to-kind, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: ConfigMap}]}
  - {ReferenceGrant: certs/to-name, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: Secret, name: other}]}
  - {ReferenceGrant: default/elsewhere, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: Secret}]}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: certs}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {ResolvedRefs: False/RefNotPermitted}}}
---
name: one ResolvedRefs reason, the first of RefNotPermitted, InvalidCertificateRef, InvalidRouteKinds, and the message has all
given:
  - Gateway: gw
    listeners:
      - name: tls
        port: 443
        protocol: HTTPS
        tls: {certificateRefs: [{name: missing}, {name: cert, namespace: certs}]}
        allowedRoutes: {kinds: [{kind: TCPRoute}]}
      - name: kinds
        port: 8443
        protocol: HTTPS
        tls: {certificateRefs: [{name: missing}]}
        allowedRoutes: {kinds: [{kind: TCPRoute}]}
expect:
  Gateway/gw:
    listeners:
      tls: {ResolvedRefs: False/RefNotPermitted ~ certs/cert ~ missing ~ TCPRoute}
      kinds: {ResolvedRefs: False/InvalidCertificateRef ~ missing ~ TCPRoute}
---
name: a new certificate in the Secret is served at once
given:
  - {Secret: cert, certificate: [old.test]}
  - {Gateway: gw, listeners: [{name: a, port: 443, protocol: HTTPS, hostname: x.test, tls: {certificateRefs: [{name: cert}]}}]}
expect: {Gateway/gw: {listeners: {a: {Programmed: True/Programmed}}}}
then:
  - given: [{Secret: cert, type: kubernetes.io/tls, stringData: {tls.crt: broken, tls.key: broken}}]
    expect: {Gateway/gw: {listeners: {a: {Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}}}}
  - given: [{Secret: cert, certificate: [new.test]}]
    expect: {Gateway/gw: {listeners: {a: {Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}}
---
name: an expired certificate is still served (the proxy warns)
given:
  - {Secret: cert, certificate: [a.test], until: 2020-01-01}
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}
  model: {certificates: {gw/tls: [cert]}}
---
name: certificates are ignored for TLS passthrough, and required for TLS termination
given:
  - Gateway: gw
    listeners:
      - {name: tls, port: 443, protocol: TLS, hostname: a.test, tls: {mode: Passthrough, certificateRefs: [{name: none}]}}
      - {name: end, port: 443, protocol: TLS, hostname: b.test, tls: {certificateRefs: [{name: none}]}}
expect:
  Gateway/gw:
    findings: [PC0314, PC0336, PC0601]
    listeners:
      tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}
      end: {Accepted: True/Accepted, Programmed: False/Invalid, ResolvedRefs: False/InvalidCertificateRef}
