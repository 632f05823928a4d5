# Routes that lose requests to others (docs/reference/semantics.md, "Routes that overlap").
name: another namespace takes a longer path until it moves away
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {HTTPRoute: shop/r, hostnames: [shop.test], parentRefs: [{name: gw, namespace: default}], rules: [{filters: &redirect [{type: RequestRedirect, requestRedirect: {port: 81}}]}]}
  - {HTTPRoute: team/r, hostnames: [shop.test], parentRefs: [{name: gw, namespace: default}], rules: [{matches: [{path: {value: /login}}], filters: *redirect}]}
expect:
  HTTPRoute/shop/r:
    parents:
      - ref: gw
        Accepted: True/Accepted
        RouteRulesOverlap: True/RouteRulesOverlap = namespace team takes requests for shop.test from namespace shop, such as some for /login
    findings: [PC0430]
  HTTPRoute/team/r: {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
then:
  - given:
      - {HTTPRoute: team/r, hostnames: [team.test], parentRefs: [{name: gw, namespace: default}], rules: [{matches: [{path: {value: /login}}], filters: *redirect}]}
    expect:
      HTTPRoute/shop/r: {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
---
name: the younger of two identical matches loses, and is a warning only across namespaces
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {HTTPRoute: shop/old, created: 2020-01-01, hostnames: [shop.test], parentRefs: &gw [{name: gw, namespace: default}], rules: &rules [{filters: [{type: RequestRedirect, requestRedirect: {port: 81}}]}]}
  - {HTTPRoute: shop/new, created: 2021-01-01, hostnames: [shop.test], parentRefs: *gw, rules: *rules}
  - {HTTPRoute: team/r, created: 2022-01-01, hostnames: [shop.test], parentRefs: *gw, rules: *rules}
expect:
  HTTPRoute/shop/old: {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
  HTTPRoute/shop/new:
    parents: [{ref: gw, RouteRulesOverlap: True/RouteRulesOverlap = HTTPRoute/shop/old takes requests of shop.test/}]
    findings: []
  HTTPRoute/team/r:
    findings: [PC0701]
    messages: ["namespace shop takes the requests for shop.test/ from namespace team, with the same match"]
then:
  - remove: [HTTPRoute/shop/old]
    expect:
      HTTPRoute/shop/new: {parents: [{ref: gw, RouteRulesOverlap: absent}]}
      HTTPRoute/team/r: {findings: [PC0701]}
---
name: disjoint paths and exact hosts below a wildcard or a catch-all are no overlap
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {HTTPRoute: platform/any, parentRefs: &gw [{name: gw, namespace: default}], rules: [{filters: &redirect [{type: RequestRedirect, requestRedirect: {port: 81}}]}]}
  - {HTTPRoute: platform/wildcard, hostnames: ["*.test"], parentRefs: *gw, rules: [{filters: *redirect}]}
  - {HTTPRoute: a/r, hostnames: [shop.test], parentRefs: *gw, rules: [{matches: [{path: {value: /a}}], filters: *redirect}]}
  - {HTTPRoute: b/r, hostnames: [shop.test], parentRefs: *gw, rules: [{matches: [{path: {value: /ab}}], filters: *redirect}]}
expect:
  HTTPRoute/platform/any: &none {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
  HTTPRoute/platform/wildcard: *none
  HTTPRoute/a/r: *none
  HTTPRoute/b/r: *none
---
name: only the parent on which a route loses has the condition, and the Gateway's namespace is a note
given:
  - {Gateway: gw, listeners: [{name: one, port: 80, protocol: HTTP, allowedRoutes: &all {namespaces: {from: All}}}, {name: two, port: 81, protocol: HTTP, allowedRoutes: *all}]}
  - HTTPRoute: shop/r
    parentRefs: [{name: gw, namespace: default, sectionName: one}, {name: gw, namespace: default, sectionName: two}]
    rules: [{filters: &redirect [{type: RequestRedirect, requestRedirect: {port: 82}}]}]
  - {HTTPRoute: health, parentRefs: [{name: gw, sectionName: two}], rules: [{matches: [{path: {value: /healthz}}], filters: *redirect}]}
expect:
  HTTPRoute/shop/r:
    parents: [{ref: gw/one, RouteRulesOverlap: absent}, {ref: gw/two, RouteRulesOverlap: True/RouteRulesOverlap ~ /healthz}]
    findings: [PC0431]
---
name: host owners make a split intended, or end it
given:
  - Gateway: gw
    annotations: {portcullis.dev/host-owners: owners}
    listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
  - {ConfigMap: owners, data: {hosts: "other.test: shop"}}
  - {HTTPRoute: any, parentRefs: &gw [{name: gw, namespace: default}], rules: [{filters: &redirect [{type: RequestRedirect, requestRedirect: {port: 81}}]}]}
  - {HTTPRoute: shop/r, hostnames: [shop.test], parentRefs: *gw, rules: [{filters: *redirect}]}
  - {HTTPRoute: team/r, hostnames: [shop.test, team.test], parentRefs: *gw, rules: [{matches: [{path: {value: /api}}], filters: *redirect}]}
expect:
  HTTPRoute/shop/r: {findings: [PC0430]}
then:
  - given: [{ConfigMap: owners, data: {hosts: "shop.test: shop, team"}}]
    expect:
      HTTPRoute/shop/r: {parents: [{ref: gw, RouteRulesOverlap: True/RouteRulesOverlap ~ /api}], findings: [PC0431]}
      HTTPRoute/any: {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
  - given: [{ConfigMap: owners, data: {hosts: "shop.test: shop"}}]
    expect:
      HTTPRoute/shop/r: {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
---
name: the condition names three losses
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: a
    parentRefs: [{name: gw}]
    rules: &rules
      - matches: [{path: {value: /1}}, {path: {value: /2}}, {path: {value: /3}}, {path: {value: /4}}, {path: {value: /5}}]
        filters: [{type: RequestRedirect, requestRedirect: {port: 81}}]
  - {HTTPRoute: b, parentRefs: [{name: gw}], rules: *rules}
expect:
  HTTPRoute/b:
    parents:
      - ref: gw
        RouteRulesOverlap: >-
          True/RouteRulesOverlap = HTTPRoute/default/a takes requests of */1; HTTPRoute/default/a takes requests of */2;
          HTTPRoute/default/a takes requests of */3; and more
---
name: the oldest TLSRoute of a hostname takes its connections
given:
  - {Gateway: gw, listeners: [{name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}]}
  - {Service: shop/app, ports: [443]}
  - {Service: team/app, ports: [443]}
  - {TLSRoute: shop/r, created: 2021-01-01, hostnames: [shop.test, "*.test"], parentRefs: &gw [{name: gw, namespace: default}], rules: &rules [{backendRefs: [{name: app, port: 443}]}]}
  - {TLSRoute: team/r, created: 2020-01-01, hostnames: [shop.test, team.test], parentRefs: *gw, rules: *rules}
expect:
  TLSRoute/shop/r:
    parents: [{ref: gw, RouteRulesOverlap: True/RouteRulesOverlap = namespace team takes the connections for shop.test from namespace shop}]
    findings: [PC0701]
  TLSRoute/team/r: {parents: [{ref: gw, RouteRulesOverlap: absent}]}
then:
  - remove: [TLSRoute/team/r]
    expect:
      TLSRoute/shop/r: {parents: [{ref: gw, RouteRulesOverlap: absent}], findings: []}
