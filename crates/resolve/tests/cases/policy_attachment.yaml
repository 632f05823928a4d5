# Attachment, precedence, merging and statuses of Envoy Gateway's policies, shown with BackendTrafficPolicy.
name: the most specific policy applies whole, and a policy on a Gateway's listener never reaches a ListenerSet
given:
  - Gateway: gw
    allowedListeners: {namespaces: {from: All}}
    listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}]
  - {ListenerSet: set, parentRef: {name: gw}, listeners: [{name: web, port: 82, protocol: HTTP}, {name: alt, port: 83, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}, {kind: ListenerSet, name: set}], rules: [{name: one}, {name: two}]}
  - {BackendTrafficPolicy: gateway, retry: {}, targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]}
  - {BackendTrafficPolicy: listener, targetRefs: [{group: *g, kind: Gateway, name: gw, sectionName: web}]}
expect:
  BackendTrafficPolicy/gateway:
    ancestors: [{ref: gw, Accepted: True/Accepted, Overridden: True/Overridden = more specific policies replace it on Gateway/default/gw section web}]
    findings: []
  BackendTrafficPolicy/listener: {ancestors: [{ref: gw/web, Accepted: True/Accepted}]}
  model:
    policies:
      gw/web: {r: [listener over gateway, listener over gateway]}
      gw/alt: {r: [gateway, gateway]}
      set/web: {r: [gateway, gateway]}
      set/alt: {r: [gateway, gateway]}
then:
  - given:
      - {BackendTrafficPolicy: set, targetRefs: [{group: *g, kind: ListenerSet, name: set}]}
      - {BackendTrafficPolicy: entry, targetRefs: [{group: *g, kind: ListenerSet, name: set, sectionName: alt}]}
      - {BackendTrafficPolicy: rule, targetRefs: [{group: *g, kind: HTTPRoute, name: r, sectionName: two}]}
    expect:
      BackendTrafficPolicy/gateway: {ancestors: [{ref: gw, Overridden: True/Overridden ~ HTTPRoute/default/r ~ ListenerSet/default/set}]}
      BackendTrafficPolicy/set: {ancestors: [{ref: set, Overridden: True/Overridden ~ ListenerSet/default/set section alt ~ HTTPRoute/default/r}]}
      BackendTrafficPolicy/rule: {ancestors: [{ref: gw, Accepted: True/Accepted}, {ref: set, Accepted: True/Accepted}]}
      model:
        policies:
          gw/web: {r: [listener over gateway, "rule over listener, gateway"]}
          gw/alt: {r: [gateway, rule over gateway]}
          set/web: {r: [set over gateway, "rule over set, gateway"]}
          set/alt: {r: ["entry over set, gateway", "rule over entry, set, gateway"]}
  - given: [{BackendTrafficPolicy: route, targetRefs: [{group: *g, kind: HTTPRoute, name: r}]}]
    remove: [BackendTrafficPolicy/listener, BackendTrafficPolicy/set, BackendTrafficPolicy/entry, ListenerSet/set]
    expect:
      BackendTrafficPolicy/route: {ancestors: [{ref: gw, Overridden: True/Overridden ~ HTTPRoute/default/r section two}]}
      model:
        policies:
          gw/web: {r: &both [route over gateway, "rule over route, gateway"]}
          gw/alt: {r: *both}
        rule settings: {r: {}}
