# Gateway.spec.tls.frontend (FrontendTLSConfig, FrontendTLSValidation): client certificate validation.
name: the default validation applies to HTTPS listeners and not to HTTP ones
given:
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: ca, authority: [ca.test]}
  - {ConfigMap: more, authority: [more.test]}
  - Gateway: gw
    tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}, {group: "", kind: ConfigMap, name: more}]}}}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    Accepted: True/Accepted
    Programmed: True/Programmed
    ResolvedRefs: True/ResolvedRefs
    InsecureFrontendValidationMode: absent
    listeners:
      web: {Accepted: True/Accepted, Programmed: True/Programmed}
      tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}
  model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:443": [gw/tls]}, clients: {gw/tls: [AllowValidOnly, ca, more]}}
then:
  - remove: [ConfigMap/more]
    expect:
      Gateway/gw:
        ResolvedRefs: False/ListenersNotResolved
        listeners: {tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: False/InvalidCACertificateRef ~ more}}
      model: {clients: {gw/tls: [AllowValidOnly, ca]}}
  - remove: [ConfigMap/ca]
    expect:
      Gateway/gw:
        Accepted: True/ListenersNotValid
        Programmed: True/Programmed
        listeners:
          web: {Accepted: True/Accepted, Programmed: True/Programmed}
          tls: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/InvalidCACertificateRef}
        findings: [PC0312, PC0314, PC0322, PC0606]
      model: {ports: {"10.0.0.1:80": [gw/web], "10.0.0.1:443": [gw/tls]}, clients: {}, certificates: {}}
---
name: an entry of perPort replaces the default whole
given:
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: ca, authority: [ca.test]}
  - {ClusterTrustBundle: bundle, authority: [bundle.test]}
  - Gateway: gw
    tls:
      frontend:
        default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
        perPort:
          - {port: 8443, tls: {}}
          - {port: 8444, tls: {validation: {mode: AllowInsecureFallback, caCertificateRefs: [{group: "", kind: ClusterTrustBundle, name: bundle}]}}}
    listeners:
      - {name: guarded, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: open, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: lax, port: 8444, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    InsecureFrontendValidationMode: True/ConfigurationChanged
    listeners:
      guarded: {Accepted: True/Accepted}
      open: {Accepted: True/Accepted, Programmed: True/Programmed}
      lax: {Accepted: True/Accepted, Programmed: True/Programmed}
    findings: [PC0607]
  model: {clients: {gw/guarded: [AllowValidOnly, ca], gw/lax: [AllowInsecureFallback, bundle]}}
---
name: an entry for an HTTP port is ignored, and a bad default breaks the HTTPS listener alone
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    tls:
      frontend:
        default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: none}]}}
        perPort:
          - {port: 80, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: none}]}}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid
    Programmed: True/Programmed
    listeners:
      web: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: True/ResolvedRefs}
      tls: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/InvalidCACertificateRef}
---
name: the Gateway's validation applies to its ListenerSets' HTTPS listeners, whose messages name none of the Gateway's objects
given:
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: ca, authority: [ca.test]}
  - Gateway: gw
    tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}, {group: "", kind: ConfigMap, name: secret-ca}]}}}}
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}, {name: web, port: 81, protocol: HTTP}]}
expect:
  ListenerSet/set:
    Accepted: True/Accepted
    listeners:
      tls: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: False/InvalidCACertificateRef !~ secret-ca}
      web: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {clients: {set/tls: [AllowValidOnly, ca]}}
then:
  - remove: [ConfigMap/ca]
    expect:
      ListenerSet/set:
        Accepted: True/ListenersNotValid
        listeners:
          tls: {Accepted: False/NoValidCACertificate !~ secret-ca, Programmed: False/Invalid}
          web: {Accepted: True/Accepted}
---
name: a CA certificate of another kind, or of another namespace without a grant from the Gateway
given:
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: other/ca, authority: [ca.test]}
  - Gateway: gw
    tls:
      frontend:
        default: {validation: {caCertificateRefs: [{group: "", kind: Service, name: ca}]}}
        perPort: [{port: 8443, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, namespace: other, name: ca}]}}}]
    listeners:
      - {name: kind, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: far, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    Accepted: False/ListenersNotValid
    listeners:
      kind: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/InvalidCACertificateKind}
      far: {Accepted: False/NoValidCACertificate, Programmed: False/Invalid, ResolvedRefs: False/RefNotPermitted}
