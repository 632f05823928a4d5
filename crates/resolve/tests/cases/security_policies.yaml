# Precedence, merging, references and services of SecurityPolicies and EnvoyExtensionPolicies.
name: a route's policy replaces the Gateway's whole, which is reported if it drops authentication
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Secret: users, stringData: {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
  - {HTTPRoute: a, parentRefs: [{name: gw}], rules: &redirect [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {HTTPRoute: b, parentRefs: [{name: gw}], rules: *redirect}
  - {SecurityPolicy: wide, basicAuth: {users: {name: users}}, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
  - {SecurityPolicy: own, csrf: {}, targetRefs: &a [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}]}
expect:
  SecurityPolicy/wide: {ancestors: [{ref: gw, Accepted: True/Accepted, Overridden: True/Overridden ~ HTTPRoute/default/a}], findings: []}
  SecurityPolicy/own: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: [PC0483]}
  model: {policies: {gw/web: {a: [own over wide], b: [wide]}}, filters: {a: [[csrf]], b: [[basicAuth]]}}
then:
  - given: [{SecurityPolicy: own, csrf: {}, mergeType: JSONMerge, targetRefs: *a}]
    expect:
      SecurityPolicy/wide: {ancestors: [{ref: gw, Accepted: True/Accepted, Merged: True/Merged ~ HTTPRoute/default/a}]}
      SecurityPolicy/own: {findings: []}
      model:
        filters: {a: [[csrf, basicAuth]], b: [[basicAuth]]}
        provenance:
          a: ['basicAuth.users.name = "users" from wide', "csrf = {} from own"]
          b: ['basicAuth.users.name = "users" from wide']
  - remove: [Secret/users]
    expect:
      SecurityPolicy/wide: {findings: [PC0510]}
      SecurityPolicy/own: {findings: [PC0510]}
      model: {rules: {a: [500 filter_unresolved], b: [500 filter_unresolved]}}
---
name: of two policies on one target the older is enforced, even if it is invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {SecurityPolicy: old, created: 2026-01-01, csrf: {}, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
  - {SecurityPolicy: new, created: 2026-01-02, authorization: {}, targetRefs: *r}
expect:
  SecurityPolicy/new: {ancestors: [{ref: gw, Accepted: False/Conflicted ~ default/old}], findings: [PC0512]}
  model: {filters: {r: [[csrf]]}}
then:
  - given: [{SecurityPolicy: old, created: 2026-01-01, basicAuth: {users: {name: absent}}, targetRefs: *r}]
    expect: {model: {rules: {r: [500 filter_unresolved]}}}
---
name: a reference is resolved in the namespace of the policy that wrote it, and elsewhere only with a grant
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {Secret: users, stringData: {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
  - {HTTPRoute: other/r, parentRefs: [{name: gw, namespace: default}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {SecurityPolicy: wide, basicAuth: {users: {name: users, namespace: default}}, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
  - {SecurityPolicy: other/own, csrf: {}, mergeType: JSONMerge, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
expect: {SecurityPolicy/other/own: {findings: []}, model: {filters: {r: [[csrf, basicAuth]]}}}
then:
  # The reference inherits the parent's namespace field, but not the parent's permissions.
  - given: [{SecurityPolicy: other/own, basicAuth: {users: {name: users}}, mergeType: JSONMerge, targetRefs: *r}]
    expect: {SecurityPolicy/other/own: {findings: [PC0524]}, model: {rules: {r: [500 filter_unresolved]}}}
  - given:
      - ReferenceGrant: g
        from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: other}]
        to: [{group: "", kind: Secret}]
    expect: {SecurityPolicy/other/own: {findings: []}, model: {filters: {r: [[basicAuth]]}}}
---
name: a merged policy cannot send its parent's Secret to a service of its own
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {Secret: token, stringData: {value: YQ==}}
  - {Service: auth, ports: [80]}
  - {Service: other/auth, ports: [80]}
  - {HTTPRoute: other/r, parentRefs: [{name: gw, namespace: default}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - SecurityPolicy: wide
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    extAuth:
      grpc: &auth {backendRefs: [{name: auth, port: 80}]}
      contextExtensions: [{name: token, type: ValueRef, valueRef: {group: "", kind: Secret, name: token, key: value}}]
  - {SecurityPolicy: other/own, csrf: {}, mergeType: StrategicMerge, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
expect: {SecurityPolicy/other/own: {findings: []}, model: {rules: {r: [redirect 302]}}}
then:
  - given: [{SecurityPolicy: other/own, extAuth: {grpc: *auth}, mergeType: StrategicMerge, targetRefs: *r}]
    expect: {SecurityPolicy/other/own: {findings: [PC0524]}, model: {rules: {r: [500 filter_unresolved]}}}
---
name: a broken part that fails open makes the policy invalid, and the rest is enforced
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {SecurityPolicy: p, csrf: {}, extAuth: {failOpen: true, http: &absent {backendRefs: [{name: absent, port: 80}]}}, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ absent}]}
  model: {rules: {r: [redirect 302]}, filters: {r: [[csrf]]}}
then:
  - given: [{SecurityPolicy: p, extAuth: {failOpen: true, http: {backendRefs: [{name: absent, port: 80}], headersToBackend: [x-user]}}, targetRefs: *r}]
    expect: {model: {rules: {r: [500 filter_unresolved]}}}
  - given: [{SecurityPolicy: p, csrf: {}, extAuth: {http: *absent}, targetRefs: *r}]
    expect: {model: {rules: {r: [500 filter_unresolved]}, filters: {r: [[]]}}}
---
name: no extension runs on a rule that an invalid SecurityPolicy blocks, and scripts are not shown
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - {EnvoyExtensionPolicy: script, lua: [{inline: "function envoy_on_request(request) end"}], targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
expect: {model: {filters: {r: [[lua]]}, provenance: {r: ['lua = [{"inline":"(hidden)"}] from script']}}}
then:
  - given: [{SecurityPolicy: p, basicAuth: {users: {name: absent}}, targetRefs: *r}]
    expect: {model: {rules: {r: [500 filter_unresolved]}, filters: {r: [[]]}}}
---
name: a service's backendSettings make a variant of its cluster, and its backendRefs share one
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: auth, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {Service: spare, ports: [80], endpoints: ["10.1.0.2:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - SecurityPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    extAuth:
      grpc:
        backendRefs: [{name: spare, port: 80, fallback: true}, {name: auth, port: 80}]
        backendSettings: {timeout: {tcp: {connectTimeout: 1s}}}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, Warning: "True/IgnoredField ~ backendRefs[0] has no effect"}]}
  model: {clusters: {"http2:Service/auth:80@SecurityPolicy/p/…": {connectTimeout: 1000ms}}}
then:
  - given:
      - SecurityPolicy: p
        targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
        extAuth: {grpc: {backendRefs: [{name: auth, port: 80}, {name: spare, port: 80}]}}
    expect:
      SecurityPolicy/p: {findings: []}
      model: {endpoints: {"Service~default~auth~80+Service~default~spare~80": ["10.1.0.1:80", "10.1.0.2:80"]}}
  - given: [{Service: spare, ports: [80], endpoints: ["10.1.0.3:80"]}]
    expect: {model: {endpoints: {"Service~default~auth~80+Service~default~spare~80": ["10.1.0.1:80", "10.1.0.3:80"]}}}
  - given:
      - BackendTLSPolicy: tls
        targetRefs: [{group: "", kind: Service, name: spare}]
        validation: {hostname: spare.test, wellKnownCACertificates: System}
    expect:
      BackendTLSPolicy/tls: {ancestors: [{ref: gw, Accepted: True/Accepted}]}
      SecurityPolicy/p: {findings: [PC0454]}
      model: {endpoints: {"auth:80": ["10.1.0.1:80"]}}
---
name: a URL without backendRefs is a cluster of its host, which obeys the rules for backend addresses
engine: [blocked-addresses]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {}}]}]}
  - SecurityPolicy: p
    targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    jwt: {providers: [{name: a, remoteJWKS: {uri: "https://Login.test/keys"}}, {name: b, remoteJWKS: {uri: "http://[2001:db8::1]:8080/"}}]}
expect:
  model:
    clusters: {"http1:HTTPS/login.test:443": {}, "http1:HTTP/2001:db8::1:8080": {}}
    endpoints: {"login.test:443": ["login.test:443"], "2001:db8::1:8080": ["[2001:db8::1]:8080"]}
then:
  - given: [{SecurityPolicy: p, targetRefs: *r, jwt: {providers: [{name: a, remoteJWKS: {uri: "http://127.0.0.1/keys"}}]}}]
    expect:
      SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ 127.0.0.1 is blocked}]}
      model: {rules: {r: [500 filter_unresolved]}, clusters: {}}