---
name: of two policies on one target the older applies, even if it is invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {BackendTrafficPolicy: a, created: 2026-02-01, targetRefs: [&r {group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}
  - {BackendTrafficPolicy: b, created: 2026-01-01, routingType: Direct, targetRef: *r}
expect:
  BackendTrafficPolicy/a: {ancestors: [{ref: gw, Accepted: False/Conflicted ~ BackendTrafficPolicy/default/b}], findings: [PC0512]}
  BackendTrafficPolicy/b:
    ancestors: [{ref: gw, Accepted: False/Invalid ~ spec.routingType, Warning: True/DeprecatedField ~ spec.targetRef}]
    findings: [PC0510, PC0453]
  model: {rules: {r: [500 filter_unresolved]}}
then:
  - remove: [BackendTrafficPolicy/b]
    expect:
      BackendTrafficPolicy/a: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: []}
      model: {rules: {r: ["app:80 1"]}, policies: {gw/web: {r: [a]}}}
---
name: an invalid or rejected policy fails the rules that it governs, and no others
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{name: own, backendRefs: &app [{name: app, port: 80}]}, {backendRefs: *app}]}
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{backendRefs: *app}]}
  - {BackendTrafficPolicy: own, targetRefs: [{group: &g gateway.networking.k8s.io, kind: HTTPRoute, name: r, sectionName: own}]}
  - {BackendTrafficPolicy: wide, http2: {initialStreamWindowSize: 1}, targetRefs: &gw [{group: *g, kind: Gateway, name: gw}]}
expect: &failed
  BackendTrafficPolicy/wide: {ancestors: [{ref: gw, Accepted: False/Invalid, Overridden: True/Overridden}]}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {rules: {r: ["app:80 1", 500 filter_unresolved]}, shares: {gw/web: {}, gw/tcp: {t: 500 filter_unresolved 1}}}
then:
  - given: [{BackendTrafficPolicy: wide, rejected: alone, retry: {numRetries: many}, targetRefs: *gw}]
    expect: *failed
---
name: a policy whose section or target does not exist has no effect
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{name: one}]}
  - {BackendTrafficPolicy: rule, targetRefs: [{group: &g gateway.networking.k8s.io, kind: HTTPRoute, name: r, sectionName: two}]}
  - {BackendTrafficPolicy: listener, targetRefs: [{group: *g, kind: Gateway, name: gw, sectionName: wbe}]}
  - {BackendTrafficPolicy: absent, targetRefs: [{group: *g, kind: HTTPRoute, name: s}]}
expect:
  BackendTrafficPolicy/rule: {ancestors: [{ref: gw, Accepted: False/TargetNotFound ~ no section two}], findings: [PC0452]}
  BackendTrafficPolicy/listener: {ancestors: [{ref: gw/wbe, Accepted: False/TargetNotFound}]}
  BackendTrafficPolicy/absent: {status: none, findings: [PC0451]}
  model: {policies: {gw/web: {r: [none]}}}
---
name: a selector follows labels, and reaches another namespace only with a grant
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {HTTPRoute: r, labels: &labels {tier: web}, parentRefs: [{name: gw}]}
  - {HTTPRoute: other/s, labels: *labels, parentRefs: [{name: gw, namespace: default}]}
  - {BackendTrafficPolicy: p, targetSelectors: [{kind: HTTPRoute, matchLabels: *labels, namespaces: {from: All}}]}
expect:
  model: {policies: {gw/web: {r: [p], s: [none]}}}
then:
  - given:
      - {HTTPRoute: r, parentRefs: [{name: gw}]}
      - ReferenceGrant: other/g
        from: [{group: gateway.envoyproxy.io, kind: BackendTrafficPolicy, namespace: default}]
        to: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
    expect:
      BackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}]}
      model: {policies: {gw/web: {r: [none], s: [p]}}}
---
name: mergeType merges a policy into the closest policy of each listener
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - BackendTrafficPolicy: gateway
    targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]
    timeout: {tcp: {connectTimeout: 1s}, http: {requestTimeout: 2s}}
    httpUpgrade: [{type: websocket}]
  - BackendTrafficPolicy: own
    targetRefs: [{group: *g, kind: HTTPRoute, name: r}]
    mergeType: StrategicMerge
    timeout: {http: {requestTimeout: 3s}}
    httpUpgrade: [{type: spdy/3.1}]
