# A route on a listener that is not served stays Accepted and is counted. Its message and a finding say that nothing serves it.
name: a route on a ListenerSet that its Gateway does not allow
given:
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: extra, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{kind: ListenerSet, name: set}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  ListenerSet/set: {listeners: {extra: {attachedRoutes: 1}}}
  HTTPRoute/r:
    findings: [PC0405]
    parents:
      - ref: set
        Accepted: "True/Accepted = the route is accepted, but nothing serves the route through ListenerSet default/set (listener extra: the ListenerSet is not accepted)"
then:
  - given:
      - {Gateway: gw, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: web, port: 80, protocol: HTTP}]}
    expect:
      HTTPRoute/r: {findings: [], parents: [{ref: set, Accepted: True/Accepted = the route is accepted}]}
---
name: routes on listeners in conflict, without a certificate, or of a Gateway that is not accepted
given:
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: bare, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}
      - {name: clash, port: 81, protocol: HTTP}
      - {name: raw, port: 81, protocol: TCP}
  - {Gateway: named, addresses: [{type: NamedAddress, value: pool}], listeners: [{name: web, port: 82, protocol: HTTP}]}
  - {HTTPRoute: bare, parentRefs: [{name: gw, sectionName: bare}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {TCPRoute: raw, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: named, parentRefs: [{name: named}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: all, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: fine, parentRefs: [{name: gw, sectionName: web}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/bare: {findings: [PC0405], parents: [{ref: gw/bare, Accepted: True/Accepted ~ nothing serves ~ no usable certificate}]}
  TCPRoute/raw: {findings: [PC0405], parents: [{ref: gw, Accepted: True/Accepted ~ nothing serves ~ the listener is not accepted}]}
  HTTPRoute/named: {findings: [PC0405], parents: [{ref: named, Accepted: True/Accepted ~ nothing serves ~ the Gateway is not accepted}]}
  HTTPRoute/all: {findings: [PC0406], parents: [{ref: gw, Accepted: True/Accepted ~ only some ~ listener bare ~ listener clash}]}
  HTTPRoute/fine: {findings: [], parents: [{ref: gw/web, Accepted: True/Accepted = the route is accepted}]}
---
name: a port that cannot be bound is in the route's message, and a port that is not bound yet is not
engine: [serving]
given:
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted = the route is accepted}]}
then:
  - reports: {"10.0.0.1:80": in use}
    expect:
      HTTPRoute/r: {findings: [], parents: [{ref: gw, Accepted: True/Accepted ~ nothing serves ~ the port cannot be bound}]}
