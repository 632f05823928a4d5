# Valid BackendTrafficPolicies that together set every field of the CRD. See `resolution/policy_fields.rs`.
given:
- {Gateway: gw, listeners: [{name: web, port: 80, protocol: HTTP}]}
- {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
- {Service: app, ports: [80], endpoints: ["10.1.0.1:8080"]}
- {ConfigMap: page, data: {response.body: one}}
- {ConfigMap: pagex, data: {response.body: two}}
given_on_envoy:
- {GatewayClass: portcullis, parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: default, name: p}}
- {EnvoyProxy: p, dynamicModules: [{name: lb, source: {local: {path: /lb.so}}}, {name: lbx, source: {local: {path: /lbx.so}}}]}
exceptions:
  healthCheck.active.type: Admission ties it to the settings beside it.
  healthCheck.active.healthCheckLog.sinks[].type: It has one value.
  healthCheck.active.http.expectedResponse.type: Admission ties it to the field beside it.
  healthCheck.active.http.requestBody.type: The same.
  healthCheck.active.tcp.receive.type: The same.
  healthCheck.active.tcp.send.type: The same.
  loadBalancer.consistentHash.type: The same.
  rateLimit.global.rules[].cost.request.from: The same.
  rateLimit.global.rules[].cost.response.from: The same.
  responseOverride[].match.statusCodes[].type: The same.
  responseOverride[].response.body.type: The same.
  responseOverride[].redirect.path.type: Admission allows one value.
  responseOverride[].response.body.valueRef.kind: The same.
  responseOverride[].response.body.valueRef.group: A ConfigMap is found by its kind and name, as in Envoy Gateway.
  responseOverride[].redirect.path.replacePrefixMatch: Admission rejects it.
  responseOverride[].response.header.remove[]: The same.
  rateLimit.local.rules[].cost.response.from: The same.
  rateLimit.local.rules[].cost.response.number: The same.
  rateLimit.local.rules[].cost.response.metadata.key: The same.
  rateLimit.local.rules[].cost.response.metadata.namespace: The same.
  rateLimit.local.rules[].limit.fromMetadata.key: The same.
  rateLimit.local.rules[].limit.fromMetadata.namespace: The same.
samples:
- admissionControl:
    {maxRejectionPercent: 50, minRequestRate: 2, minSuccessRate: 90, rejectionAggression: 2, samplingWindow: 5s,
     successCriteria: {grpc: {statusCodes: [Ok]}, http: {statusCodes: [200]}}}
- bandwidthLimit:
    request: {limit: {unit: Second, value: 10Mi}}
    response: {limit: {unit: Second, value: 10Mi}, responseTrailers: {prefix: a}}
- circuitBreaker:
    {maxConnections: 1, maxParallelRequests: 2, maxParallelRetries: 3, maxPendingRequests: 4, maxRequestsPerConnection: 5,
     perEndpoint: {maxConnections: 6}}
- circuitBreaker: {retryBudget: {minRetryConcurrency: 1, percent: {numerator: 1, denominator: 10}}}
- compression: &compressors
  - {type: Gzip, minContentLength: 50, gzip: {chunkSize: 4096, compressionLevel: 1, compressionStrategy: RLE, memoryLevel: 1, windowBits: 9}}
  - {type: Brotli, brotli: {chunkSize: 4096, disableLiteralContextModeling: true, encoderMode: Text, inputBlockBits: 16, quality: 1, windowBits: 10}}
  - {type: Zstd, zstd: {chunkSize: 4096, compressionLevel: 1, enableChecksum: true, strategy: Fast}}
- compressor: *compressors
- {compression: &untuned [{type: Gzip, gzip: {}}, {type: Brotli, brotli: {}}, {type: Zstd, zstd: {}}]}
- {compressor: *untuned}
- connection: {bufferLimit: 1Mi, socketBufferLimit: 1Mi, preconnect: {perEndpointPercent: 110, predictivePercent: 120}}
  loadBalancer: {type: RoundRobin, slowStart: {window: 5s}, endpointOverride: {extractFrom: [{header: a}]}}
- dns: {dnsRefreshRate: 5s, lookupFamily: IPv4, respectDnsTtl: true}
- faultInjection: {abort: {httpStatus: 501, percentage: 50}, delay: {fixedDelay: 1s, percentage: 50}}
- faultInjection: {abort: {grpcStatus: 14}}
- healthCheck:
    panicThreshold: 10
    active:
      type: HTTP
      healthCheckLog: {matches: [Failure, Success], sinks: [{type: File, file: {path: /a}}]}
      healthyThreshold: 1
      unhealthyThreshold: 1
      initialJitter: 1s
      interval: 5s
      timeout: 1s
      overrides: {port: 81}
      http:
        {path: /, method: POST, hostname: a.test, expectedStatuses: [200], retriableStatuses: [503],
         requestBody: {type: Text, text: a}, expectedResponse: {type: Text, text: a}}
- healthCheck:
    active: {type: HTTP, http: {path: /, method: PUT, requestBody: &binary {type: Binary, binary: YWJj}, expectedResponse: *binary}}
- healthCheck: {active: {type: HTTP, http: {path: /, method: HEAD, protocol: HTTP2}}}
- healthCheck: {active: {type: TCP, tcp: {send: {type: Text, text: a}, receive: {type: Text, text: a}}}}
- healthCheck: {active: {type: TCP, tcp: {send: *binary, receive: *binary}}}
- healthCheck: {active: {type: GRPC, disableConnectionReuse: true, grpc: {service: a, hostname: a.test}}}
- healthCheck:
    passive:
      {alwaysEjectOneEndpoint: true, baseEjectionTime: 5s, consecutive5XxErrors: 1, consecutiveGatewayErrors: 1,
       consecutiveLocalOriginFailures: 1, failurePercentageThreshold: 50, interval: 5s, maxEjectionPercent: 50,
       splitExternalLocalOriginErrors: true}
