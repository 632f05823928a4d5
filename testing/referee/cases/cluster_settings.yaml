sites:
  EnvoyProxy:
  - spec.telemetry.accessLog.settings[0].sinks[0].als.backendSettings
  - spec.telemetry.accessLog.settings[0].sinks[1].openTelemetry.backendSettings
  - spec.telemetry.metrics.sinks[0].openTelemetry.backendSettings
  - spec.telemetry.tracing.provider.backendSettings
cases:
- rule: &prediction predictivePercent in preconnect policy only works with RoundRobin or Random load balancers
  bad: {connection: &predicts {preconnect: {predictivePercent: 200}}}
  good: {connection: *predicts, loadBalancer: {type: Random}}
- rule: *prediction
  bad: {connection: *predicts, loadBalancer: {type: LeastRequest}}
  good: {connection: *predicts, loadBalancer: {type: RoundRobin}}
---
sites:
  EnvoyProxy:
  - spec.telemetry.accessLog.settings[0].sinks[0].als.backendSettings
  - spec.telemetry.accessLog.settings[0].sinks[1].openTelemetry.backendSettings
  - spec.telemetry.metrics.sinks[0].openTelemetry.backendSettings
  - spec.telemetry.tracing.provider.backendSettings
  BackendTrafficPolicy:
  - spec
cases:
- rule: numerator must be less than or equal to denominator
  at: .circuitBreaker.retryBudget.percent
  bad: {numerator: 3, denominator: 2}
  good: {numerator: 2, denominator: 2}
- rule: numerator must be less than or equal to denominator
  at: .circuitBreaker.retryBudget.percent
  bad: {numerator: 101}
  good: {numerator: 100}
- rule: interval must be greater than 0
  at: .healthCheck.active
  cause: .interval
  bad: {type: GRPC, interval: 0s}
  good: {type: GRPC, interval: 1ms}
- rule: timeout must be greater than 0
  at: .healthCheck.active
  cause: .timeout
  bad: {type: GRPC, timeout: 0s}
  good: {type: GRPC, timeout: 1ms}
- rule: interval must be greater than 0
  at: .healthCheck.passive
  cause: .interval
  bad: {interval: 0s}
  good: {interval: 1ms}
- rule: baseEjectionTime must be greater than 0
  at: .healthCheck.passive
  cause: .baseEjectionTime
  bad: {baseEjectionTime: 0s}
  good: {baseEjectionTime: 1ms}
- rule: If Health Checker type is HTTP, http field needs to be set.
  at: .healthCheck.active
  bad: {type: HTTP}
  good: {type: HTTP, http: {path: /}}
- rule: If Health Checker type is HTTP, http field needs to be set.
  at: .healthCheck.active
  bad: {type: GRPC, http: {path: /}}
  good: {type: GRPC}
- rule: If Health Checker type is TCP, tcp field needs to be set.
  at: .healthCheck.active
  bad: {type: TCP}
  good: {type: TCP, tcp: {}}
- rule: If Health Checker type is TCP, tcp field needs to be set.
  at: .healthCheck.active
  bad: {type: GRPC, tcp: {}}
  good: {type: GRPC, grpc: {}}
- rule: The grpc field can only be set if the Health Checker type is GRPC.
  at: .healthCheck.active
  bad: {type: TCP, tcp: {}, grpc: {}}
  good: {type: GRPC, grpc: {service: a}}
- rule: a failure type and a success type must both be specified together
  at: .healthCheck.active
  cause: .healthCheckLog.matches
  bad: {type: GRPC, healthCheckLog: {matches: [Failure, FailureSeriesStart]}}
  good: {type: GRPC, healthCheckLog: {matches: [FailureSeriesStart, Success]}}
- rule: a failure type and a success type must both be specified together
  at: .healthCheck.active
  cause: .healthCheckLog.matches
  bad: {type: GRPC, healthCheckLog: {matches: [HealthyTransition]}}
  good: {type: GRPC, healthCheckLog: {matches: []}}
