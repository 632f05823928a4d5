# HTTPRouteMatch. Which of several matches wins is the router's business; here is what each means to it.
name: a rule without matches takes every request; so does a match that says nothing
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: none, parentRefs: [{name: gw}], rules: [{}]}
  - {HTTPRoute: empty, parentRefs: [{name: gw}], rules: [{matches: [{}]}]}
expect:
  model: {matches: {none: [["PathPrefix /"]], empty: [["PathPrefix /"]]}}
---
name: a trailing slash of a prefix does not count, of an exact path it does
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{matches: [{path: {value: /foo/}}, {path: {value: /foo}}, {path: {type: Exact, value: /foo/}}]}]}
expect:
  model: {matches: {r: [["PathPrefix /foo/", "PathPrefix /foo/", "Exact /foo/"]]}}
---
name: path, method, headers and query of a match hold together; matches are alternatives
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - matches:
          - {path: {type: Exact, value: /a}, method: GET, headers: [{name: X-One, value: "1"}], queryParams: [{name: Q, value: z}]}
          - {path: {type: RegularExpression, value: "/u/[0-9]+"}, headers: [{name: v, type: RegularExpression, value: "a|b"}]}
expect:
  model: {matches: {r: [["Exact /a GET header:x-one=1 query:Q=z", "RegularExpression /u/[0-9]+ header:v~a|b"]]}}
---
name: of a header or query name repeated in a match only the first counts; header names ignore case
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{matches: [{headers: [{name: X-A, value: "1"}, {name: x-a, value: "2"}], queryParams: [{name: q, value: "1"}, {name: Q, value: "2"}]}]}]}
expect:
  model: {matches: {r: [["PathPrefix / header:x-a=1 query:q=1 query:Q=2"]]}}
---
name: rules and matches keep their order, and an equal first one with a bad backend is not passed over
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {value: /a}}], backendRefs: [{name: missing, port: 80}]}
      - {matches: [{path: {value: /a}}], backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted, ResolvedRefs: False/BackendNotFound}]}
  model: {rules: {r: ["500 backend_invalid 1", "app:80 1"]}}
---
name: a malformed regular expression is an invalid value
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "/a("}}]}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: False/UnsupportedValue ~ /a(, ResolvedRefs: True/ResolvedRefs}]}
  model: {routes: {gw/web: []}}
---
name: a regular expression that is too large keeps its requests from other rules, with a cheaper one that matches more
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], endpoints: ["10.1.0.1:8080"]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules:
      - {matches: [{path: {type: RegularExpression, value: "/admin/.{1,90000}"}}], backendRefs: [{name: app, port: 80}]}
      - {matches: [{path: {type: RegularExpression, value: "/user/.{1,900}"}}], backendRefs: [{name: app, port: 80}]}
expect:
  HTTPRoute/r:
    parents: [{ref: gw, Accepted: True/Accepted, PartiallyInvalid: True/UnsupportedValue ~ more than 262144 bytes}]
  model:
    rules: {r: ["500 rule_invalid", "app:80 1"]}
    matches: {r: [["RegularExpression /admin/()()().{1,}"], ["RegularExpression /user/.{1,900}"]]}
---
name: regular expression features that only one engine has (look-around, back-references, Unicode classes) are invalid in paths, headers and queries
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: look, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "/(?=a)"}}]}]}
  - {HTTPRoute: back, parentRefs: [{name: gw}], rules: [{matches: [{headers: [{name: a, type: RegularExpression, value: "(a)\\1"}]}]}]}
  - {HTTPRoute: unicode, parentRefs: [{name: gw}], rules: [{matches: [{queryParams: [{name: a, type: RegularExpression, value: "\\p{Greek}&&a"}]}]}]}
  - {HTTPRoute: sets, parentRefs: [{name: gw}], rules: [{matches: [{path: {type: RegularExpression, value: "/[a-z&&[^b]]"}}]}]}
expect:
  HTTPRoute/look: {parents: [{ref: gw, Accepted: False/UnsupportedValue}]}
  HTTPRoute/back: {parents: [{ref: gw, Accepted: False/UnsupportedValue}]}
  HTTPRoute/sets: {parents: [{ref: gw, Accepted: False/UnsupportedValue}]}
