# Valid configurations that protect less than they seem to.
name: a * in a path that is not a regular expression is a warning
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{matches: [{path: {value: /admin/*}}, {path: {type: RegularExpression, value: /a.*}}], backendRefs: [{name: app, port: 80}]}]
  - SecurityPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    authorization: {rules: [{action: Deny, principal: {clientCIDRs: [0.0.0.0/0]}, operation: {path: {type: Exact, value: /*.env}}}]}
expect:
  HTTPRoute/r: {findings: [PC0423], messages: ["the * in /admin/* is matched literally, not as a wildcard"]}
  SecurityPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: [PC0423]}
---
name: a regular expression that is written like a glob is a warning
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: glob, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: /admin/*}}], backendRefs: &app [{name: app, port: 80}]}]}
  - {HTTPRoute: regex, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "/*a/[^/]*/.*"}}], backendRefs: *app}]}
expect:
  HTTPRoute/glob: {findings: [PC0423], messages: ["the * in /admin/* is read as any number of slashes, not as a wildcard"]}
  HTTPRoute/regex: {findings: []}
---
name: a selector that selects nothing, or lacks its grant, is a warning, also in a cluster
engine: [cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {SecurityPolicy: p, authorization: {}, targetSelectors: [{kind: HTTPRoute, matchLabels: {tier: admin}, namespaces: {from: All}}]}
expect:
  SecurityPolicy/p: {status: none, findings: [PC0458], messages: [the selector selects no HTTPRoute]}
then:
  - given: [{HTTPRoute: shop/r, labels: {tier: admin}, parentRefs: [{name: gw, namespace: default}]}]
    expect:
      SecurityPolicy/p:
        status: none
        findings: [PC0459]
        messages: ["the selector matches HTTPRoute/shop/r, but no ReferenceGrant permits that"]
  - given:
      - ReferenceGrant: shop/g
        from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: default}]
        to: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
    expect:
      SecurityPolicy/p: {findings: []}
  - given: [{SecurityPolicy: p, authorization: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: absent}]}]
    expect:
      SecurityPolicy/p: {status: none, findings: [PC0451]}
---
name: a SecurityPolicy is told which protections of the Gateway's it takes away
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Secret: users, stringData: {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{name: one}]}
  - {SecurityPolicy: own, targetRefs: &r [{group: &g gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
expect:
  SecurityPolicy/own: {findings: [PC0460]}
then:
  - given:
      - SecurityPolicy: wide
        targetRefs: [{group: *g, kind: Gateway, name: gw}]
        basicAuth: &login {users: {name: users}}
        authorization:
          rules:
            - &deny {action: Deny, principal: {clientCIDRs: [192.0.2.1/32]}}
            - &office {action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}
    expect:
      SecurityPolicy/wide: {findings: []}
      SecurityPolicy/own:
        findings: [PC0483]
        messages:
          - "this policy sets nothing, and replaces SecurityPolicy/default/wide on its targets, where these settings are then not enforced: authorization, basicAuth"
  - given: [{SecurityPolicy: own, targetRefs: *r, mergeType: StrategicMerge, authorization: {rules: [*office]}}]
    expect:
      SecurityPolicy/own:
        messages: ["this policy replaces SecurityPolicy/default/wide on its targets, where these settings are then not enforced: authorization.rules[0] (Deny)"]
  - given: [{SecurityPolicy: own, targetRefs: *r, basicAuth: *login, authorization: {defaultAction: Allow, rules: [*deny]}}]
    expect:
      SecurityPolicy/own:
        messages: ["this policy replaces SecurityPolicy/default/wide on its targets, where these settings are then not enforced: authorization.defaultAction (Deny)"]
  - given:
      - SecurityPolicy: own
        targetRefs: *r
        basicAuth: *login
        authorization: {rules: [*deny, {action: Allow, principal: {headers: [{name: x-team, values: [a]}]}}]}
    expect:
      SecurityPolicy/own:
        messages:
          - "this policy replaces SecurityPolicy/default/wide on its targets, where these settings are then not enforced: authorization.rules[1].principal.clientCIDRs"
  - given:
      - SecurityPolicy: own
        targetRefs: *r
        basicAuth: *login
        authorization: {rules: [*deny, {action: Allow, principal: {clientCIDRs: [192.0.2.128/25]}}]}
    expect:
      SecurityPolicy/own: {findings: []}
  - given:
      - SecurityPolicy: own
        targetRefs: *r
        basicAuth: *login
        authorization: {rules: [*deny, *office, {action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}
    expect:
      SecurityPolicy/own:
        messages:
          - "this policy replaces SecurityPolicy/default/wide on its targets, where these settings are then not enforced: authorization.rules[1].principal.clientCIDRs"
  - given: [{SecurityPolicy: own, targetRefs: *r, mergeType: StrategicMerge, csrf: {}}]
    expect:
      SecurityPolicy/own: {findings: []}
  - given: [{SecurityPolicy: rule, targetRefs: [{group: *g, kind: HTTPRoute, name: r, sectionName: one}], basicAuth: *login}]
    expect:
      SecurityPolicy/rule:
        messages:
          - "this policy replaces SecurityPolicy/default/own on its targets, where these settings are then not enforced: csrf"
          - "this policy replaces SecurityPolicy/default/wide on its targets, where these settings are then not enforced: authorization"
---
name: no other authentication is a substitute for a service that inspects bodies
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Secret: users, stringData: {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
  - {Service: waf, ports: [{port: 80}]}
  - {Service: login, ports: [{port: 80}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{}]}
  - SecurityPolicy: wide
    targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]
    extAuth: &waf {http: {backendRefs: [{name: waf, port: 80}]}, bodyToExtAuth: {maxRequestBytes: 1024}}
  - {SecurityPolicy: own, targetRefs: &r [{group: *g, kind: HTTPRoute, name: r}], basicAuth: {users: {name: users}}}
expect:
  SecurityPolicy/own: {findings: [PC0483]}
then:
  - given: [{SecurityPolicy: own, targetRefs: *r, extAuth: {http: {backendRefs: [{name: login, port: 80}]}}}]
    expect:
      SecurityPolicy/own: {findings: [PC0483]}
  - given: [{SecurityPolicy: own, targetRefs: *r, extAuth: *waf}]
    expect:
      SecurityPolicy/own: {findings: []}
---
name: a route's script replaces the Gateway's, even when merged, unless it is repeated
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{}]}
  - EnvoyExtensionPolicy: wide
    targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]
    lua: [&guard {type: Inline, inline: "function envoy_on_request(guard) end"}]
  - EnvoyExtensionPolicy: own
    targetRefs: &r [{group: *g, kind: HTTPRoute, name: r}]
    mergeType: StrategicMerge
    lua: [&other {type: Inline, inline: "function envoy_on_response(other) end"}]
expect:
  EnvoyExtensionPolicy/own:
    findings: [PC0483]
    messages: ["this policy replaces EnvoyExtensionPolicy/default/wide on its targets, where these settings are then not enforced: lua[0]"]
then:
  - given: [{EnvoyExtensionPolicy: own, targetRefs: *r, lua: [*guard, *other]}]
    expect:
      EnvoyExtensionPolicy/own: {findings: []}
---
name: a BackendTrafficPolicy is told which settings it takes away, until it is merged
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{}]}
  - BackendTrafficPolicy: wide
    targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]
    compressor: [{type: Gzip, gzip: {}}]
    rateLimit: &limit {local: {rules: [{limit: {requests: 1, unit: Second}}]}}
  - {BackendTrafficPolicy: own, targetRefs: &r [{group: *g, kind: HTTPRoute, name: r}], rateLimit: *limit}