---
name: L4 routes take only an authorization, from the most specific policy that has one
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {SecurityPolicy: wide, csrf: {}, authorization: {}, targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]}
  - {SecurityPolicy: own, targetRefs: &t [{group: gateway.networking.k8s.io, kind: TCPRoute, name: t}]}
expect:
  SecurityPolicy/wide: {ancestors: [{ref: gw, Accepted: True/Accepted, Overridden: True/Overridden}], findings: [PC0484]}
  model: {l4 authorizations: {t: wide}, shares: &open {gw/web: {}, gw/tcp: {t: app:80 1}}}
then:
  - given: [{SecurityPolicy: own, authorization: {defaultAction: Allow}, targetRefs: *t}]
    expect: {model: {l4 authorizations: {t: own}, shares: *open}}
  - given: [{SecurityPolicy: own, csrf: {}, targetRefs: *t}]
    expect:
      SecurityPolicy/own: {ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.csrf}], findings: [PC0253]}
      model: {shares: &closed {gw/web: {}, gw/tcp: {t: 500 filter_unresolved 1}}}
  - remove: [SecurityPolicy/own]
    given: [{SecurityPolicy: wide, authorization: {rules: [{action: Deny, principal: {headers: [{name: a, values: [b]}]}}]}, targetRefs: *gw}]
    expect:
      SecurityPolicy/wide: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: [PC0484]}
      model: {shares: *closed}
  - given: [{SecurityPolicy: wide, csrf: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: tcp}]}]
    expect: {SecurityPolicy/wide: {findings: [PC0253]}, model: {shares: *closed}}
  - given: [{SecurityPolicy: own, authorization: {}, mergeType: JSONMerge, targetRefs: *t}]
    expect: {SecurityPolicy/own: {findings: [PC0253]}, model: {shares: *closed}}
