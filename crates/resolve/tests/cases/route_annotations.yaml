# The annotations of HTTPRoutes and GRPCRoutes, and what other routes mean for a redirect.
name: a route's body limit and error pages survive its policy, and an invalid limit closes it
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - &route
    HTTPRoute: r
    annotations: {portcullis.dev/max-body-size: 5Gi, portcullis.dev/error-pages: "true"}
    parentRefs: [{name: gw}]
    rules: [{backendRefs: &app [{name: app, port: 80}]}, {matches: [{path: {value: /b}}], backendRefs: *app}]
  - BackendTrafficPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    timeout: {http: {maxStreamDuration: 9s}}
expect:
  HTTPRoute/r: {findings: []}
  model:
    rule settings:
      r: {filters: [{bodyLimit: {limit: 5368709120}}], options: {errorPages: true, maxStreamDuration: 9000ms}}
then:
  - given: [{<<: *route, annotations: {portcullis.dev/keep-accept-encoding: "yes"}}]
    expect:
      HTTPRoute/r: {findings: [PC0563]}
  - given: [{<<: *route, annotations: {portcullis.dev/error-pages: "yes"}}]
    expect:
      HTTPRoute/r: {findings: [PC0562]}
      model: {rule settings: {r: {options: {maxStreamDuration: 9000ms}}}}
  - given: [{<<: *route, annotations: {portcullis.dev/max-body-size: 10m}}]
    expect: &invalid
      HTTPRoute/r:
        parents: [{ref: gw, Accepted: False/UnsupportedValue ~ max-body-size, ResolvedRefs: True/ResolvedRefs}]
        findings: [PC0561]
  - {given: [{<<: *route, annotations: {portcullis.dev/max-body-size: "0"}}], expect: *invalid}
  - {given: [{<<: *route, annotations: {portcullis.dev/max-body-size: ""}}], expect: *invalid}
  - {given: [{<<: *route, annotations: {portcullis.dev/max-body-size: 99Ei}}], expect: *invalid}
---
name: the host of a redirect is our own if a route names it, or a listener does and a route for all hosts exists
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - HTTPRoute: www
    parentRefs: &gw [{name: gw}]
    hostnames: [www.a.test]
    rules: [{filters: [{type: RequestRedirect, requestRedirect: {hostname: a.test}}]}]
expect: {model: {rule settings: {www: {options: {redirectHost: foreign}}}}}
then:
  - given: [{HTTPRoute: site, parentRefs: *gw, hostnames: [a.test], rules: &rules [{backendRefs: [{name: app, port: 80}]}]}]
    expect: &own {model: {rule settings: {www: {options: {redirectHost: own}}, site: {}}}}
  - given: [{HTTPRoute: site, parentRefs: *gw, rules: *rules}]
    expect: {model: {rule settings: {www: {}, site: {}}}}
  - given: [{Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: "*.test"}]}]
    expect: *own
