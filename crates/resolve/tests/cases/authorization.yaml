# What makes the `authorization` of a SecurityPolicy invalid. The end-to-end tests check what the rules do.
name: a rule that could never match is invalid, since a Deny rule would have no effect
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - SecurityPolicy: p
    targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    jwt: {providers: [{name: login, remoteJWKS: {uri: "https://login.test/keys"}}]}
    authorization: {rules: [{action: Deny, principal: {jwt: {provider: typo, scopes: [a]}}}]}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.jwt has no provider "typo"}]}
then:
  - given: [{SecurityPolicy: p, targetRefs: *r, authorization: {rules: [{action: Deny, cel: "true", operation: {path: {value: admin}}}]}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ the path does not begin with a slash}]}}
  - given: [{SecurityPolicy: p, targetRefs: *r, authorization: {rules: [{action: Deny, cel: "true", operation: {path: {value: "/a?b"}}}]}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ the path has a query}]}}
  - given: [{SecurityPolicy: p, targetRefs: *r, authorization: {rules: [{action: Deny, cel: "request.method =="}]}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ the expression cannot be parsed}]}}
  - given: [{SecurityPolicy: p, targetRefs: *r, authorization: {rules: [{action: Deny, cel: "response.code == 200"}]}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ the attribute response.code is not supported}]}}
  - given:
      - SecurityPolicy: p
        targetRefs: *r
        jwt: {providers: [{name: login, remoteJWKS: {uri: "https://login.test/keys"}}]}
        authorization: {rules: [{action: Deny, principal: {jwt: {provider: login, claims: [{name: example.com/role, values: [a]}]}}}]}
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/IgnoredField ~ a claim with this whole name}]}}
---
name: the rules of a TCPRoute can match only the client's address
given:
  - {Gateway: gw, listeners: [{name: tcp, port: 81, protocol: TCP}]}
  - {Service: app, ports: [80]}
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - SecurityPolicy: p
    targetRefs: &t [{group: gateway.networking.k8s.io, kind: TCPRoute, name: t}]
    authorization: {rules: [{action: Allow, principal: &office {clientCIDRs: [192.0.2.0/24]}}]}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}]}
then:
  - given: [{SecurityPolicy: p, targetRefs: *t, authorization: {rules: [{action: Allow, principal: *office, operation: {methods: [GET]}}]}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ can only be authorized by clientCIDRs}]}}
---
name: a UDPRoute is a target, and an invalid policy closes it
given:
  - {Gateway: gw, listeners: [{name: dns, port: 53, protocol: UDP}]}
  - {Service: app, ports: [{port: 53, protocol: UDP}]}
  - {UDPRoute: u, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 53}]}]}
  - SecurityPolicy: p
    targetRefs: &u [{group: gateway.networking.k8s.io, kind: UDPRoute, name: u}]
    authorization: {rules: [{action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}]}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}]}
  model: {l4 authorizations: {u: p}}
then:
  - given: [{SecurityPolicy: p, targetRefs: *u, authorization: {rules: [{action: Allow, principal: {headers: [{name: a, values: [b]}]}}]}}]
    expect:
      SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ a UDPRoute can only be authorized by clientCIDRs}]}
      model: {shares: {gw/dns: {u: 500 filter_unresolved 1}}}
---
name: a merged policy's rules may name a JWT provider of its parent
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
  - SecurityPolicy: parent
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    jwt: {providers: [{name: login, remoteJWKS: {uri: "https://login.test/keys"}}]}
  - SecurityPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    mergeType: JSONMerge
    authorization: {rules: [{action: Allow, principal: {jwt: {provider: login, scopes: [a]}}}]}
expect:
  SecurityPolicy/p: {findings: []}
then:
  - remove: [SecurityPolicy/parent]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.jwt has no provider "login"}]}}
---
name: locations need client IP detection without trustedCIDRs, and a database with their fields
given:
  - {GatewayClass: geo, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: geo}}
  - {EnvoyProxy: geo, geoIP: {provider: {type: MaxMind, maxMind: {asnDbSource: &file {local: {path: /a.mmdb}}}}}}
  - {Gateway: gw, gatewayClassName: geo, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - SecurityPolicy: p
    targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    authorization: {rules: [{action: Allow, principal: {clientIPGeoLocations: [{country: SE}]}}]}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ needs a ClientTrafficPolicy with clientIPDetection}]}
then:
  - given: [{ClientTrafficPolicy: c, targetRefs: *gw, clientIPDetection: {xForwardedFor: {trustedCIDRs: [10.0.0.0/8]}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ trustedCIDRs}]}}
  - given: [{ClientTrafficPolicy: c, targetRefs: *gw, clientIPDetection: {directSourceIP: {}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ needs countryDbSource or cityDbSource}]}}
  - given: [{EnvoyProxy: geo, geoIP: {provider: {type: MaxMind, maxMind: {cityDbSource: *file}}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}]}}
  # The default host depends on the routes, whose locations depend on this policy.
  - given: [{ClientTrafficPolicy: c, targetRefs: *gw, clientIPDetection: {directSourceIP: {}}, http1: {http10: {useDefaultHost: true}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}]}}