expect:
  BackendTrafficPolicy/own:
    findings: [PC0461]
    messages: ["this policy replaces BackendTrafficPolicy/default/wide on its targets, where these settings are then not applied: compressor"]
then:
  - given: [{BackendTrafficPolicy: own, targetRefs: *r, retry: {}}]
    expect:
      BackendTrafficPolicy/own: {findings: [PC0483, PC0461]}
  - given: [{BackendTrafficPolicy: own, targetRefs: *r, retry: {}, mergeType: StrategicMerge}]
    expect:
      BackendTrafficPolicy/own: {findings: []}
---
name: a listener's ClientTrafficPolicy takes the Gateway's TLS settings away only where there is TLS
given:
  - Gateway: gw
    listeners:
      - {name: web, port: 80, protocol: HTTP}
      - {name: secure, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
  - {Secret: cert, certificate: [a.test]}
  - {ClientTrafficPolicy: wide, targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}], tls: {minVersion: "1.3"}}
  - {ClientTrafficPolicy: web, targetRefs: [{group: *g, kind: Gateway, name: gw, sectionName: web}]}
  - {ClientTrafficPolicy: secure, targetRefs: [{group: *g, kind: Gateway, name: gw, sectionName: secure}]}
expect:
  ClientTrafficPolicy/web: {findings: []}
  ClientTrafficPolicy/secure:
    messages: ["this policy replaces ClientTrafficPolicy/default/wide on its targets, where these settings are then not enforced: tls.minVersion"]
