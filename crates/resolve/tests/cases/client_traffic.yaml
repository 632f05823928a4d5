# ClientTrafficPolicy. `client options` lists each listener's options as the model serialises them.
name: the most specific ClientTrafficPolicy applies whole, and a Gateway's reaches its ListenerSets
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: a, port: 82, protocol: HTTP}]}
  - {ClientTrafficPolicy: wide, healthCheck: {path: /up}, targetRefs: [&gw {group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
  - ClientTrafficPolicy: narrow
    clientIPDetection: {xForwardedFor: {numTrustedHops: 2}}
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: a}]
expect:
  ClientTrafficPolicy/wide: {ancestors: [{ref: gw, Accepted: True/Accepted, Overridden: True/Overridden}], findings: []}
  ClientTrafficPolicy/narrow: {ancestors: [{ref: gw/a, Accepted: True/Accepted}], findings: [PC0461]}
  model:
    client options:
      gw/a: {clientIp: {source: {trustedHops: 2}}}
      gw/b: {healthCheckPath: /up}
      set/a: {healthCheckPath: /up}
---
name: an invalid ClientTrafficPolicy blocks only its own listeners, and says why
given:
  - {Gateway: gw, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]}
  - ClientTrafficPolicy: p
    headers: {earlyRequestHeaders: {set: [{name: x-a, value: "%NONSENSE%"}]}}
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: a}]
expect:
  ClientTrafficPolicy/p: {ancestors: [{ref: gw/a, Accepted: "False/Invalid ~ earlyRequestHeaders.set[0].value"}]}
  Gateway/gw: {listeners: {a: {portcullis.dev/PolicyNotApplied: True/NotEnforced ~ default/p is invalid}}}
  model: {listener filters: {gw/a: 500 filter_unresolved}, client options: {}}
---
name: a ClientTrafficPolicy validates clients, and fails handshakes while its CA is missing
given:
  - Gateway: gw
    listeners: [{name: web, port: 80, protocol: HTTP}, {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
  - {Secret: cert, certificate: [a.test]}
  - ClientTrafficPolicy: p
    tls: {minVersion: "1.3", clientValidation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: tls}]
expect:
  ClientTrafficPolicy/p: {ancestors: [{ref: gw/tls, Accepted: False/Invalid ~ ConfigMap/default/ca does not exist}]}
  Gateway/gw: {listeners: {tls: {Programmed: False/Invalid ~ ClientTrafficPolicy, portcullis.dev/PolicyNotApplied: True/NotEnforced}}}
  model: {listener filters: {gw/tls: 500 filter_unresolved}, certificates: {}}
then:
  - given: [{ConfigMap: ca, authority: [ca.test]}]
    expect:
      ClientTrafficPolicy/p: {ancestors: [{ref: gw/tls, Accepted: True/Accepted}], findings: []}
      model: {listener filters: {}, certificates: {gw/tls: [cert]}, clients: {gw/tls: [AllowValidOnly, ca]}}
---
name: a ClientTrafficPolicy that validates clients blocks every TLS listener if its section does not exist
given:
  - Gateway: gw
    listeners: [{name: web, port: 80, protocol: HTTP}, {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: ca, authority: [ca.test]}
  - ClientTrafficPolicy: p
    tls: {clientValidation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: tsl}]
expect:
  ClientTrafficPolicy/p: {ancestors: [{ref: gw/tsl, Accepted: False/TargetNotFound}]}
  model: {listener filters: {gw/tls: 500 filter_unresolved}, certificates: {}}
---
name: HTTP listeners of one port need the same settings
given:
  - Gateway: gw
    listeners: [{name: a, port: 80, protocol: HTTP, hostname: a.test}, {name: b, port: 80, protocol: HTTP, hostname: b.test}]
  - ClientTrafficPolicy: p
    healthCheck: {path: /up}
    targetRefs: [&a {group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: a}]
expect:
  ClientTrafficPolicy/p: {ancestors: [{ref: gw/a, Accepted: False/Invalid ~ port 80}]}
  model: {listener filters: {gw/a: 500 filter_unresolved}, client options: {}}
then:
  - given:
      - {ClientTrafficPolicy: p, healthCheck: {path: /up}, targetRefs: [*a, {group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: b}]}
    expect: {model: {listener filters: {}, client options: {gw/a: {healthCheckPath: /up}, gw/b: {healthCheckPath: /up}}}}
---
name: a ListenerSet's policy cannot change a port that it shares, and cannot invalidate its Gateway's
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 443, protocol: HTTPS, hostname: a.test, tls: &tls {certificateRefs: [{name: cert}]}}]
  - {Secret: cert, certificate: [a.test]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: web, port: 443, protocol: HTTPS, hostname: b.test, tls: *tls}]}
  - {ClientTrafficPolicy: parent, tcpKeepalive: {probes: 3}, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
  - {ClientTrafficPolicy: tenant, proxyProtocol: {}, targetRefs: &set [{group: gateway.networking.k8s.io, kind: ListenerSet, name: set}]}
expect:
  ClientTrafficPolicy/parent: {ancestors: [{ref: gw, Accepted: True/Accepted, Overridden: True/Overridden}]}
  ClientTrafficPolicy/tenant: {ancestors: [{ref: set, Accepted: False/Invalid ~ all of port 443}]}
  model:
    listener filters: {set/web: 500 filter_unresolved}
    client options: {gw/web: &keepalive {socket: {tcpKeepalive: {probes: 3}}}, set/web: *keepalive}
then:
  - given: [{ClientTrafficPolicy: tenant, healthCheck: {path: /up}, targetRefs: *set}]
    expect: {model: {listener filters: {}, client options: {gw/web: *keepalive, set/web: {healthCheckPath: /up}}}}
---
name: http3 makes an HTTPS listener bind its UDP port too
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]}
  - {Secret: cert, certificate: [a.test]}
  - {ClientTrafficPolicy: p, http3: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
expect: {model: {ports: {"10.0.0.1:443": [gw/tls], "10.0.0.1:443/udp": [gw/tls]}}}
---
name: in a cluster, a policy cannot send Envoy's environment to clients
engine: [envoy, cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ClientTrafficPolicy: p
    headers: {lateResponseHeaders: {set: [{name: x-a, value: "%ENVIRONMENT(TOKEN)%"}]}}
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
expect:
  ClientTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ ENVIRONMENT}]}
---
name: an optional PROXY protocol is accepted, with a warning that clients can forge their address
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ClientTrafficPolicy: p, proxyProtocol: {optional: true}, targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
expect:
  ClientTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: [PC0457]}
then:
  - given: [{ClientTrafficPolicy: p, proxyProtocol: {}, targetRefs: *gw}]
    expect: {ClientTrafficPolicy/p: {findings: []}}
