# What the settings of a BackendTrafficPolicy come to. `tests/policy_fields` checks that each field has an effect.
name: a rule's own timeouts and retry beat the policy's, even a timeout of zero
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: plain, parentRefs: &gw [{name: gw}], rules: [{backendRefs: &app [{name: app, port: 80}]}]}
  - {HTTPRoute: unlimited, parentRefs: *gw, rules: [{backendRefs: *app, timeouts: {request: 0s}}]}
  - {HTTPRoute: own, parentRefs: *gw, rules: [{backendRefs: *app, retry: {attempts: 5}}]}
  - {GRPCRoute: calls, hostnames: [calls.test], parentRefs: *gw, rules: [{backendRefs: *app}]}
  - BackendTrafficPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    timeout: {http: {requestTimeout: 9s}}
    retry: {perRetry: {timeout: 1s}}
expect:
  model:
    rule settings:
      plain: &inherited
        timeouts: {request: 9000ms, backendRequest: 1000ms}
        retry: &retry
          {attempts: 2, codes: [503], backoff: 25ms,
           options: {attemptsPerPriority: 0, timesOnlyResponseHead: true,
                     triggers: [connectFailure, refusedStream, {grpcStatus: 14}, {grpcStatus: 1}]}}
      calls: *inherited
      unlimited: {timeouts: {backendRequest: 1000ms}, retry: *retry}
      own: {timeouts: {request: 9000ms}, retry: {attempts: 5, backoff: 25ms}}
    clusters: {"http1:Service/app:80": {}, "http2:Service/app:80": {}}
---
name: rules share a cluster variant, unless a limit counts per rule or a health check needs the route's hostname
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, hostnames: [a.test], parentRefs: [{name: gw}], rules: [&rule {backendRefs: [{name: app, port: 80}]}, *rule]}
  - {HTTPRoute: s, parentRefs: [{name: gw}], rules: [*rule]}
  - {BackendTrafficPolicy: p, targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}], loadBalancer: {type: Random}}
expect:
  model: {clusters: {"http1:Service/app:80@p": {loadBalancer: random}}}
then:
  - given: [{BackendTrafficPolicy: p, targetRefs: *gw, circuitBreaker: {maxConnections: 7}}]
    expect:
      model:
        clusters:
          "http1:Service/app:80@p;rule=HTTPRoute/r/0": &breaker
            circuitBreaker: {maxConnections: 7, maxPendingRequests: 1024, maxRequests: 1024, retries: {fixed: 1024}}
          "http1:Service/app:80@p;rule=HTTPRoute/r/1": *breaker
          "http1:Service/app:80@p;rule=HTTPRoute/s/0": *breaker
  - given: [{BackendTrafficPolicy: p, targetRefs: *gw, healthCheck: {active: {type: HTTP, http: {path: /up}}}}]
    expect:
      model:
        clusters:
          "http1:Service/app:80@p;host=a.test":
            healthCheck:
              {interval: 3000ms, timeout: 1000ms, healthyThreshold: 1, unhealthyThreshold: 3,
               probe: {http: {defaultHost: a.test, method: GET, path: /up, expectedStatuses: [200]}}}
          "http1:Service/app:80@p":
            healthCheck:
              {interval: 3000ms, timeout: 1000ms, healthyThreshold: 1, unhealthyThreshold: 3,
               probe: {http: {defaultHost: app, method: GET, path: /up, expectedStatuses: [200]}}}
---
name: on TLS, TCP and UDP routes a wider policy fills the fields that are unset, and only those of the protocol apply
given:
  - Gateway: gw
    listeners:
      - {name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}}
      - {name: tcp, port: 81, protocol: TCP}
      - {name: udp, port: 53, protocol: UDP}
  - {Service: app, ports: [80, {name: dns, port: 53, protocol: UDP}]}
  - {TLSRoute: sni, hostnames: [a.test], parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {TCPRoute: t, parentRefs: [{name: gw}], rules: [{name: only, backendRefs: [{name: app, port: 80}]}]}
  - {UDPRoute: u, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 53}]}]}
  - BackendTrafficPolicy: wide
    targetRefs: [{group: &g gateway.networking.k8s.io, kind: Gateway, name: gw}]
    loadBalancer: {type: Random}
    proxyProtocol: {version: V2}
    useClientProtocol: true
  - {BackendTrafficPolicy: own, loadBalancer: {type: RoundRobin}, retry: {}, targetRefs: [{group: *g, kind: TCPRoute, name: t, sectionName: only}]}
expect:
  BackendTrafficPolicy/wide:
    ancestors: [{ref: gw, Overridden: True/Overridden, Warning: "True/IgnoredField = spec.useClientProtocol has no effect: TLS and TCP routes carry no requests"}]
  BackendTrafficPolicy/own: {ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/IgnoredField ~ spec.retry has no effect}]}
  model:
    clusters:
      "tls:Service/app:80@wide": &wide {loadBalancer: random, connection: {proxyProtocol: v2}}
      "tcp:Service/app:80@wide": *wide
      "tcp:Service/app:80@own,wide": {loadBalancer: roundRobin, connection: {proxyProtocol: v2}}
      "udp:Service/app:53/udp@wide": {loadBalancer: random}
