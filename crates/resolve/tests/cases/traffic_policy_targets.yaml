# BackendTrafficPolicies that target a Service or a Backend.
name: a backend's policy is merged over the Gateway's, and its rules share one cluster
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}, {name: raw, port: 90, protocol: TCP}]}
  - {Service: app, ports: [80]}
  - {Service: other, ports: [80]}
  - {HTTPRoute: r, parentRefs: &gw [{name: gw}], rules: [{backendRefs: [&app {name: app, port: 80}, {name: other, port: 80}]}]}
  - {HTTPRoute: s, hostnames: [s.test], parentRefs: *gw, rules: [{backendRefs: [*app]}]}
  - {TCPRoute: t, parentRefs: *gw, rules: [{backendRefs: [*app]}]}
  - {BackendTrafficPolicy: own, targetRefs: [{group: "", kind: Service, name: app}], mergeType: JSONMerge, circuitBreaker: {maxConnections: 7}}
expect:
  BackendTrafficPolicy/own: {ancestors: [{ref: gw, Accepted: True/Accepted}], findings: []}
  model:
    clusters:
      "http1:Service/app:80@own": &own
        circuitBreaker: &breaker {maxConnections: 7, maxPendingRequests: 1024, maxRequests: 1024, retries: {fixed: 1024}}
      "tcp:Service/app:80@own": *own
      "http1:Service/other:80": {}
then:
  - given: [{BackendTrafficPolicy: wide, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}], loadBalancer: {type: Random}}]
    expect:
      BackendTrafficPolicy/own: {ancestors: [{ref: gw, Accepted: True/Accepted, Merged: True/Merged ~ default/wide}]}
      model:
        provenance: {r: &fields ["circuitBreaker.maxConnections = 7 from own", 'loadBalancer.type = "Random" from wide'], s: *fields}
        clusters:
          "http1:Service/app:80@own+wide": &merged {circuitBreaker: *breaker, loadBalancer: random}
          "tcp:Service/app:80@own+wide": *merged
          "http1:Service/other:80@wide": {loadBalancer: random}
---
name: a route's policy takes precedence over a backend's only if it has cluster settings
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Backend: ext, endpoints: [{ip: {address: 10.2.0.1, port: 80}}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [&ext {group: gateway.envoyproxy.io, kind: Backend, name: ext}]}]}
  - {BackendTrafficPolicy: own, targetRefs: [*ext], mergeType: JSONMerge, loadBalancer: {type: Random}}
  - {BackendTrafficPolicy: p, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}], timeout: {http: {requestTimeout: 9s}}}
expect:
  BackendTrafficPolicy/own: {findings: []}
  model: {clusters: {"http1:Backend/ext@own": {loadBalancer: random}}, rule settings: {r: {timeouts: {request: 9000ms}}}}
then:
  - given: [{BackendTrafficPolicy: p, targetRefs: *r, loadBalancer: {type: RoundRobin}}]
    expect:
      BackendTrafficPolicy/own: {ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/NotMerged ~ default/r}], findings: [PC0499]}
      model: {clusters: {"http1:Backend/ext@p": {loadBalancer: roundRobin}}}
---
name: an invalid policy fails only its backend, a rejected one nothing, and the younger of two conflicts
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {Service: other, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}, {name: other, port: 80}]}]}
  - {BackendTrafficPolicy: a, targetRefs: &app [{group: "", kind: Service, name: app}], mergeType: JSONMerge, timeout: {tcp: {connectTimeout: 0s}}}
  - {BackendTrafficPolicy: b, targetRefs: *app, mergeType: JSONMerge, loadBalancer: {type: Random}}
  - {BackendTrafficPolicy: c, targetRefs: [{group: "", kind: Service, name: other}], loadBalancer: {type: Random}, rejected: alone}
expect:
  BackendTrafficPolicy/a: {ancestors: [{ref: gw, Accepted: False/Invalid}]}
  BackendTrafficPolicy/b: {ancestors: [{ref: gw, Accepted: False/Conflicted}]}
  BackendTrafficPolicy/c: {ancestors: [{ref: gw, Accepted: False/Invalid}]}
  model: {rules: {r: ["500 filter_unresolved 1, other:80 1"]}}
---
name: a policy says so if it reaches no rule's backend
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80], labels: {a: b}}
  - {Service: copy, ports: [80]}
  - HTTPRoute: r
    parentRefs: [{name: gw}]
    rules: [{filters: [{type: RequestMirror, requestMirror: {backendRef: {name: copy, port: 80}}}], backendRefs: [{name: app, port: 80}]}]
  - {BackendTrafficPolicy: mirrored, targetRefs: [{group: "", kind: Service, name: copy}], mergeType: JSONMerge, loadBalancer: &random {type: Random}}
  - {BackendTrafficPolicy: imported, targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: app}], mergeType: JSONMerge, loadBalancer: *random}
  - {BackendTrafficPolicy: selecting, targetSelectors: [{kind: Service, matchLabels: {a: b}}], mergeType: JSONMerge, loadBalancer: *random}
expect:
  BackendTrafficPolicy/mirrored: {findings: [PC0499]}
  BackendTrafficPolicy/imported: {findings: [PC0451]}
  BackendTrafficPolicy/selecting: {findings: [PC0451]}
  model: {clusters: {"http1:Service/app:80": {}, "http1:Service/copy:80": {}}}
---
name: in the mesh a Service's policy applies to it as a backend, and not as a parent
engine: [mesh]
given:
  - {Service: cart, clusterIP: 10.96.0.1, ports: [80]}
  - {Service: app, clusterIP: 10.96.0.2, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{group: "", kind: Service, name: cart, port: 80}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {BackendTrafficPolicy: parent, targetRefs: [{group: "", kind: Service, name: cart}], mergeType: JSONMerge, loadBalancer: {type: RoundRobin}}
  - {BackendTrafficPolicy: own, targetRefs: [{group: "", kind: Service, name: app}], mergeType: JSONMerge, loadBalancer: {type: Random}}
expect:
  model: {mesh: {provenance: {r: ['loadBalancer.type = "Random" from own']}}}
