# The annotations portcullis.dev/require, require-except and address-namespaces.
name: a named rule is blocked while it lacks a required protection, or has one that lets everyone pass or fails open
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - HTTPRoute: r
    annotations: {portcullis.dev/require: "admin: authentication or authorization"}
    parentRefs: [{name: gw}]
    rules: [{name: admin, matches: [{path: {value: /admin}}], backendRefs: &app [{name: app, port: 80}]}, {backendRefs: *app}]
expect: &blocked
  HTTPRoute/r:
    parents:
      - Accepted: True/Accepted
        ResolvedRefs: "False/ProtectionMissing = rule admin is blocked, because it lacks what the HTTPRoute requires: authentication or authorization"
    findings: [PC0565]
  model: {rules: {r: [500 filter_unresolved, "app:80 1"]}}
then:
  - given:
      - SecurityPolicy: p
        targetRefs: &route [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
        extAuth: {http: {backendRefs: *app}}
    expect: &served
      HTTPRoute/r: {parents: [{ResolvedRefs: True/ResolvedRefs}], findings: []}
      model: {rules: {r: ["app:80 1", "app:80 1"]}}
  - {given: [{SecurityPolicy: p, targetRefs: *route, extAuth: {failOpen: true, http: {backendRefs: *app}}}], expect: *blocked}
  - {given: [{SecurityPolicy: p, targetRefs: *route, jwt: {providers: &idp [{name: idp, remoteJWKS: {uri: "https://idp.test/"}}]}}], expect: *served}
  - {given: [{SecurityPolicy: p, targetRefs: *route, jwt: {optional: true, providers: *idp}}], expect: *blocked}
  - {given: [{SecurityPolicy: p, targetRefs: *route, authorization: {defaultAction: Allow}}], expect: *blocked}
  - {given: [{SecurityPolicy: p, targetRefs: *route, authorization: {rules: [{action: Allow, principal: {clientCIDRs: [0.0.0.0/0]}}]}}], expect: *blocked}
  - {given: [{SecurityPolicy: p, targetRefs: *route, authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}}], expect: *served}
  - {remove: [SecurityPolicy/p], expect: *blocked}