---
name: routingType Service sends the policy's routes to the cluster IP, and no others
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, clusterIP: 10.96.0.9, ports: [80], endpoints: ["10.1.0.1:8080"]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{name: one, backendRefs: [{name: app, port: 80}]}]}
  - {BackendTrafficPolicy: p, routingType: Service, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r, sectionName: one}]}
expect:
  model: {clusters: {"http1:ClusterIP/app:80": {}}, endpoints: {"app:80": ["10.96.0.9:80"]}}
then:
  - given: [{HTTPRoute: s, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}]
    expect: {model: {clusters: {"http1:ClusterIP/app:80": {}, "http1:Service/app:80": {}}}}
  - given: [{BackendTrafficPolicy: p, routingType: Endpoint, targetRefs: *r}]
    expect: {model: {clusters: {"http1:Service/app:80": {}}, endpoints: {"app:80": ["10.1.0.1:8080"]}}}
---
name: filters and options reach a rule with their values, and a redirect is not rate limited
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{name: one, backendRefs: [{name: app, port: 80}]}]}
  - {HTTPRoute: moved, parentRefs: [{name: gw}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}
  - BackendTrafficPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    faultInjection: {abort: {httpStatus: 501, percentage: 0.5}}
    bandwidthLimit: {response: {limit: {value: 60Mi, unit: Minute}}}
    compressor: [{type: Zstd, zstd: {}, minContentLength: 1Ki}, {type: Gzip, gzip: {}}]
    telemetry: {metrics: {routeStatName: "%ROUTE_KIND%/%ROUTE_NAMESPACE%/%ROUTE_NAME%/%ROUTE_RULE_NAME%"}}
    rateLimit:
      local:
        rules:
          - limit: {requests: 3, unit: Minute}
            clientSelectors: [{headers: [{name: X-User, type: Distinct}]}, {path: {value: /api/}, sourceCIDR: {value: 10.1.2.3/8}}]
expect:
  BackendTrafficPolicy/p: {findings: []}
  model:
    rule settings:
      r:
        options: {statName: HTTPRoute/default/r/one}
        filters:
          - &fault {fault: {abort: {status: {http: 501}, share: {numerator: 5000, denominator: 1000000}}}}
          - localRateLimit:
              rules:
                - {policy: BackendTrafficPolicy/default/p, index: 0, requests: 3, unit: minute,
                   selector: {headers: [[x-user, distinct]], path: {condition: {prefix: /api}}, source: {network: 10.0.0.0/8}}}
          - &bandwidth {bandwidthLimit: {response: 1024}}
          - &compression {compression: {compressors: [{coding: zstd, minLength: 1024}, {coding: gzip, minLength: 30}]}}
      moved: {options: {statName: HTTPRoute/default/moved/-}, filters: [*fault, *bandwidth, *compression]}
---
name: values that the CRD accepts but that mean nothing make the policy invalid
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - BackendTrafficPolicy: p
    targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    loadBalancer: {type: ConsistentHash, consistentHash: {type: SourceIP, tableSize: 9}}
    retry: {perRetry: {backOff: {baseInterval: 2s, maxInterval: 1s}}}
    bandwidthLimit: {request: {limit: {value: 1Ki, unit: Hour}}}
    responseOverride:
      - {match: &match {statusCodes: [{value: 404}]}, response: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: page}}}}
      - {match: *match, redirect: {scheme: https}}
    rateLimit:
      local:
        rules:
          - {limit: &limit {requests: 1, unit: Hour}, clientSelectors: [{headers: [{name: a, type: RegularExpression, value: "*"}], methods: [{value: GET}]}]}
          - {limit: *limit}
          - {limit: *limit}
expect:
  BackendTrafficPolicy/p:
    ancestors:
      - ref: gw
        Accepted: >-
          False/Invalid ~ 9 is not a prime ~ must not be less than baseInterval ~ at least 1 KiB per second
          ~ ConfigMap/default/page does not exist ~ needs a hostname or a path ~ headers[0].value ~ at most one rule
then:
  - given: [{BackendTrafficPolicy: p, targetRefs: *gw, rateLimit: {global: {rules: [{limit: *limit}]}}}]
    expect: {BackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ --rate-limit-service}], findings: [PC0455]}}
---
name: a field without effect is a warning, and a page whose percent sign begins no operator is sent as it is
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {HTTPRoute: r, parentRefs: [{name: gw}]}
  - BackendTrafficPolicy: p
    targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: gw}
    loadBalancer: {type: ConsistentHash, consistentHash: {type: SourceIP, tableSize: 7}}
    responseOverride: [{match: {statusCodes: [{value: 500}]}, response: {body: {inline: "1%"}}}]
