# Listener.hostname, HTTPRouteSpec.hostnames. Which of several matching hosts wins is the router's business; here is which routes
# and listeners meet at all, and that the route's own hostnames are kept (precedence is by them, not by the intersection).
name: a wildcard matches any number of labels and never the bare domain
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: "*.example.com"}]}
  - {HTTPRoute: one, hostnames: [a.example.com], parentRefs: [{name: gw}]}
  - {HTTPRoute: two, hostnames: [a.b.example.com], parentRefs: [{name: gw}]}
  - {HTTPRoute: bare, hostnames: [example.com], parentRefs: [{name: gw}]}
  - {HTTPRoute: alike, hostnames: [badexample.com], parentRefs: [{name: gw}]}
expect:
  HTTPRoute/one: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/two: {parents: [{ref: gw, Accepted: True/Accepted}]}
  HTTPRoute/bare: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname}]}
  HTTPRoute/alike: {parents: [{ref: gw, Accepted: False/NoMatchingListenerHostname}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 2}}}
---
name: two wildcards intersect in the longer one, from either side
given:
  - {Gateway: gw, listeners: [{name: short, port: 80, protocol: HTTP, hostname: "*.e.com"}, {name: long, port: 81, protocol: HTTP, hostname: "*.a.e.com"}]}
  - {HTTPRoute: narrow, hostnames: ["*.a.e.com"], parentRefs: [{name: gw, sectionName: short}]}
  - {HTTPRoute: wide, hostnames: ["*.e.com"], parentRefs: [{name: gw, sectionName: long}]}
  - {HTTPRoute: other, hostnames: ["*.b.e.com"], parentRefs: [{name: gw, sectionName: long}]}
expect:
  HTTPRoute/narrow: {parents: [{ref: gw/short, Accepted: True/Accepted}]}
  HTTPRoute/wide: {parents: [{ref: gw/long, Accepted: True/Accepted}]}
  HTTPRoute/other: {parents: [{ref: gw/long, Accepted: False/NoMatchingListenerHostname}]}
---
name: a wildcard route under an exact listener is accepted and keeps its own hostname
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: abc.example.com}]}
  - {HTTPRoute: wide, hostnames: ["*.example.com"], parentRefs: [{name: gw}]}
  - {HTTPRoute: exact, hostnames: [abc.example.com], parentRefs: [{name: gw}]}
expect:
  HTTPRoute/wide: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {hostnames: {wide: ["*.example.com"], exact: [abc.example.com]}}
---
name: a route without hostnames meets every listener, and a listener without hostname every route
given:
  - {Gateway: gw, listeners: [{name: any, port: 80, protocol: HTTP}, {name: one, port: 81, protocol: HTTP, hostname: a.test}]}
  - {HTTPRoute: any, parentRefs: [{name: gw}]}
  - {HTTPRoute: one, hostnames: [b.test], parentRefs: [{name: gw}]}
expect:
  Gateway/gw: {listeners: {any: {attachedRoutes: 2}, one: {attachedRoutes: 1}}}
  HTTPRoute/one: {parents: [{ref: gw, Accepted: True/Accepted}]}
  model: {hostnames: {any: ["*"], one: [b.test]}, routes: {gw/any: [any, one], gw/one: [any]}}
---
name: one hostname of several that meets the listener suffices
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: "*.example.com"}]}
  - {HTTPRoute: r, hostnames: [other.test, x.example.com], parentRefs: [{name: gw}]}
expect:
  HTTPRoute/r: {parents: [{ref: gw, Accepted: True/Accepted}]}
  Gateway/gw: {listeners: {web: {attachedRoutes: 1}}}
---
name: an IP address as hostname is admitted, matches nothing, and is reported
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP, hostname: 10.0.0.1}]}
  - {HTTPRoute: r, hostnames: [10.0.0.1], parentRefs: [{name: gw}]}
expect:
  Gateway/gw: {Accepted: True/Accepted, findings: [PC0334]}
  HTTPRoute/r: {findings: [PC0334, PC0415]}
---
name: all listeners of a port are in the model, for listener isolation and 421 responses
given:
  - Gateway: gw
    listeners:
      - {name: any, port: 80, protocol: HTTP}
      - {name: example, port: 80, protocol: HTTP, hostname: "*.example.com"}
      - {name: foo, port: 80, protocol: HTTP, hostname: "*.foo.example.com"}
      - {name: abc, port: 80, protocol: HTTP, hostname: abc.foo.example.com}
  - {HTTPRoute: any, parentRefs: [{name: gw, sectionName: any}]}
  - {HTTPRoute: abc, parentRefs: [{name: gw, sectionName: abc}]}
expect:
  model:
    ports: {"10.0.0.1:80": [gw/any, gw/example, gw/foo, gw/abc]}
    routes: {gw/any: [any], gw/example: [], gw/foo: [], gw/abc: [abc]}
---
name: a rejected listener keeps no host from broader ones
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: any, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
      - {name: bad, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/none: x}}}
expect:
  Gateway/gw: {Accepted: True/ListenersNotValid, listeners: {any: {Accepted: True/Accepted}, bad: {Accepted: False/UnsupportedValue}}}
  model: {ports: {"10.0.0.1:443": [gw/any]}}