- rule: The requestBody field can only be set when method is POST or PUT.
  at: .healthCheck.active
  cause: .http
  bad: {type: HTTP, http: {path: /, method: GET, requestBody: &text {type: Text, text: a}}}
  good: {type: HTTP, http: {path: /, method: post, requestBody: *text}}
- rule: The requestBody field can only be set when method is POST or PUT.
  at: .healthCheck.active
  cause: .http
  bad: {type: HTTP, http: {path: /, requestBody: *text}}
  good: {type: HTTP, http: {path: /, method: PUT, requestBody: *text}}
- rule: &text-rule If payload type is Text, text field needs to be set.
  at: .healthCheck.active
  cause: .http.requestBody
  bad: {type: HTTP, http: {path: /, method: PUT, requestBody: &no-text {type: Text}}}
  good: {type: HTTP, http: {path: /, method: PUT, requestBody: *text}}
- rule: *text-rule
  at: .healthCheck.active
  cause: .http.expectedResponse
  bad: {type: HTTP, http: {path: /, expectedResponse: *no-text}}
  good: {type: HTTP, http: {path: /, expectedResponse: *text}}
- rule: *text-rule
  at: .healthCheck.active
  cause: .tcp.send
  bad: {type: TCP, tcp: {send: &both {type: Binary, binary: YQ==, text: a}}}
  good: {type: TCP, tcp: {send: &binary {type: Binary, binary: YQ==}}}
- rule: *text-rule
  at: .healthCheck.active
  cause: .tcp.receive
  bad: {type: TCP, tcp: {receive: *both}}
  good: {type: TCP, tcp: {receive: *text}}
- rule: &binary-rule If payload type is Binary, binary field needs to be set.
  at: .healthCheck.active
  cause: .http.requestBody
  bad: {type: HTTP, http: {path: /, method: PUT, requestBody: &no-binary {type: Binary}}}
  good: {type: HTTP, http: {path: /, method: PUT, requestBody: *binary}}
- rule: *binary-rule
  at: .healthCheck.active
  cause: .http.expectedResponse
  bad: {type: HTTP, http: {path: /, expectedResponse: &too-much {type: Text, text: a, binary: YQ==}}}
  good: {type: HTTP, http: {path: /, expectedResponse: *binary}}
- rule: *binary-rule
  at: .healthCheck.active
  cause: .tcp.send
  bad: {type: TCP, tcp: {send: *no-binary}}
  good: {type: TCP, tcp: {send: *binary}}
- rule: *binary-rule
  at: .healthCheck.active
  cause: .tcp.receive
  bad: {type: TCP, tcp: {receive: *too-much}}
  good: {type: TCP, tcp: {receive: *binary}}
- rule: If ProxyHealthCheckLogSink type is File, file field needs to be set.
  at: .healthCheck.active
  cause: ".healthCheckLog.sinks[0]"
  bad: {type: GRPC, healthCheckLog: {sinks: [{type: File}]}}
  good: {type: GRPC, healthCheckLog: {sinks: [{type: File, file: {path: /a}}]}}
- rule: timeout must be less than interval
  at: .http2.connectionKeepalive
  bad: {timeout: 60s, interval: 1m}
  good: {timeout: 59s999ms, interval: 1m}
- rule: timeout must be less than interval
  at: .http2.connectionKeepalive
  bad: {timeout: 2s, interval: 1500ms}
  good: {timeout: 2s}
- rule: reportingPeriod must be greater than 0
  at: .loadBalancer
  cause: .backendUtilization.outOfBand.reportingPeriod
  bad: {type: BackendUtilization, backendUtilization: {outOfBand: {reportingPeriod: 0ms}}}
  good: {type: BackendUtilization, backendUtilization: {outOfBand: {reportingPeriod: 1ms}}}
- rule: If LoadBalancer type is consistentHash, consistentHash field needs to be set.
  at: .loadBalancer
  bad: {type: ConsistentHash}
  good: {type: ConsistentHash, consistentHash: {type: SourceIP}}
- rule: If LoadBalancer type is consistentHash, consistentHash field needs to be set.
  at: .loadBalancer
  bad: {type: Random, consistentHash: {type: SourceIP}}
  good: {type: Random}