---
name: a SecurityPolicy cannot target a TLSRoute, and closes it
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {TLSRoute: t, hostnames: [a.test], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {SecurityPolicy: own, authorization: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: TLSRoute, name: t}], rejected: alone}
expect:
  model: {shares: {gw/tls: {t: 500 filter_unresolved 1}}}
---
name: an origin's regular expression must compile, and may not match every origin
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - SecurityPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    cors: {allowOriginRegexes: ["https://.*", "[", "[^/]+"]}
expect:
  SecurityPolicy/p:
    ancestors:
      - ref: gw
        Accepted: 'False/Invalid !~ allowOriginRegexes[0] ~ allowOriginRegexes[1]: unclosed ~ allowOriginRegexes[2]: must not match "*"'
---
name: the redirect after a logout needs an end-session endpoint and a URL, and cookies need distinct names
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {Secret: client, stringData: {client-secret: a}}
  - SecurityPolicy: p
    targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    oidc: &oidc
      provider: {issuer: "https://a.test", authorizationEndpoint: "https://a.test/a", tokenEndpoint: "https://a.test/t"}
      clientID: a
      clientSecret: {name: client}
      postLogoutRedirect: {disabled: true}
expect:
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/IgnoredField ~ has no end-session endpoint}]}
then:
  - given: [{SecurityPolicy: p, targetRefs: *gw, oidc: {<<: *oidc, postLogoutRedirect: {uri: /bye}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ must be an http or https URL}]}}
  - given: [{SecurityPolicy: p, targetRefs: *gw, oidc: {<<: *oidc, postLogoutRedirect: {uri: "https://a.test/%ENVIRONMENT(KEY)%"}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ postLogoutRedirect.uri ~ operator}]}}
  - given: [{SecurityPolicy: p, targetRefs: *gw, oidc: {<<: *oidc, postLogoutRedirect: {disabled: false}, cookieNames: {idToken: a, oauthHmac: a_0}}}]
    expect: {SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/IgnoredField ~ a_0 is also the name of a chunk}]}}