expect:
  BackendTrafficPolicy/gateway: {ancestors: [{ref: gw, Accepted: True/Accepted, Merged: True/Merged ~ HTTPRoute/default/r}]}
  BackendTrafficPolicy/own:
    ancestors:
      - {ref: gw, Accepted: True/Accepted}
      - {ref: gw/alt, Accepted: True/Accepted, Merged: True/Merged = it is merged into BackendTrafficPolicy/default/gateway}
      - {ref: gw/web, Accepted: True/Accepted, Merged: True/Merged}
  model:
    provenance:
      r:
        - 'httpUpgrade = [{"type":"websocket"},{"type":"spdy/3.1"}] from own'
        - timeout.http.requestTimeout = "3s" from own over gateway
        - timeout.tcp.connectTimeout = "1s" from gateway
    clusters: {"http1:Service/app:80@own+gateway": {connectTimeout: 1000ms}}
then:
  - given: [{BackendTrafficPolicy: listener, routingType: Direct, targetRefs: [{group: *g, kind: Gateway, name: gw, sectionName: alt}]}]
    expect:
      BackendTrafficPolicy/own:
        ancestors:
          - {ref: gw, Accepted: False/Invalid ~ spec.routingType}
          - {ref: gw/alt, Accepted: False/Invalid}
          - {ref: gw/web, Accepted: True/Accepted, Merged: True/Merged}
      model: {policies: {gw/web: {r: [own+gateway]}, gw/alt: {r: [own+listener over gateway]}}}
  - remove: [BackendTrafficPolicy/listener, BackendTrafficPolicy/gateway]
    expect:
      BackendTrafficPolicy/own: {ancestors: [{ref: gw, Accepted: True/Accepted}]}
      model: {policies: {gw/web: {r: [own]}, gw/alt: {r: [own]}}}
---
name: inherited rules keep the policy that they are written in, for their counters and their references
engine: [rate-limit-service]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}
  - {Service: other/app, ports: [80]}
  - {HTTPRoute: other/r, parentRefs: [{name: gw, namespace: default}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {ConfigMap: page, data: {response.body: of the Gateway}}
  - {ConfigMap: other/page, data: {response.body: of the route}}
  - BackendTrafficPolicy: gateway
    targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]
    rateLimit: &limit {global: {rules: [{shared: true, limit: {requests: 1, unit: Hour}}]}}
    responseOverride: [{match: {statusCodes: [{value: 404}]}, response: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: page}}}}]
  - {BackendTrafficPolicy: other/own, mergeType: StrategicMerge, rateLimit: *limit, targetRefs: [{group: *g, kind: HTTPRoute, name: r}]}
expect:
  model:
    rule settings:
      r:
        filters:
          - responseOverride: {rules: [{statuses: [{start: 404, end: 404}], source: all, action: {respond: {body: {text: of the Gateway}}}}]}
          - globalRateLimit:
              cluster: http2:RateLimitService/default
              timeout: 20ms
              rules:
                - {shared: true, requestCost: {number: 1}, limit: {policy: BackendTrafficPolicy/default/gateway, index: 0, requests: 1, unit: hour}}
          - globalRateLimit:
              cluster: http2:RateLimitService/default
              timeout: 20ms
              rules:
                - {shared: true, requestCost: {number: 1}, limit: {policy: BackendTrafficPolicy/other/own, index: 0, requests: 1, unit: hour}}
    endpoints: {"app:80": [], default: ["limits.test:8081"]}
---
name: if the ancestors do not fit, those that are not accepted are kept first, and the policy applies to all
engine: [cluster]
given:
  - {Gateway: gw, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
  - BackendTrafficPolicy: p
    targetRefs:
      - {group: &g gateway.networking.k8s.io, kind: Gateway, name: gw, sectionName: a}
      - {group: *g, kind: Gateway, name: gw, sectionName: b}
      - {group: *g, kind: Gateway, name: gw, sectionName: c}
reports:
  BackendTrafficPolicy/p ancestors:
    [&other {ancestorRef: {name: theirs}, controllerName: example.com/other, conditions: []},
     *other, *other, *other, *other, *other, *other, *other, *other, *other, *other, *other, *other, *other]
expect:
  BackendTrafficPolicy/p:
    ancestors:
      - {ref: gw/c, Accepted: False/TargetNotFound}
      - {ref: gw/a, Accepted: True/Accepted, Aggregated: True/Aggregated ~ 1 more}
  model: {policies: {gw/a: {r: [p]}, gw/b: {r: [p]}}}
