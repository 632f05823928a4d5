# What a route's owner may ask of a proxy that others share.
name: health checks are at least 100 ms apart
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - BackendTrafficPolicy: p
    targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    healthCheck: {active: {type: TCP, tcp: {}, interval: 1ms}}
expect:
  BackendTrafficPolicy/p:
    ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/IgnoredField ~ interval ~ raised to the minimum of 100ms}]
    findings: [PC0454]
  model:
    clusters:
      "http1:Service/app:80@p": {healthCheck: {interval: 100ms, timeout: 1000ms, healthyThreshold: 1, unhealthyThreshold: 3}}
then:
  - given: [{BackendTrafficPolicy: p, targetRefs: *r, healthCheck: {active: {type: TCP, tcp: {}, interval: 100ms}}}]
    expect: {BackendTrafficPolicy/p: {findings: []}}
  - given: [{BackendTrafficPolicy: p, targetRefs: *r, healthCheck: {passive: {interval: 99ms}}, dns: {dnsRefreshRate: 1ms}}]
    expect:
      BackendTrafficPolicy/p:
        ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/IgnoredField ~ passive.interval ~ dnsRefreshRate}]
---
name: a request is retried at most 100 times
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: &app [{name: app, port: 80}], retry: {attempts: 101}}]}
expect:
  HTTPRoute/r: {findings: [PC0560]}
  model: {rule settings: {r: {retry: {attempts: 100, backoff: 25ms}}}}
then:
  - given:
      - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: *app}]}
      - BackendTrafficPolicy: p
        targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
        retry: {numRetries: 2000000000, retryOn: {triggers: [reset]}}
    expect:
      BackendTrafficPolicy/p: {findings: [PC0454]}
      model: {rule settings: {r: {retry: {attempts: 100, backoff: 25ms, options: {attemptsPerPriority: 0, triggers: [reset]}}}}}
---
name: an error page with more than 256 operators is invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - BackendTrafficPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    responseOverride:
      - match: {statusCodes: [{value: 500}]}
        response:
          body:
            inline: |
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
              %REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%%REQ(a)%
expect:
  BackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ more than 256 command operators}]}
  model: {rules: {r: [500 filter_unresolved]}}