---
name: a mistake in the requirement blocks the route
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - &route {HTTPRoute: r, annotations: {example.com/require: x, require: review}, labels: {require: authentication}, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect: {model: {rules: {r: ["app:80 1"]}}}
then:
  - given: [{<<: *route, annotations: {portcullis.dev/require: authn}}]
    expect: &blocked
      HTTPRoute/r: {parents: [{ResolvedRefs: False/InvalidAnnotation}], findings: [PC0564]}
      model: {rules: {r: [500 filter_unresolved]}}
  - {given: [{<<: *route, annotations: {require: authentication}}], expect: *blocked}
  - {given: [{<<: *route, annotations: {gateway.portcullis.dev/require: authentication}}], expect: *blocked}
  - {given: [{<<: *route, annotations: {portcullis.dev/require: ""}}], expect: *blocked}
  - {given: [{<<: *route, annotations: {portcullis.dev/require: "gone: authentication"}}], expect: *blocked}
  - {given: [{<<: *route, annotations: {portcullis.dev/requires: authentication}}], expect: *blocked}
  - {given: [{<<: *route, annotations: {portculis.io/require: authentication}}], expect: *blocked}
  - {given: [{<<: *route, annotations: {portcullis.dev/require-authentication: "true"}}], expect: *blocked}
  - {given: [{<<: *route, labels: {portcullis.dev/require: authentication}}], expect: *blocked}
---
name: a Gateway's requirement covers all routes but redirects and challenges, and only the Gateway can exempt one
given:
  - &gateway
    Gateway: gw
    annotations: {portcullis.dev/require: authorization, portcullis.dev/require-except: "*.public.test, HTTPRoute/default/listed"}
    allowedListeners: {namespaces: {from: All}}
    listeners: [{name: web, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}]
  - {ListenerSet: set, annotations: &own {portcullis.dev/require-except: a.test}, parentRef: {name: gw}, listeners: [{name: more, port: 82, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: public, parentRefs: &gw [{name: gw}], hostnames: [a.public.test], rules: &app [{backendRefs: &to [{name: app, port: 80}]}]}
  - {HTTPRoute: listed, parentRefs: *gw, hostnames: [b.test], rules: *app}
  - {HTTPRoute: mixed, parentRefs: *gw, hostnames: [b.public.test, c.test], rules: *app}
  - HTTPRoute: r
    annotations: *own
    parentRefs: [{kind: ListenerSet, name: set}]
    hostnames: [a.test]
    rules:
      - {backendRefs: *to}
      - {matches: [{path: {value: /old}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}
      - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: *to}
      - {matches: [{path: {value: /.well-known/acme-challenge}}, {path: {value: /more}}], backendRefs: *to}
      - matches: [{path: {value: /.well-known/acme-challenge/x}}]
        filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
        backendRefs: *to
  - {TCPRoute: tcp, parentRefs: *gw, rules: *app}
expect:
  TCPRoute/tcp: &blocked {parents: [{ResolvedRefs: False/ProtectionMissing ~ the Gateway}]}
  model:
    rules:
      public: ["app:80 1"]
      listed: ["app:80 1"]
      mixed: [500 filter_unresolved]
      r: [500 filter_unresolved, redirect 302 https, "app:80 1", 500 filter_unresolved, 500 filter_unresolved]
then:
  - given:
      - SecurityPolicy: p
        targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
        authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}
    expect: {TCPRoute/tcp: &served {parents: [{ResolvedRefs: True/ResolvedRefs}]}, HTTPRoute/r: *served}
  - given: [{<<: *gateway, annotations: {portcullis.dev/require: "tcp: authentication"}}]
    expect: {TCPRoute/tcp: *blocked, HTTPRoute/r: *served}
  - given: [{<<: *gateway, annotations: {portcullis.dev/require: authorisation}}]
    expect: &invalid {Gateway/gw: {ResolvedRefs: False/InvalidAnnotation, findings: [PC0564]}, HTTPRoute/r: *blocked}
  - {given: [{<<: *gateway, annotations: {portcullis.dev/require-except: public.test}}], expect: *invalid}
---
name: a requirement is met by the listener's client certificates, and by verified TLS to backends
given:
  - Gateway: gw
    tls: {frontend: {default: {validation: {caCertificateRefs: &ca [{group: "", kind: ConfigMap, name: ca}]}}}}
    listeners: [{name: web, port: 80, protocol: HTTP}, {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
  - {Secret: cert, certificate: [a.test]}
  - {ConfigMap: ca, authority: [a.test]}
  - {Service: app, ports: [80]}
  - {BackendTLSPolicy: p, targetRefs: [{group: "", kind: Service, name: app}], validation: {hostname: a.test, caCertificateRefs: *ca}}
  - HTTPRoute: r
    annotations: {portcullis.dev/require: "client-certificate, backend-tls"}
    parentRefs: [{name: gw, sectionName: web}, {name: gw, sectionName: tls}]
    rules: [{backendRefs: [{name: app, port: 80}]}]
expect:
  HTTPRoute/r: {parents: [&web {ref: gw/web, ResolvedRefs: False/ProtectionMissing ~ client-certificate}, {ref: gw/tls, ResolvedRefs: True/ResolvedRefs}]}
then:
  - remove: [BackendTLSPolicy/p]
    expect: {HTTPRoute/r: {parents: [*web, {ref: gw/tls, ResolvedRefs: False/ProtectionMissing ~ backend-tls}]}}
---
name: only the listed namespaces may name addresses, in a Backend, an EndpointSlice or a mirror
given:
  - &gateway
    Gateway: gw
    annotations: {portcullis.dev/address-namespaces: egress}
    listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
  - {Backend: other/b, endpoints: [{ip: {address: 10.1.0.1, port: 80}}]}
  - {Service: other/slice, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: other/pods, ports: [80], selector: {app: a}}
  - EndpointSlice: other/pods-1
    labels: {kubernetes.io/service-name: pods, endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io}
    addressType: IPv4
    endpoints: [{addresses: [10.1.0.2]}]
    ports: [{port: 80}]
  - HTTPRoute: other/r
    parentRefs: [{name: gw, namespace: default}]
    rules:
      - {backendRefs: &pods [{name: pods, port: 80}]}
      - {matches: [{path: {value: /a}}], backendRefs: [&backend {group: gateway.envoyproxy.io, kind: Backend, name: b}]}
      - {matches: [{path: {value: /b}}], backendRefs: [{name: slice, port: 80}]}
      - {matches: [{path: {value: /c}}], backendRefs: *pods, filters: [{type: RequestMirror, requestMirror: {backendRef: *backend}}]}
expect: &blocked
  HTTPRoute/other/r:
    parents: [{ResolvedRefs: False/RefNotPermitted ~ Backend/other/b ~ EndpointSlice/other/slice-1}]
    findings: [PC0566]
  model: {rules: {r: ["pods:80 1", 500 filter_unresolved, 500 filter_unresolved, 500 filter_unresolved]}}
then:
  - given: [{<<: *gateway, annotations: {portcullis.dev/address-namespaces: "egress, other"}}]
    expect: {HTTPRoute/other/r: {findings: []}}
  - given: [{GatewayClass: portcullis, controllerName: portcullis.dev/gateway-controller, annotations: {portcullis.dev/address-namespaces: ""}}]
    expect: *blocked
---
name: a list of host owners without an entry is a warning
given:
  - {Gateway: gw, annotations: {portcullis.dev/host-owners: owners}, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ConfigMap: owners, data: {hosts: "# none"}}
expect: {Gateway/gw: {ResolvedRefs: True/ResolvedRefs, findings: [PC0394]}}
