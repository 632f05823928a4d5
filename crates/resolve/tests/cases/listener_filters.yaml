# Filters of listeners (GEP-5224): they run in list order on every request before a rule is looked for, or nothing is served.
name: filters of Gateways and ListenerSets are served in list order, none twice and none left out, and lead to their services
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - name: web
        port: 80
        protocol: HTTP
        filters:
          requests:
            - {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {path: /check, allowedHeaders: [Cookie], allowedResponseHeaders: [x-user]}, forwardBody: {maxSize: 9}, backendRef: {name: one, port: 81}}}
            - {type: ExternalAuth, externalAuth: {protocol: GRPC, grpc: {}, backendRef: {name: two, port: 82}}}
            - {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: one, port: 81}}}
      - {name: open, port: 81, protocol: HTTP, filters: {requests: []}}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners:
      - {name: web, port: 82, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: three, port: 83}}}]}}
  - {Service: one, ports: [81], endpoints: ["10.1.0.1:80"]}
  - {Service: two, ports: [82], endpoints: ["10.1.0.2:80"]}
  - {Service: three, ports: [83], endpoints: ["10.1.0.3:80"]}
expect:
  Gateway/gw:
    ResolvedRefs: True/ResolvedRefs
    listeners:
      web: {Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs, Programmed: True/Programmed}
      open: {Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}
    findings: [PC0425]
  ListenerSet/set: {Accepted: True/Accepted, listeners: {web: {Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs, Programmed: True/Programmed}}, findings: [PC0425]}
  model:
    listener filters:
      gw/web:
        - auth by one, sees [cookie] and 9 bytes, at "/check", adds [x-user]
        - auth by two, sees [] and 0 bytes, by gRPC over Http2
        - auth by one, sees [] and 0 bytes, at "", adds []
      set/web: ['auth by three, sees [] and 0 bytes, at "", adds []']
    endpoints: {"one:81": ["10.1.0.1:80"], "two:82": ["10.1.0.2:80"], "three:83": ["10.1.0.3:80"]}
then:
  - remove: [ListenerSet/set]
    expect: {model: {endpoints: {"one:81": ["10.1.0.1:80"], "two:82": ["10.1.0.2:80"]}}}
  - given: [{Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}]
    expect: {model: {listener filters: {}, endpoints: {}}}
---
name: an unresolved reference is InvalidListenerFilterRef, with its filter's index, and every request gets 500 until it resolves
given:
  - Gateway: gw
    listeners:
      - name: web
        port: 80
        protocol: HTTP
        filters:
          requests:
            - {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {allowedResponseHeaders: [x-user]}, backendRef: {name: there, port: 80}}}
            - {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {allowedResponseHeaders: [x-user]}, backendRef: {name: absent, port: 80}}}
  - {Service: there, ports: [80], endpoints: ["10.1.0.1:80"]}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: False/ListenersNotResolved ~ web
    listeners:
      web: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: "False/InvalidListenerFilterRef = filters.requests[1]: ExternalAuth: Service default/absent does not exist"}
    findings: [PC0314, PC0338]
  model: {listener filters: {gw/web: 500 filter_unresolved}, endpoints: {}}
then:
  - given: [{Service: absent, ports: [81], endpoints: ["10.1.0.2:80"]}]
    expect: {Gateway/gw: {listeners: {web: {ResolvedRefs: "False/InvalidListenerFilterRef ~ filters.requests[1]"}}}}
  - given: [{Service: absent, ports: [80], endpoints: ["10.1.0.2:80"]}]
    expect:
      Gateway/gw: {ResolvedRefs: True/ResolvedRefs, listeners: {web: {ResolvedRefs: True/ResolvedRefs}}, findings: []}
      model:
        listener filters: {gw/web: ['auth by there, sees [] and 0 bytes, at "", adds [x-user]', 'auth by absent, sees [] and 0 bytes, at "", adds [x-user]']}
        endpoints: {"there:80": ["10.1.0.1:80"], "absent:80": ["10.1.0.2:80"]}
---
name: unknown backend and extension kinds, and unusable backends, are InvalidListenerFilterRef too
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: kind, port: 80, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {group: acme.io, kind: Auth, name: a}}}]}}
      - {name: external, port: 81, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: out, port: 80}}}]}}
      - {name: speech, port: 82, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: ws, port: 80}}}]}}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: web, port: 83, protocol: HTTP, filters: {requests: [{type: ExtensionRef, extensionRef: {group: acme.io, kind: Claims, name: a}}]}}]
  - {Service: out, type: ExternalName, externalName: out.test}
  - {Service: ws, ports: [{port: 80, appProtocol: kubernetes.io/what}], endpoints: ["10.1.0.1:80"]}
expect:
  Gateway/gw:
    ResolvedRefs: False/ListenersNotResolved
    listeners:
      kind: {Accepted: True/Accepted, ResolvedRefs: "False/InvalidListenerFilterRef ~ filters.requests[0] ~ Auth default/a"}
      external: {Accepted: True/Accepted, ResolvedRefs: "False/InvalidListenerFilterRef ~ filters.requests[0] ~ out"}
      speech: {Accepted: True/Accepted, ResolvedRefs: "False/InvalidListenerFilterRef ~ filters.requests[0] ~ ws"}
  ListenerSet/set:
    Accepted: True/Accepted
    listeners: {web: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: "False/InvalidListenerFilterRef ~ filters.requests[0] ~ Claims a"}}
    findings: [PC0338]
  model: {listener filters: {gw/kind: 500 filter_unresolved, gw/external: 500 filter_unresolved, gw/speech: 500 filter_unresolved, set/web: 500 filter_unresolved}}