- http1: {enableTrailers: true, preserveHeaderCase: true}
- http3: {mode: Always}
- http2:
    connectionKeepalive: {idleInterval: 5s, interval: 5s, intervalJitter: 1, timeout: 1s}
    initialConnectionWindowSize: 1Mi
    initialStreamWindowSize: 1Mi
    maxConcurrentStreams: 1
    onInvalidMessage: TerminateConnection
- httpUpgrade: [{type: websocket}, {type: CONNECT, connect: {terminate: true}}]
- loadBalancer:
    type: BackendUtilization
    backendUtilization:
      {blackoutPeriod: 5s, errorUtilizationPenaltyPercent: 1, keepResponseHeaders: true, weightExpirationPeriod: 5s,
       weightUpdatePeriod: 5s, metricNamesForComputingUtilization: [a], outOfBand: {authority: a, port: 81, reportingPeriod: 5s}}
- loadBalancer: {type: ConsistentHash, consistentHash: {type: Cookie, tableSize: 7, cookie: {name: a, ttl: 5s, attributes: {SameSite: Lax}}}}
- loadBalancer: {type: ConsistentHash, consistentHash: {type: Header, header: {name: a}}}
- loadBalancer: {type: ConsistentHash, consistentHash: {type: Headers, headers: [{name: a}]}}
- loadBalancer: {type: ConsistentHash, consistentHash: {type: QueryParams, queryParams: [{name: a}]}}
- loadBalancer: {type: DynamicModule, dynamicModule: {name: lb, lbPolicyName: a, config: {a: 1}}}
- loadBalancer:
    type: Random
    zoneAware: {preferLocal: {force: {minEndpointsInZoneThreshold: 2}, minEndpointsThreshold: 2, percentageEnabled: 50, failTrafficOnPanic: true}}
- loadBalancer: {type: Random, zoneAware: {weightedZones: [{zone: a, weight: 2}]}}
- {proxyProtocol: {version: V1}, routingType: Service, useClientProtocol: true, requestBuffer: {limit: 1Mi}}
- requestBuffer: {limit: 1Mi, mode: LimitOnly}
- rateLimit:
    type: Global
    local: {rules: [{limit: {requests: 1, unit: Second}}]}
    global: {rules: [{limit: {requests: 1, unit: Second}}]}
- rateLimit:
    global:
      rules:
      - clientSelectors: &selectors
        - headers: [{name: a, type: Exact, value: a, invert: true}]
          queryParams: [{name: a, type: Exact, value: a, invert: true}]
          methods: [{value: GET, invert: true}]
          path: {type: Exact, value: /a, invert: true}
          sourceCIDR: {type: Exact, value: 10.0.0.0/2, invert: true}
        limit: {requests: 1, unit: Second, fromMetadata: &entry {namespace: a, key: a}}
        cost: {request: &number {from: Number, number: 2}, response: *number}
        shared: true
        shadowMode: true
        xRateLimitHeaders: "Off"
      - {limit: {requests: 1, unit: Second}, cost: {request: &metadata {from: Metadata, metadata: *entry}, response: *metadata}}
- rateLimit:
    local:
      rules:
      - clientSelectors: *selectors
        limit: {requests: 1, unit: Second}
        cost: {request: *number}
        shared: true
        shadowMode: true
        xRateLimitHeaders: "Off"
      - {limit: {requests: 1, unit: Second}, cost: {request: *metadata}}
- responseOverride:
  - match:
      statusCodes: [{type: Value, value: 404}, {type: Range, range: {start: 500, end: 510}}]
      requestHeaders: [{name: a, value: {type: Exact, value: a}}]
      responseHeaders: [{name: a, value: {type: Exact, value: a}}]
    source: Local
    response:
      statusCode: 200
      contentType: text/plain
      body: {type: Inline, inline: a}
      header: {add: [{name: a, value: a}], set: [{name: b, value: b}]}
  - match: {statusCodes: [{value: 403}]}
    response: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: page}}}
  - match: {statusCodes: [{value: 401}]}
    redirect: {scheme: https, hostname: a.test, port: 8443, statusCode: 301, path: {type: ReplaceFullPath, replaceFullPath: /a}}
- retry:
    numAttemptsPerPriority: 1
    numRetries: 1
    perRetry: {timeout: 1s, backOff: {baseInterval: 1s, maxInterval: 20s}}
    retryOn: {httpStatusCodes: [502], triggers: [retriable-status-codes]}
- tcpKeepalive: {idleTime: 5s, interval: 5s, probes: 1}
- telemetry:
    metrics: {routeStatName: a}
    tracing:
      clientSamplingFraction: &fraction {numerator: 1, denominator: 10}
      overallSamplingFraction: *fraction
      samplingFraction: *fraction
      spanName: {client: a, server: a}
      tags: {a: a}
      customTags:
        b: {type: Literal, literal: {value: a}, environment: {name: A}}
        c: {type: Environment, environment: {name: A, defaultValue: a}}
        d: {type: RequestHeader, requestHeader: {name: a, defaultValue: a}}
- timeout:
    http: {connectionIdleTimeout: 5s, maxConnectionDuration: 5s, maxStreamDuration: 5s, requestTimeout: 5s, streamIdleTimeout: 5s}
    tcp: {connectTimeout: 5s}
