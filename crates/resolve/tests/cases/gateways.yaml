name: a valid Gateway (GatewayConditionType)
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: True/ResolvedRefs
    attachedListenerSets: 0
    listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}
---
name: some listeners not accepted leave the Gateway Accepted=True with reason ListenersNotValid, and the message names both groups
given:
  - Gateway: gw
    listeners: [{name: good, port: 80, protocol: HTTP}, {name: bad, port: 81, protocol: INVALID}]
expect:
  Gateway/gw:
    Accepted: "True/ListenersNotValid ~ bad ~ good"
    Programmed: True/Programmed
    listeners:
      good: {Accepted: True/Accepted, Programmed: True/Programmed}
      bad: {Accepted: False/UnsupportedProtocol, Programmed: False/Invalid, ResolvedRefs: True/ResolvedRefs, supportedKinds: []}
  model: {ports: {"10.0.0.1:80": [gw/good]}}
---
name: no listener accepted makes the Gateway Accepted=False/ListenersNotValid and Programmed=False/Invalid
given:
  - {Gateway: gw, listeners: [{name: bad, port: 81, protocol: INVALID}]}
expect:
  Gateway/gw:
    Accepted: False/ListenersNotValid ~ bad
    Programmed: False/Invalid
    ResolvedRefs: True/ResolvedRefs
  model: {ports: {}}
---
name: the Gateway counts its own listeners only, not those of its ListenerSets
given:
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: bad, port: 81, protocol: INVALID}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, attachedListenerSets: 0, listenerNames: [web]}
  ListenerSet/set: {Accepted: False/ListenersNotValid, Programmed: False/ListenersNotValid}