---
name: a service in another namespace needs a ReferenceGrant, for Gateways and for ListenerSets each, which is judged before anything else
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 80, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, namespace: other, port: 80}}}]}}]
  - ListenerSet: set
    parentRef: {name: gw}
    listeners: [{name: web, port: 81, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, namespace: other, port: 80}}}]}}]
expect:
  Gateway/gw: {listeners: {web: {Accepted: True/Accepted, ResolvedRefs: "False/RefNotPermitted = filters.requests[0]: ExternalAuth: the reference to Service other/auth is not permitted by a ReferenceGrant"}}, findings: [PC0314, PC0503]}
  ListenerSet/set: {listeners: {web: {ResolvedRefs: False/RefNotPermitted}}}
  model: {listener filters: {gw/web: 500 filter_unresolved, set/web: 500 filter_unresolved}}
then:
  - given:
      - {Service: other/auth, ports: [80], endpoints: ["10.1.0.1:80"]}
      - {ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: Service}]}
    expect:
      Gateway/gw: {listeners: {web: {ResolvedRefs: True/ResolvedRefs}}}
      ListenerSet/set: {listeners: {web: {ResolvedRefs: False/RefNotPermitted}}}
      model: {listener filters: {gw/web: ['auth by auth, sees [] and 0 bytes, at "", adds []'], set/web: 500 filter_unresolved}, endpoints: {"auth:80": ["10.1.0.1:80"]}}
  - given: [{ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: ListenerSet, namespace: default}], to: [{group: "", kind: Service}]}]
    expect:
      Gateway/gw: {listeners: {web: {ResolvedRefs: False/RefNotPermitted}}}
      ListenerSet/set: {listeners: {web: {ResolvedRefs: True/ResolvedRefs}}}
---
name: filters on L4 listeners are InvalidListenerFilter; admission allows them on ListenerSets
given:
  - {Secret: cert, certificate: [a.test]}
  - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - ListenerSet: set
    parentRef: {name: gw}
    listeners:
      - {name: tcp, port: 81, protocol: TCP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, port: 80}}}]}}
      - {name: tls, port: 82, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: cert}]}, filters: {requests: []}}
      - {name: https, port: 83, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}, filters: {requests: []}}
expect:
  ListenerSet/set:
    Accepted: True/ListenersNotValid
    listeners:
      tcp: {Accepted: False/InvalidListenerFilter ~ TCP, Programmed: False/Invalid, ResolvedRefs: True/ResolvedRefs}
      tls: {Accepted: False/InvalidListenerFilter ~ TLS, Programmed: False/Invalid}
      https: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:83": [set/https]}}
---
name: an invalid filter is InvalidListenerFilter, with its index; the listener keeps its hosts and responds with 500, so that no broader one serves them unfiltered
given:
  - Gateway: gw
    listeners:
      - {name: all, port: 80, protocol: HTTP}
      - name: guarded
        port: 80
        protocol: HTTP
        hostname: guarded.test
        filters:
          requests:
            - {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {allowedResponseHeaders: [x-user]}, backendRef: {name: auth, port: 80}}}
            - {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {allowedHeaders: ["x user"]}, backendRef: {name: auth, port: 80}}}
  - {Service: auth, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.2:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], hostnames: [guarded.test], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid
    Programmed: True/Programmed
    listeners:
      all: {Accepted: True/Accepted, attachedRoutes: 1}
      guarded: {Accepted: "False/InvalidListenerFilter ~ filters.requests[1] ~ x user", Programmed: False/Invalid, ResolvedRefs: True/ResolvedRefs, attachedRoutes: 1}
    findings: [PC0312, PC0337]
  model: {ports: {"10.0.0.1:80": [gw/all, gw/guarded]}, listener filters: {gw/guarded: 500 filter_unresolved}}
---
name: a filter that lists a control header, such as Host, is invalid
given:
  - Gateway: gw
    listeners: [{name: other, port: 81, protocol: HTTP}, {name: web, port: 80, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {allowedResponseHeaders: [Host, x-user]}, backendRef: {name: auth, port: 80}}}]}}]
  - {Service: auth, ports: [80], endpoints: ["10.1.0.1:80"]}
expect:
  Gateway/gw: {listeners: {web: {Accepted: "False/InvalidListenerFilter ~ filters.requests[0] ~ control header ~ Host", ResolvedRefs: True/ResolvedRefs}}, findings: [PC0312, PC0337, PC0339]}
  model: {listener filters: {gw/web: 500 filter_unresolved}}
---
name: a BackendTLSPolicy applies to the backends of listener filters, and their Gateways are its ancestors
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 80, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, port: 80}}}]}}]
  - {Gateway: other, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 90, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: other}, listeners: [{name: x, port: 81, protocol: HTTP, filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, port: 80}}}]}}]}
  - {Service: auth, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: auth}], validation: {wellKnownCACertificates: System, hostname: auth.test}}
expect:
  BackendTLSPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}, {ref: other, Accepted: True/Accepted}]}
  model: {tls: {"auth:80": [auth.test, from System]}}
then:
  - given: [{BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: auth}], validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: absent}], hostname: auth.test}}]
    expect:
      Gateway/gw: {listeners: {web: {ResolvedRefs: True/ResolvedRefs}}, findings: [PC0506]}
      model: {listener filters: {gw/web: 500 filter_unresolved, set/x: 500 filter_unresolved}, endpoints: {}}
  - remove: [ListenerSet/set, BackendTLSPolicy/p]
    expect: {model: {listener filters: {gw/web: ['auth by auth, sees [] and 0 bytes, at "", adds []']}}}