- rule: If LoadBalancer type is BackendUtilization, backendUtilization field needs to be set.
  at: .loadBalancer
  bad: {type: BackendUtilization}
  good: {type: BackendUtilization, backendUtilization: {}}
- rule: If LoadBalancer type is DynamicModule, dynamicModule field needs to be set.
  at: .loadBalancer
  bad: {type: DynamicModule}
  good: {type: DynamicModule, dynamicModule: &module {name: a, lbPolicyName: a}}
- rule: Currently SlowStart is only supported for RoundRobin, LeastRequest, and BackendUtilization load balancers.
  at: .loadBalancer
  bad: {type: Random, slowStart: &slow {window: 1s}}
  good: {type: RoundRobin, slowStart: *slow}
- rule: Currently SlowStart is only supported for RoundRobin, LeastRequest, and BackendUtilization load balancers.
  at: .loadBalancer
  bad: {type: DynamicModule, dynamicModule: *module, slowStart: *slow}
  good: {type: LeastRequest, slowStart: *slow}
- rule: PreferLocal zone-aware routing is not supported for ConsistentHash load balancers. Use weightedZones instead.
  at: .loadBalancer
  bad: {type: ConsistentHash, consistentHash: {type: SourceIP}, zoneAware: &local {preferLocal: {}}}
  good: {type: ConsistentHash, consistentHash: {type: SourceIP}, zoneAware: &weighted {weightedZones: [{zone: a, weight: 1}]}}
- rule: PreferLocal zone-aware routing is not currently supported for BackendUtilization load balancers. Only WeightedZones can be used with BackendUtilization.
  at: .loadBalancer
  bad: {type: BackendUtilization, backendUtilization: {}, zoneAware: *local}
  good: {type: BackendUtilization, backendUtilization: {}, zoneAware: *weighted}
- rule: ZoneAware routing is not supported for DynamicModule load balancers.
  at: .loadBalancer
  bad: {type: DynamicModule, dynamicModule: *module, zoneAware: {}}
  good: {type: Random, zoneAware: *local}
- rule: ZoneAware PreferLocal and WeightedZones cannot be specified together.
  at: .loadBalancer
  bad: {type: Random, zoneAware: {preferLocal: {}, weightedZones: []}}
  good: {type: Random, zoneAware: *weighted}
- rule: EndpointOverride is not supported for DynamicModule load balancers.
  at: .loadBalancer
  bad: {type: DynamicModule, dynamicModule: *module, endpointOverride: &override {extractFrom: [{header: a}]}}
  good: {type: Random, endpointOverride: *override}
- rule: If consistent hash type is header, the header field must be set.
  at: .loadBalancer
  cause: .consistentHash
  bad: {type: ConsistentHash, consistentHash: {type: Header}}
  good: {type: ConsistentHash, consistentHash: {type: Header, header: {name: a}}}
- rule: If consistent hash type is headers, the headers field must be set.
  at: .loadBalancer
  cause: .consistentHash
  bad: {type: ConsistentHash, consistentHash: {type: SourceIP, headers: []}}
  good: {type: ConsistentHash, consistentHash: {type: Headers, headers: []}}
- rule: If consistent hash type is cookie, the cookie field must be set.
  at: .loadBalancer
  cause: .consistentHash
  bad: {type: ConsistentHash, consistentHash: {type: Cookie}}
  good: {type: ConsistentHash, consistentHash: {type: Cookie, cookie: {name: a}}}
- rule: If consistent hash type is queryParams, the queryParams field must be set.
  at: .loadBalancer
  cause: .consistentHash
  bad: {type: ConsistentHash, consistentHash: {type: QueryParams}}
  good: {type: ConsistentHash, consistentHash: {type: QueryParams, queryParams: [{name: a}]}}
- limit: Minimum(1)
  at: .circuitBreaker.retryBudget.percent
  cause: .denominator
  bad: {numerator: 0, denominator: 0}
  good: {numerator: 0, denominator: 1}
