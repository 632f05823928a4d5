# ReferenceGrant: "Support: Core"; a reference into another namespace works while a grant there permits it, and no longer.
name: deleting a grant breaks each reference that it permitted, with the same message as for a missing target, and restoring it repairs them
given:
  - {Secret: other/cert, certificate: [a.test]}
  - {Secret: other/client, certificate: [client.test]}
  - {ConfigMap: other/ca, authority: [ca.test]}
  - {Service: other/app, ports: [80, {name: udp, port: 81, protocol: UDP}], endpoints: ["10.1.0.1:80"]}
  - {Service: near, ports: [80], endpoints: ["10.1.0.2:80"]}
  - Gateway: gw
    tls:
      backend: {clientCertificateRef: {name: client, namespace: other}}
      frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca, namespace: other}]}}}
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: other}]}}
      - {name: tls, port: 9443, protocol: TLS, tls: {mode: Passthrough}}
      - {name: tcp, port: 9000, protocol: TCP}
      - {name: udp, port: 9000, protocol: UDP}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: more, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: other}]}}]}
  - {HTTPRoute: http, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
  - HTTPRoute: copied
    parentRefs: [{name: gw, sectionName: web}]
    rules: [{matches: [{path: {value: /copied}}], filters: [{type: RequestMirror, requestMirror: {backendRef: {name: app, namespace: other, port: 80}}}], backendRefs: [{name: near, port: 80}]}]
  - HTTPRoute: asked
    parentRefs: [{name: gw, sectionName: web}]
    rules: [{matches: [{path: {value: /asked}}], filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: app, namespace: other, port: 80}, http: {}}}], backendRefs: [{name: near, port: 80}]}]
  - {GRPCRoute: grpc, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
  - {TLSRoute: through, hostnames: [a.test], parentRefs: [{name: gw, sectionName: tls}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
  - {TCPRoute: stream, parentRefs: [{name: gw, sectionName: tcp}], rules: [{backendRefs: [{name: app, namespace: other, port: 80}]}]}
  - {UDPRoute: flow, parentRefs: [{name: gw, sectionName: udp}], rules: [{backendRefs: [{name: app, namespace: other, port: 81}]}]}
  - &routes
    ReferenceGrant: other/routes
    from:
      - {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}
      - {group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: default}
      - {group: gateway.networking.k8s.io, kind: TLSRoute, namespace: default}
      - {group: gateway.networking.k8s.io, kind: TCPRoute, namespace: default}
      - {group: gateway.networking.k8s.io, kind: UDPRoute, namespace: default}
    to: [{group: "", kind: Service}]
  - &listeners
    ReferenceGrant: other/listeners
    from:
      - {group: gateway.networking.k8s.io, kind: Gateway, namespace: default}
      - {group: gateway.networking.k8s.io, kind: ListenerSet, namespace: default}
    to: [{group: "", kind: Secret}, {group: "", kind: ConfigMap}]
expect: &permitted
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: True/ResolvedRefs
    listeners: {https: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}
  ListenerSet/set: {Accepted: True/Accepted, Programmed: True/Programmed, listeners: {more: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}}}
  HTTPRoute/http: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/copied: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  HTTPRoute/asked: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  GRPCRoute/grpc: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  TLSRoute/through: {parents: [{ref: gw/tls, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  TCPRoute/stream: {parents: [{ref: gw/tcp, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  UDPRoute/flow: {parents: [{ref: gw/udp, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
  model:
    rules: {http: ["app:80 1"], copied: ["near:80 1"], asked: ["near:80 1"], grpc: ["app:80 http2 1"]}
    shares: {gw/web: {}, gw/https: {}, set/more: {}, gw/tls: {through: app:80 1}, gw/tcp: {stream: app:80 1}, gw/udp: {flow: app:81 1}}
    certificates: {gw/https: [cert], set/more: [cert]}
    clients: {gw/https: [AllowValidOnly, ca], set/more: [AllowValidOnly, ca]}
    client certificates: {gw/web: client, gw/https: client, gw/tls: client, gw/tcp: client, gw/udp: client, set/more: client}
then:
  - remove: [ReferenceGrant/other/routes, ReferenceGrant/other/listeners]
    expect: &refused
      Gateway/gw:
        ResolvedRefs: False/RefNotPermitted
        listeners: {https: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/RefNotPermitted ~ not permitted}}
      ListenerSet/set: {listeners: {more: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/RefNotPermitted ~ not permitted}}}
      HTTPRoute/http: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      HTTPRoute/copied: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      HTTPRoute/asked: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      GRPCRoute/grpc: {parents: [{ref: gw/web, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      TLSRoute/through: {parents: [{ref: gw/tls, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      TCPRoute/stream: {parents: [{ref: gw/tcp, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      UDPRoute/flow: {parents: [{ref: gw/udp, Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted = the reference to Service other/app is not permitted by a ReferenceGrant}]}
      model: &nothing
        rules: {http: ["500 backend_invalid 1"], copied: ["near:80 1"], asked: [500 backend_invalid], grpc: ["500 backend_invalid 1"]}
        shares: {gw/web: {}, gw/https: {}, set/more: {}, gw/tls: {through: 500 backend_invalid 1}, gw/tcp: {stream: 500 backend_invalid 1}, gw/udp: {flow: 500 backend_invalid 1}}
        endpoints: {"near:80": ["10.1.0.2:80"]}
        certificates: {}
        client certificates: {}
  - remove: [Service/other/app, Secret/other/cert, Secret/other/client, ConfigMap/other/ca]
    expect: *refused
  - given:
      - {Secret: other/cert, certificate: [a.test]}
      - {Secret: other/client, certificate: [client.test]}
      - {ConfigMap: other/ca, authority: [ca.test]}
      - {Service: other/app, ports: [80, {name: udp, port: 81, protocol: UDP}], endpoints: ["10.1.0.1:80"]}
      - *routes
      - *listeners
    expect: *permitted
