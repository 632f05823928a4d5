# Session persistence, and XBackendTrafficPolicy.
name: a rule's session is kept in a cookie or a header, and a cookie without a name gets one of its own
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {sessionPersistence: {cookie: {name: s, path: /cart, lifetimeType: Permanent}, absoluteTimeout: 1h}, backendRefs: [{name: app, port: 80}]}
      - {sessionPersistence: {type: Header, header: {name: X-Session}, absoluteTimeout: 1m}, backendRefs: [{name: app, port: 80}]}
      - {sessionPersistence: {cookie: {}}, backendRefs: [{name: app, port: 80}]}
      - {name: shop, sessionPersistence: {cookie: {}, absoluteTimeout: 0s}, backendRefs: [{name: app, port: 80}]}
      - {sessionPersistence: {type: Header}, backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: []}
  model:
    filters:
      r:
        - [session in permanent cookie s at /cart for 3600s]
        - [session in header x-session for 60s]
        - [session in cookie session-efd2cc40 at /]
        - [session in cookie session-1a57534e at /]
        - [session in header x-portcullis-session]
---
name: a cookie path or a header that cannot carry a session makes the rule invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {sessionPersistence: {cookie: {path: "/; Domain=test"}}, backendRefs: [{name: app, port: 80}]}
      - {sessionPersistence: {type: Header, header: {name: Content-Length}}, backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/UnsupportedValue}], findings: [PC0474]}
  model: {rules: {r: [500 rule_invalid, 500 rule_invalid]}}
---
name: on Envoy a header session does not expire, and retries are not counted per interval
engine: [envoy]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{sessionPersistence: {type: Header, header: {name: s}, absoluteTimeout: 1m}, backendRefs: [{name: app, port: 80}]}]}
  - {XBackendTrafficPolicy: p, targetRefs: [{group: "", kind: Service, name: app}], retryConstraint: {}}
expect:
  XBackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: [PC0454]}
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: True/ResolvedRefs}], findings: [PC0414]}
---
name: an XBackendTrafficPolicy gives a backend a retry budget, and a session unless the rule has one
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - XBackendTrafficPolicy: p
    targetRefs: [{group: "", kind: Service, name: app}]
    retryConstraint: {budget: {percent: 5}, minRetryRate: {count: 3}}
    sessionPersistence: {cookie: {name: s}}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: own, parentRefs: [{name: gw}], rules: [{sessionPersistence: {cookie: {name: own}}, backendRefs: [{name: app, port: 80}]}]}
expect:
  XBackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: []}
  model:
    backend settings: {"app:80": ["retries 5% of 10s, or 3 in 1s"]}
    backend filters: {r: [[session in cookie s at /]], own: [[]]}
then:
  - remove: [XBackendTrafficPolicy/p]
    expect: {model: {backend settings: {}, backend filters: {r: [[]], own: [[]]}}}
---
name: the oldest XBackendTrafficPolicy applies, and the target of an invalid one is served without it
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {XBackendTrafficPolicy: old, created: 2020-01-01, targetRefs: [{group: "", kind: Service, name: app}], retryConstraint: {}}
  - {XBackendTrafficPolicy: new, created: 2021-01-01, targetRefs: [{group: "", kind: Service, name: app}], sessionPersistence: {sessionName: s}}
  - {XBackendTrafficPolicy: lost, targetRefs: [{group: "", kind: Service, name: missing}]}
expect:
  XBackendTrafficPolicy/new: {ancestors: [{ref: gw, Accepted: False/Conflicted}], findings: [PC0481]}
  XBackendTrafficPolicy/lost: {ancestors: [], findings: [PC0480]}
  model: {backend settings: {"app:80": ["retries 20% of 10s, or 10 in 1s"]}, backend filters: {r: [[]]}}
then:
  - given: [{XBackendTrafficPolicy: old, created: 2020-01-01, targetRefs: [{group: "", kind: Service, name: app}], sessionPersistence: {cookie: {path: a}}}]
    expect:
      XBackendTrafficPolicy/old: {ancestors: [{ref: gw, Accepted: False/Invalid}], findings: [PC0474]}
      model: {rules: {r: ["app:80 1"]}, backend settings: {}}
  - remove: [XBackendTrafficPolicy/old]
    expect: {model: {backend filters: {r: [[session in cookie s at /]]}}}