---
name: unresolved references of a listener show on the Gateway's ResolvedRefs and move nothing else (GatewayReasonListenersNotResolved)
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: False/ListenersNotResolved ~ tls
---
name: a client certificate for backends that is not there is InvalidClientCertificateRef on the Gateway and moves nothing else
given:
  - {Gateway: gw, tls: {backend: {clientCertificateRef: {name: missing}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: False/InvalidClientCertificateRef}
then:
  - given: [{Secret: missing, certificate: [client.test]}]
    expect: {Gateway/gw: {ResolvedRefs: True/ResolvedRefs}}
---
name: a client certificate for backends of another kind or malformed is InvalidClientCertificateRef
given:
  - {Gateway: kind, tls: {backend: {clientCertificateRef: {kind: ConfigMap, name: c}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: group, tls: {backend: {clientCertificateRef: {group: wrong.io, kind: Secret, name: c}}}, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {Secret: malformed, type: kubernetes.io/tls, stringData: {tls.crt: hello, tls.key: world}}
  - {Gateway: malformed, tls: {backend: {clientCertificateRef: {name: malformed}}}, listeners: [{name: web, port: 82, protocol: HTTP}]}
expect:
  Gateway/kind: {Accepted: True/Accepted, ResolvedRefs: False/InvalidClientCertificateRef}
  Gateway/group: {Accepted: True/Accepted, ResolvedRefs: False/InvalidClientCertificateRef}
  Gateway/malformed: {Accepted: True/Accepted, ResolvedRefs: False/InvalidClientCertificateRef}
---
name: a client certificate for backends needs the keys tls.crt and tls.key, whatever the Secret's type (GatewayBackendTLS.clientCertificateRef)
given:
  - {Secret: opaque, certificate: [client.test], type: Opaque}
  - {Secret: empty, type: Opaque}
  - {Gateway: good, tls: {backend: {clientCertificateRef: {name: opaque}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: bad, tls: {backend: {clientCertificateRef: {name: empty}}}, listeners: [{name: web, port: 81, protocol: HTTP}]}
expect:
  Gateway/good: {ResolvedRefs: True/ResolvedRefs}
  Gateway/bad: {Accepted: True/Accepted, ResolvedRefs: False/InvalidClientCertificateRef ~ tls.crt}
---
name: a client certificate in another namespace needs a grant from kind Gateway, and the grant is judged before the Secret
given:
  - {Gateway: gw, tls: {backend: {clientCertificateRef: {name: c, namespace: other}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: False/RefNotPermitted}
then:
  - given: [{Secret: other/c, certificate: [client.test]}]
    expect: {Gateway/gw: {ResolvedRefs: False/RefNotPermitted}}
  - given:
      - ReferenceGrant: other/g
        from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
        to: [{group: "", kind: Secret}]
    expect: {Gateway/gw: {ResolvedRefs: True/ResolvedRefs}}
---
name: of several reasons for ResolvedRefs, the Gateway's own reference comes before its listeners', and the message has both
given:
  - Gateway: gw
    tls: {backend: {clientCertificateRef: {name: missing}}}
    listeners:
      - {name: web, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: TCPRoute}]}}
expect:
  Gateway/gw: {ResolvedRefs: False/InvalidClientCertificateRef ~ missing ~ web}
---
name: an unknown infrastructure.parametersRef is Accepted=False/InvalidParameters and nothing is served (GatewayReasonInvalidParameters)
given:
  - Gateway: gw
    infrastructure: {parametersRef: {group: acme.io, kind: Parameters, name: p}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
expect:
  Gateway/gw: {Accepted: False/InvalidParameters, Programmed: False/Invalid}
  model: {ports: {}}
---
name: from files, under a foreign controllerName, an unknown infrastructure.parametersRef is a warning
given:
  - {GatewayClass: vendor, controllerName: acme.io/controller}
  - Gateway: gw
    gatewayClassName: vendor
    infrastructure: {parametersRef: {group: acme.io, kind: Parameters, name: p}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
expect:
  Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, findings: [PC0306]}
  model: {ports: {"10.0.0.1:80": [gw/web]}}
---
name: Accepted's reasons rank InvalidParameters, UnsupportedAddress, ListenersNotValid
given:
  - Gateway: gw
    infrastructure: {parametersRef: {group: acme.io, kind: Parameters, name: p}}
    addresses: [{type: acme.io/pool, value: a}]
    listeners: [{name: web, port: 80, protocol: INVALID}]
expect:
  Gateway/gw: {Accepted: False/InvalidParameters}
then:
  - given:
      - {Gateway: gw, addresses: [{type: acme.io/pool, value: a}], listeners: [{name: web, port: 80, protocol: INVALID}]}
    expect: {Gateway/gw: {Accepted: False/UnsupportedAddress}}
  - given:
      - {Gateway: gw, listeners: [{name: web, port: 80, protocol: INVALID}]}
    expect: {Gateway/gw: {Accepted: False/ListenersNotValid}}
---
# That every observedGeneration is the object's is checked in every case.
name: conditions follow the generation (Condition.observedGeneration)
given:
  - {Gateway: gw, generation: 7, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, generation: 3, parentRefs: [{name: gw}]}
expect:
  Gateway/gw: {Accepted: True/Accepted}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
---
name: a default Gateway takes the routes that ask for one, under allowedRoutes (GEP-3793)
given:
  - {Gateway: gw, defaultScope: All, listeners: &web [{name: web, port: 80, protocol: HTTP}]}
  - {Gateway: named, listeners: [{name: web, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, useDefaultGateways: All, parentRefs: [{name: named}]}
  - {HTTPRoute: other/s, useDefaultGateways: All}
  - {HTTPRoute: t, useDefaultGateways: None}
expect:
  Gateway/gw: {Accepted: True/Accepted, DefaultGateway: True/DefaultGateway, findings: [PC0316], listeners: {web: {attachedRoutes: 1}}}
  HTTPRoute/r: {parents: [{ref: named, Accepted: True/Accepted}, {ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/other/s: {parents: [{ref: gw, Accepted: False/NotAllowedByListeners}]}
  HTTPRoute/t: {parents: []}
  model: {routes: {gw/web: [r], named/web: [r]}}
then:
  - given: [{Gateway: gw, defaultScope: None, listeners: *web}]
    expect:
      Gateway/gw: {DefaultGateway: absent, findings: []}
      HTTPRoute/r: {parents: [{ref: named, Accepted: True/Accepted}]}
      model: {routes: {gw/web: [], named/web: [r]}}
