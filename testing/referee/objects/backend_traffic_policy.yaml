kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  admissionControl: {}
  bandwidthLimit: {request: {limit: {unit: Second, value: '10'}}}
  faultInjection: {abort: {httpStatus: 500}}
  rateLimit:
    global:
      rules:
      - clientSelectors: [{methods: [{value: GET}]}]
        limit: {requests: 1, unit: Second}
        cost: {}
    local:
      rules:
      - clientSelectors: [{methods: [{value: GET}]}]
        limit: {requests: 1, unit: Second}
        cost: {}
  responseOverride:
  - {match: {statusCodes: [{value: 404}]}, response: {}}
  - {match: {statusCodes: [{value: 404}]}, redirect: {}}
  telemetry: {tracing: {}}
  circuitBreaker: {retryBudget: {percent: {numerator: 1}}}
  healthCheck: {}
status:
  ancestors:
  - ancestorRef:
      group: gateway.networking.k8s.io
      kind: Gateway
      name: gw
      namespace: infra
      sectionName: web
      port: 443
    controllerName: example.com/controller
    conditions:
    - type: Accepted
      status: 'True'
      reason: Accepted
      message: fine
      observedGeneration: 1
      lastTransitionTime: '2026-01-01T00:00:00Z'
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRef:
    group: gateway.networking.k8s.io
    kind: Gateway
    name: a
    sectionName: a
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: Gateway
    name: a
    sectionName: a
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetSelectors:
  - group: gateway.networking.k8s.io
    kind: Gateway
    matchExpressions: [{key: a, operator: a, values: [a]}]
    matchLabels: {key: a}
    namespaces:
      from: Same
      selector:
        matchExpressions: [{key: a, operator: a, values: [a]}]
        matchLabels: {key: a}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}]
  mergeType: JSONMerge
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  admissionControl:
    maxRejectionPercent: 1
    minRequestRate: 1
    minSuccessRate: 1
    rejectionAggression: 1
    samplingWindow: 5s
    successCriteria: {grpc: {statusCodes: [Ok]}, http: {statusCodes: [100]}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  bandwidthLimit:
    request: {limit: {unit: Second, value: '10'}}
    response: {limit: {unit: Second, value: '10'}, responseTrailers: {prefix: a}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  compression: [{type: Gzip, minContentLength: '10', gzip: {chunkSize: 4096, compressionLevel: 1, compressionStrategy: RLE, memoryLevel: 1, windowBits: 9}}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  compression: [{type: Brotli, brotli: {chunkSize: 4096, disableLiteralContextModeling: true, encoderMode: Text, inputBlockBits: 16, quality: 1, windowBits: 10}}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  compression: [{type: Zstd, zstd: {chunkSize: 4096, compressionLevel: 1, enableChecksum: true, strategy: Fast}}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  compressor: [{type: Gzip, minContentLength: '10', gzip: {chunkSize: 4096, compressionLevel: 1, compressionStrategy: RLE, memoryLevel: 1, windowBits: 9}}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  compressor: [{type: Brotli, brotli: {chunkSize: 4096, disableLiteralContextModeling: true, encoderMode: Text, inputBlockBits: 16, quality: 1, windowBits: 10}}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  compressor: [{type: Zstd, zstd: {chunkSize: 4096, compressionLevel: 1, enableChecksum: true, strategy: Fast}}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  requestBuffer: {limit: '10', mode: LimitOnly}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  routingType: a
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  telemetry:
    metrics: {routeStatName: a}
    tracing:
      clientSamplingFraction: {denominator: 100, numerator: 1}
      customTags:
        key:
          environment: {defaultValue: a, name: a}
          literal: {value: a}
          requestHeader: {defaultValue: a, name: a}
          type: Literal
      overallSamplingFraction: {denominator: 100, numerator: 1}
      samplingFraction: {denominator: 100, numerator: 1}
      spanName: {client: a, server: a}
      tags: {key: a}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  useClientProtocol: true
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  faultInjection:
    abort: {httpStatus: 200, percentage: 0.5}
    delay: {fixedDelay: 5s, percentage: 100}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  faultInjection: {abort: {grpcStatus: 1}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  httpUpgrade: [{connect: {terminate: true}, type: CONNECT}]
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  rateLimit:
    type: Global
    global:
      rules:
      - clientSelectors:
        - headers: [{invert: false, name: a, type: Exact, value: a}]
          methods: [{invert: false, value: GET}]
          path: {invert: false, type: PathPrefix, value: /}
          queryParams: [{invert: false, name: a, type: Exact, value: a}]
          sourceCIDR: {invert: false, type: Exact, value: a}
        cost: {request: {from: Number, number: 1}, response: {from: Number, number: 1}}
        limit: {fromMetadata: {key: a, namespace: a}, requests: 1, unit: Second}
        shadowMode: true
        shared: true
        xRateLimitHeaders: 'Off'
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  rateLimit:
    global:
      rules:
      - cost:
          request: {from: Number, metadata: {key: a, namespace: a}}
          response: {from: Number, metadata: {key: a, namespace: a}}
        limit: {fromMetadata: {key: a, namespace: a}, requests: 1, unit: Second}
        shadowMode: true
        shared: true
        xRateLimitHeaders: 'Off'
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  rateLimit:
    local:
      rules:
      - clientSelectors:
        - headers: [{invert: false, name: a, type: Exact, value: a}]
          methods: [{invert: false, value: GET}]
          path: {invert: false, type: PathPrefix, value: /}
          queryParams: [{invert: false, name: a, type: Exact, value: a}]
          sourceCIDR: {invert: false, type: Exact, value: a}
        cost: {request: {from: Number, number: 1}}
        limit: {requests: 1, unit: Second}
        shadowMode: true
        shared: true
        xRateLimitHeaders: 'Off'
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  rateLimit:
    local:
      rules:
      - cost: {request: {from: Number, metadata: {key: a, namespace: a}}}
        limit: {requests: 1, unit: Second}
        shadowMode: true
        shared: true
        xRateLimitHeaders: 'Off'
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  responseOverride:
  - match:
      requestHeaders: [{name: a, value: {type: Exact, value: a}}]
      responseHeaders: [{name: a, value: {type: Exact, value: a}}]
      statusCodes: [{range: {start: 400, end: 499}, type: Value, value: 1}]
    response:
      body:
        inline: a
        type: Inline
        valueRef: {group: '', kind: ConfigMap, name: a}
      contentType: a
      header:
        add: [{name: a, value: a}]
        remove: []
        set: [{name: a, value: a}]
      statusCode: 200
    source: All
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  responseOverride:
  - match:
      responseHeaders: [{name: a, value: {type: Exact, value: a}}]
      statusCodes: [{range: {start: 400, end: 499}, type: Value, value: 1}]
    redirect:
      hostname: a.test
      path: {type: ReplaceFullPath, replaceFullPath: /}
      port: 1
      scheme: http
      statusCode: 302
    source: All
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: ConsistentHash
    consistentHash: {type: Header, tableSize: 65537, header: {name: a}}
    zoneAware: {weightedZones: [{zone: a, weight: 1}]}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  healthCheck:
    active:
      type: TCP
      tcp: {send: {type: Binary, binary: YQ==}, receive: {type: Text, text: ok}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: ConsistentHash
    consistentHash: {type: Headers, tableSize: 65537, headers: [{name: a}]}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  healthCheck: {active: {type: GRPC, disableConnectionReuse: true, grpc: {hostname: a.test, service: a}}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: ConsistentHash
    consistentHash:
      type: Cookie
      tableSize: 65537
      cookie: {attributes: {key: a}, name: a, ttl: 5s}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  healthCheck:
    active:
      type: TCP
      tcp: {send: {type: Text, text: ok}, receive: {type: Binary, binary: YQ==}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: ConsistentHash
    consistentHash: {type: QueryParams, tableSize: 65537, queryParams: [{name: a}]}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  healthCheck:
    active:
      type: HTTP
      http:
        path: /
        method: PUT
        requestBody: {type: Text, text: ok}
        expectedResponse: {type: Binary, binary: YQ==}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: BackendUtilization
    backendUtilization:
      blackoutPeriod: 5s
      errorUtilizationPenaltyPercent: 1
      keepResponseHeaders: true
      metricNamesForComputingUtilization: [a]
      outOfBand: {authority: a, port: 1, reportingPeriod: 5s}
      weightExpirationPeriod: 5s
      weightUpdatePeriod: 5s
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: DynamicModule
    dynamicModule: {config: {a: 1}, lbPolicyName: a, name: a}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  circuitBreaker:
    maxConnections: 1
    maxParallelRequests: 1
    maxParallelRetries: 1
    maxPendingRequests: 1
    maxRequestsPerConnection: 1
    perEndpoint: {maxConnections: 1}
    retryBudget: {minRetryConcurrency: 1, percent: {denominator: 1, numerator: 1}}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  dns: {dnsRefreshRate: 5s, lookupFamily: IPv4, respectDnsTtl: true}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  healthCheck:
    active:
      healthCheckLog: {matches: [Failure, Success], sinks: [{type: File, file: {path: /a}}]}
      healthyThreshold: 1
      initialJitter: 5s
      interval: 5s
      overrides: {port: 1}
      timeout: 5s
      type: HTTP
      unhealthyThreshold: 1
      http:
        expectedResponse: {type: Text, text: ok}
        expectedStatuses: [100]
        hostname: a.test
        method: POST
        path: /
        protocol: HTTP1
        requestBody: {type: Binary, binary: YQ==}
        retriableStatuses: [100]
    panicThreshold: 1
    passive:
      alwaysEjectOneEndpoint: true
      baseEjectionTime: 5s
      consecutive5XxErrors: 5
      consecutiveGatewayErrors: 1
      consecutiveLocalOriginFailures: 5
      failurePercentageThreshold: 1
      interval: 5s
      maxEjectionPercent: 1
      splitExternalLocalOriginErrors: true
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  http2:
    connectionKeepalive: {idleInterval: 5s, interval: 5s, intervalJitter: 1, timeout: 1s}
    initialConnectionWindowSize: '10'
    initialStreamWindowSize: '10'
    maxConcurrentStreams: 1
    onInvalidMessage: a
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  proxyProtocol: {version: V1}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  retry:
    numAttemptsPerPriority: 1
    numRetries: 1
    perRetry: {backOff: {baseInterval: 5s, maxInterval: 5s}, timeout: 5s}
    retryOn: {httpStatusCodes: [100], triggers: [5xx]}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  tcpKeepalive: {idleTime: 5s, interval: 5s, probes: 1}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  timeout:
    http:
      connectionIdleTimeout: 5s
      maxConnectionDuration: 5s
      maxStreamDuration: 5s
      requestTimeout: 5s
      streamIdleTimeout: 5s
    tcp: {connectTimeout: 5s}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  loadBalancer:
    type: RoundRobin
    slowStart: {window: 5s}
    endpointOverride: {extractFrom: [{header: a}]}
    zoneAware:
      preferLocal:
        failTrafficOnPanic: true
        force: {minEndpointsInZoneThreshold: 1}
        minEndpointsThreshold: 1
        percentageEnabled: 1
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  connection:
    bufferLimit: '10'
    preconnect: {perEndpointPercent: 100, predictivePercent: 100}
    socketBufferLimit: '10'
  loadBalancer: {type: RoundRobin}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  http1: {enableTrailers: true, preserveHeaderCase: true}
  http3: {mode: Auto}
---
kind: BackendTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: '', kind: Service, name: a}]
  mergeType: JSONMerge
