# An invalid object keeps the traffic that it covers and fails it, so nothing falls through to an unprotected route.
name: a route that is invalid as a whole keeps its matches and does not count as attached
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: admin
    parentRefs: [{name: gw}]
    rules:
      - matches: [{path: {value: /admin}}]
        filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, http: {allowedHeaders: [x y]}}}]
expect:
  HTTPRoute/admin: {parents: [{ref: gw, Accepted: False/UnsupportedValue}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 0}}}
  model: {routes: {gw/web: [admin]}, rules: {admin: [500 rule_invalid]}}
then:
  - given: [{HTTPRoute: admin, parentRefs: [{name: gw}]}]
    expect: {Gateway/gw: {listeners: {web: {attachedRoutes: 1}}}}
---
name: a rejected route keeps its matches only where a valid one of its namespace could attach
engine: [cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: admin, rejected: alone, parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}], rules: [{filter: []}]}
  - {HTTPRoute: other/admin, rejected: alone, parentRefs: [{name: gw, namespace: default}], rules: [{filter: []}]}
expect:
  HTTPRoute/admin: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ unknown field filter}], findings: [PC0254]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 0}}}
  model: {routes: {gw/web: [admin]}, rules: {admin: [500 rule_invalid]}}
then:
  - remove: [HTTPRoute/admin]
    expect: {model: {routes: {gw/web: []}}}
---
name: an invalid match of a protected rule is widened to its valid parts; that of an unprotected rule is dropped
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: protected
    parentRefs: [{name: gw}]
    rules:
      - matches: &matches
          - {path: {type: RegularExpression, value: "/admin/(.*"}}
          - {path: {value: /api}, method: POST, headers: [{type: RegularExpression, name: a, value: "("}]}
        filters: [{type: ExtensionRef, extensionRef: {group: example.com, kind: Login, name: x}}]
  - {HTTPRoute: open, parentRefs: [{name: gw}], rules: [{matches: *matches}]}
expect:
  model: {matches: {protected: [[RegularExpression /admin/.*, PathPrefix /api/ POST]]}}
---
name: a listener with an invalid minimum TLS version and a rejected ListenerSet keep their hostnames from a broader listener
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: all, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: value, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "1.3"}}}
      - {name: prefix, port: 443, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: cert}], options: {portculis.dev/minimumVersion: TLSv1_3}}}
  - {Secret: cert, certificate: [a.test]}
  - {ListenerSet: set, rejected: alone, parentRef: {name: gw}, listeners: [{name: web, port: "80", protocol: HTTP, hostname: Admin.test, filter: {}}]}
expect:
  Gateway/gw:
    attachedListenerSets: 0
    listeners: {value: {Accepted: False/UnsupportedValue}, prefix: {Accepted: False/UnsupportedValue ~ misspelt}}
  model:
    ports: {"10.0.0.1:80": [gw/web, set/listener-0], "10.0.0.1:443": [gw/all, gw/value, gw/prefix]}
    certificates: {gw/all: [cert]}
    listener filters: {set/listener-0: 500 filter_unresolved, gw/value: 500 filter_unresolved, gw/prefix: 500 filter_unresolved}
---
name: a rejected ListenerSet's listener with tls and the protocol HTTP keeps its hostname for HTTPS too
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: Same}}
    listeners: [{name: all, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
  - {Secret: cert, certificate: [admin.test]}
  - {ListenerSet: set, rejected: alone, parentRef: {name: gw}, listeners: [{name: web, port: 443, protocol: HTTP, hostname: admin.test, tls: {certificateRefs: [{name: cert}]}}]}
expect:
  Gateway/gw: {attachedListenerSets: 0}
  model:
    ports: {"10.0.0.1:443": [gw/all, set/listener-0, set/listener-0-https]}
    certificates: {gw/all: [cert]}
---
name: a BackendTLSPolicy that misses its backend by a typo does not leave it in plaintext
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [{name: https, port: 443}], endpoints: ["10.1.0.1:443"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 443}]}]}
  - {BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: app, sectionName: htps}], validation: &valid {hostname: a.test, wellKnownCACertificates: System}}
expect: &closed {model: {rules: {r: [500 backend_guarded 1]}}}
then:
  - given: [{BackendTLSPolicy: p, targetRefs: [{group: core, kind: Service, name: app}], validation: *valid}]
    expect: *closed
  - given: [{BackendTLSPolicy: p, rejected: alone, targetRefs: [{kind: service, name: app}], validation: *valid}]
    expect: *closed
  - given: [{BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: elsewhere}], validation: *valid}]
    expect: {model: {rules: {r: [app:443 1]}}}
---
name: the Gateways of a class with invalid parameters keep its last good settings, or serve nothing
given:
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
expect:
  Gateway/gw: {Accepted: Unknown/Pending}
  model: {ports: {}}
then:
  - given: [{EnvoyProxy: p, preserveRouteOrder: true}]
    expect: &served {model: {ports: {"10.0.0.1:80": [gw/web]}, route order: {gw/web: as written}}}
  - given: [{EnvoyProxy: p, telemetry: {accessLog: {settings: [{format: {type: Text, text: "%RESPONSE_COD%"}, sinks: [{type: File, file: {path: /dev/stdout}}]}]}}}]
    expect: *served
  - remove: [EnvoyProxy/p]
    expect: *served
  - given: [{GatewayClass: portcullis}]
    expect: {Gateway/gw: {Accepted: True/Accepted}}
  - given: [{GatewayClass: portcullis, controllerName: example.com/other, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxi, name: p}}]
    expect: {GatewayClass/portcullis: {Accepted: False/InvalidParameters}, model: {ports: {}}}
---
name: a filter that the engine does not support makes its rule or listener respond with 500
engine: [without-filters]
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - name: auth
        port: 81
        protocol: HTTP
        filters: {requests: [&auth {type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: app, port: 80}}}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw, sectionName: web}]
    rules:
      - {matches: [{path: {value: /admin}}], filters: [*auth], backendRefs: [{name: app, port: 80}]}
      - matches: [{path: {value: /backend}}]
        backendRefs: [{name: app, port: 80, filters: [&headers {type: RequestHeaderModifier, requestHeaderModifier: {remove: [x-user]}}]}]
      - filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]
  - GRPCRoute: g
    parentRefs: [{name: gw, sectionName: web}]
    rules: [{filters: [*headers], backendRefs: [{name: app, port: 80}]}]
expect:
  Gateway/gw:
    listeners:
      web: {Accepted: True/Accepted}
      auth: {Accepted: "False/InvalidListenerFilter = filters.requests[0]: filter ExternalAuth is not supported by this engine"}
  HTTPRoute/r:
    parents:
      - ref: gw/web
        Accepted: True/Accepted
        PartiallyInvalid: "True/UnsupportedValue = Dropped Rule 0: filter ExternalAuth is not supported by this engine; Dropped Rule 1: filter RequestHeaderModifier is not supported by this engine"
  GRPCRoute/g:
    parents: [{ref: gw/web, Accepted: False/UnsupportedValue = filter RequestHeaderModifier is not supported by this engine}]
  model:
    listener filters: {gw/auth: 500 filter_unresolved}
    rules: {g: [500 rule_invalid], r: [500 rule_invalid, 500 rule_invalid, redirect 302 https]}