expect:
  BackendTrafficPolicy/p:
    ancestors: [{ref: gw, Accepted: True/Accepted, Warning: True/Warnings ~ write %% ~ tableSize has no effect ~ targetRef is deprecated}]
    findings: [PC0454, PC0453]
  model:
    rule settings:
      r: {filters: [{responseOverride: {rules: [{statuses: [{start: 500, end: 500}], source: all, action: {respond: {body: {binary: [49, 37]}}}}]}}]}
---
name: the EnvoyProxy's healthCheckLog is the default, and in a cluster only it may name a file
engine: [cluster]
given:
  - {EnvoyProxy: p, telemetry: {healthCheckLog: {matches: [FailureSeriesStart, HealthyTransition], sinks: [{type: File, file: {path: /dev/null}}]}}}
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - {BackendTrafficPolicy: p, targetRefs: &r [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}], healthCheck: {active: {type: TCP, tcp: {}}}}
expect:
  EnvoyProxy/p: {findings: []}
  model:
    clusters:
      "http1:Service/app:80@p;gateway=gw":
        healthCheck:
          {interval: 3000ms, timeout: 1000ms, healthyThreshold: 1, unhealthyThreshold: 3,
           log: {events: [failureSeriesStart, healthyTransition], files: [/dev/null]}}
then:
  - given:
      - {BackendTrafficPolicy: p, targetRefs: *r, healthCheck: {active: {type: TCP, tcp: {}, healthCheckLog: {sinks: [{type: File, file: {path: /own}}]}}}}
    expect:
      BackendTrafficPolicy/p: {findings: [PC0454]}
      model:
        clusters:
          "http1:Service/app:80@p":
            healthCheck:
              {interval: 3000ms, timeout: 1000ms, healthyThreshold: 1, unhealthyThreshold: 3,
               log: {events: [failure, success], files: [/dev/stdout]}}
---
name: a dynamic module must be among the EnvoyProxy's dynamicModules
engine: [envoy]
given:
  - {EnvoyProxy: p, dynamicModules: [{name: lb, source: {local: {path: /lb.so}}}]}
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - BackendTrafficPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]
    loadBalancer: {type: DynamicModule, dynamicModule: {name: other, lbPolicyName: mine}}
expect:
  EnvoyProxy/p: {findings: []}
  BackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ no local module other}]}
  model: {rules: {r: [500 filter_unresolved]}}
---
name: the backendSettings of a collector are a variant of its cluster
engine: [envoy]
given:
  - EnvoyProxy: p
    telemetry:
      tracing: {provider: {backendRefs: &otel [{name: otel, port: 4317}], backendSettings: {timeout: {tcp: {connectTimeout: 1s}}, retry: {}}}}
      metrics: {sinks: [{type: OpenTelemetry, openTelemetry: {backendRefs: *otel}}]}
      accessLog: {settings: [{sinks: [{type: ALS, als: {type: HTTP, backendRefs: [{name: als, port: 80}], backendSettings: {http2: {onInvalidMessage: Ignore}}}}]}]}
  - {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: otel, ports: [4317]}
  - {Service: als, ports: [80]}
expect:
  EnvoyProxy/p: {ancestors: [{ref: portcullis, Accepted: True/Accepted}], findings: [PC0454]}
  model:
    clusters:
      "http2:Service/otel:4317": {}
      "http2:Service/otel:4317@EnvoyProxy/p/…": {connectTimeout: 1000ms}
      "http2:Service/als:80@EnvoyProxy/p/…": {}
---
name: in a cluster, a response override cannot send Envoy's environment to clients
engine: [envoy, cluster]
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - BackendTrafficPolicy: p
    targetRefs: &gw [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    responseOverride: [{match: &match {statusCodes: [{value: 404}]}, response: {body: {type: Inline, inline: "%ENVIRONMENT(TOKEN)%"}}}]
expect: &invalid
  BackendTrafficPolicy/p: {ancestors: [{ref: gw, Accepted: False/Invalid ~ ENVIRONMENT}]}
then:
  - given:
      - BackendTrafficPolicy: p
        targetRefs: *gw
        responseOverride: [{match: *match, response: {header: {set: [{name: x-a, value: '%COALESCE({"operators":["PROTOCOL"]})%'}]}}}]
    expect: *invalid
---
name: compressor settings beyond the limits are lowered
given:
  - {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
  - {Service: app, ports: [80]}
  - {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
  - BackendTrafficPolicy: p
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
    compressor:
      - {type: Brotli, brotli: {quality: 11, windowBits: 24, inputBlockBits: 24}}
      - {type: Zstd, zstd: {compressionLevel: 22, strategy: BTUltra2}}
expect:
  BackendTrafficPolicy/p: {findings: [PC0454]}
  model:
    rule settings:
      r:
        filters:
          - compression:
              compressors:
                - {coding: brotli, minLength: 30, options: {level: 6, windowBits: 20, inputBlockBits: 18}}
                - {coding: zstd, minLength: 30, options: {level: 6, strategy: lazy2}}