then:
  - given: [{ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: ConfigMap}]}]
    expect:
      Gateway/gw: {Accepted: True/ListenersNotValid, listeners: {far: {Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}}}
      model: {clients: {gw/far: [AllowValidOnly, ca]}}
---
name: AllowInsecureFallback is reported on the Gateway while it is set
given:
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: ca, authority: [ca.test]}
  - Gateway: gw
    tls: {frontend: {default: {validation: {mode: AllowInsecureFallback, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}}
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
expect:
  Gateway/gw:
    Accepted: True/Accepted
    InsecureFrontendValidationMode: True/ConfigurationChanged
  model: {clients: {gw/tls: [AllowInsecureFallback, ca]}}
then:
  - given:
      - Gateway: gw
        tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}}
        listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
    expect: {Gateway/gw: {InsecureFrontendValidationMode: absent}}
---
name: a listener without a usable client CA keeps its port and hostname against broader listeners and later objects
given:
  - {Secret: cert, certificate: ["*.a.test"]}
  - {ConfigMap: ca, authority: [ca.test]}
  - Gateway: gw
    tls:
      frontend:
        default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
        perPort: [{port: 8443, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: none}]}}}]
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: fine, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: shut, port: 8443, protocol: HTTPS, hostname: x.a.test, tls: {certificateRefs: [{name: cert}]}}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: same, port: 8443, protocol: HTTPS, hostname: x.a.test, tls: {certificateRefs: [{name: cert}]}}]}
  - {HTTPRoute: r, parentRefs: [{name: gw, sectionName: shut}]}
expect:
  Gateway/gw: {listeners: {shut: {Accepted: False/NoValidCACertificate, Conflicted: absent, attachedRoutes: 1}}}
  ListenerSet/set: {listeners: {same: {Accepted: False/HostnameConflict, Conflicted: True/HostnameConflict}}}
  HTTPRoute/r: {parents: [{ref: gw/shut, Accepted: True/Accepted}]}
  model: {ports: {"10.0.0.1:443": [gw/fine], "10.0.0.1:8443": [gw/shut]}, certificates: {gw/fine: [cert]}}
---
# GatewayBackendTLS.clientCertificateRef.
name: all listeners of a Gateway and its ListenerSets present its client certificate to backends
given:
  - {Secret: client, certificate: [client.test]}
  - Gateway: gw
    tls: {backend: {clientCertificateRef: {name: client}}}
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: web, port: 80, protocol: HTTP}]
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: more, port: 81, protocol: HTTP}]}
  - {Gateway: other, listeners: [{name: web, port: 82, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}
  model: {client certificates: {gw/web: client, set/more: client}}
then:
  - remove: [Secret/client]
    expect:
      Gateway/gw: {Accepted: True/Accepted, Programmed: True/Programmed, ResolvedRefs: False/InvalidClientCertificateRef}
      model: {client certificates: {}}
---
name: a client certificate of another namespace needs a grant from the Gateway
given:
  - {Secret: other/client, certificate: [client.test]}
  - {Gateway: gw, tls: {backend: {clientCertificateRef: {name: client, namespace: other}}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, ResolvedRefs: False/RefNotPermitted}
  model: {client certificates: {}}
then:
  - given: [{ReferenceGrant: other/g, from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}], to: [{group: "", kind: Secret}]}]
    expect:
      Gateway/gw: {ResolvedRefs: True/ResolvedRefs}
      model: {client certificates: {gw/web: client}}
---
name: if the API server has no ClusterTrustBundles, a reference to one has an unsupported kind
given:
  - {Secret: cert, certificate: [a.test]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - Gateway: gw
    tls: {frontend: {default: {validation: {caCertificateRefs: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: b}]}}}}
    listeners:
      - {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: web, port: 80, protocol: HTTP}
  - {BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: app}], validation: {hostname: app.test, caCertificateRefs: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: b}]}}
  - {HTTPRoute: r, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: [{name: app, port: 80}]}]}
reports: {unserved: [ClusterTrustBundle]}
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/NoValidCACertificate, ResolvedRefs: False/InvalidCACertificateKind}}}
  BackendTLSPolicy/p: {ancestors: [{ref: gw, Accepted: False/NoValidCACertificate, ResolvedRefs: False/InvalidKind}]}
then:
  - reports: {unserved: []}
    expect:
      Gateway/gw: {listeners: {tls: {Accepted: False/NoValidCACertificate, ResolvedRefs: False/InvalidCACertificateRef}}}
  - given: [{ClusterTrustBundle: b, authority: [ca.test]}]
    expect:
      Gateway/gw: {listeners: {tls: {Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}}}
      BackendTLSPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}]}
