# ListenerConditionOverlappingTLSConfig: on exactly those listeners of a port whose TLS hostnames (or certificates) overlap.
name: a wildcard and a host under it overlap, others of the port do not
given:
  - {Secret: a, certificate: [a.test]}
  - {Secret: b, certificate: [b.test]}
  - {Secret: c, certificate: [c.test]}
  - Gateway: gw
    listeners:
      - {name: wild, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: a}]}}
      - {name: foo, port: 443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: b}]}}
      - {name: other, port: 443, protocol: HTTPS, hostname: other.test, tls: {certificateRefs: [{name: c}]}}
expect:
  Gateway/gw:
    listeners:
      wild: {OverlappingTLSConfig: True/OverlappingHostnames, Accepted: True/Accepted, Programmed: True/Programmed}
      foo: {OverlappingTLSConfig: True/OverlappingHostnames}
      other: {OverlappingTLSConfig: absent}
---
name: a listener without hostname overlaps all
given:
  - {Secret: a, certificate: [a.test]}
  - {Secret: b, certificate: [b.test]}
  - Gateway: gw
    listeners:
      - {name: any, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: a}]}}
      - {name: foo, port: 443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: b}]}}
expect:
  Gateway/gw: {listeners: {any: {OverlappingTLSConfig: True/OverlappingHostnames}, foo: {OverlappingTLSConfig: True/OverlappingHostnames}}}
---
name: OverlappingCertificates is preferred where both hold, and stands alone where only certificates overlap
given:
  - {Secret: wild, certificate: ["*.example.com"]}
  - {Secret: foo, certificate: [foo.example.com]}
  - {Secret: none, certificate: [none.test]}
  - Gateway: gw
    listeners:
      - {name: a, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: wild}]}}
      - {name: b, port: 443, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: foo}]}}
      - {name: c, port: 443, protocol: HTTPS, hostname: c.test, tls: {certificateRefs: [{name: none}]}}
      - {name: wild, port: 8443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: wild}]}}
      - {name: foo, port: 8443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: foo}]}}
expect:
  Gateway/gw:
    listeners:
      a: {OverlappingTLSConfig: True/OverlappingCertificates}
      b: {OverlappingTLSConfig: True/OverlappingCertificates}
      c: {OverlappingTLSConfig: absent}
      wild: {OverlappingTLSConfig: True/OverlappingCertificates}
      foo: {OverlappingTLSConfig: True/OverlappingCertificates}
---
name: neither other ports nor HTTP listeners overlap
given:
  - {Secret: a, certificate: [a.test]}
  - {Secret: b, certificate: [b.test]}
  - Gateway: gw
    listeners:
      - {name: web, port: 443, protocol: HTTP, hostname: foo.example.com}
      - {name: tls, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: a}]}}
      - {name: alt, port: 8443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: b}]}}
expect:
  Gateway/gw: {listeners: {web: {OverlappingTLSConfig: absent}, tls: {OverlappingTLSConfig: absent}, alt: {OverlappingTLSConfig: absent}}}
---
name: a rejected listener takes no part in overlap, one without a certificate does
given:
  - {Secret: a, certificate: [a.test]}
  - {Secret: b, certificate: [b.test]}
  - Gateway: gw
    listeners:
      - {name: wild, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: a}]}}
      - {name: bad, port: 443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: b}], options: {portcullis.dev/none: x}}}
  - Gateway: other
    addresses: [{value: 10.0.0.9}]
    listeners:
      - {name: wild, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: a}]}}
      - {name: bare, port: 443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: missing}]}}
expect:
  Gateway/gw: {listeners: {wild: {OverlappingTLSConfig: absent}, bad: {OverlappingTLSConfig: absent, Accepted: False/UnsupportedValue}}}
  Gateway/other: {listeners: {wild: {OverlappingTLSConfig: True/OverlappingHostnames}, bare: {OverlappingTLSConfig: True/OverlappingHostnames}}}
---
name: overlap spans ListenerSets, and the message names no object
given:
  - {Secret: a, certificate: [a.test]}
  - {Secret: other/b, certificate: [b.test]}
  - {Gateway: gw, allowedListeners: {namespaces: {from: All}}, listeners: [{name: wild, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: a}]}}]}
  - {ListenerSet: other/set, parentRef: {name: gw, namespace: default}, listeners: [{name: foo, port: 443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: b}]}}]}
expect:
  Gateway/gw: {listeners: {wild: {OverlappingTLSConfig: True/OverlappingHostnames !~ set}}}
  ListenerSet/other/set: {listeners: {foo: {OverlappingTLSConfig: True/OverlappingHostnames !~ gw}}}
then:
  - remove: [ListenerSet/other/set]
    expect: {Gateway/gw: {listeners: {wild: {OverlappingTLSConfig: absent}}}}
---
name: overlap spans Gateways that share an address
given:
  - {Secret: a, certificate: [a.test]}
  - {Secret: b, certificate: [b.test]}
  - {Gateway: one, listeners: [{name: x, port: 443, protocol: HTTPS, hostname: "*.example.com", tls: {certificateRefs: [{name: a}]}}]}
  - {Gateway: two, listeners: [{name: x, port: 443, protocol: HTTPS, hostname: foo.example.com, tls: {certificateRefs: [{name: b}]}}]}
  - {Gateway: far, addresses: [{value: 10.0.0.9}], listeners: [{name: x, port: 443, protocol: HTTPS, hostname: bar.example.com, tls: {certificateRefs: [{name: b}]}}]}
expect:
  Gateway/one: {listeners: {x: {OverlappingTLSConfig: True/OverlappingHostnames}}}
  Gateway/two: {listeners: {x: {OverlappingTLSConfig: True/OverlappingHostnames}}}
  Gateway/far: {listeners: {x: {OverlappingTLSConfig: absent}}}
