apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  provider: {type: Kubernetes}
  telemetry:
    accessLog:
      settings:
      - sinks:
        - {type: ALS, als: {type: HTTP, backendRefs: [{name: a, port: 1}]}}
        - {type: OpenTelemetry, openTelemetry: {host: a}}
        - {type: File, file: {}}
    metrics: {sinks: [{openTelemetry: {host: a}}]}
    tracing: {provider: {host: a}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          loadBalancer:
            type: ConsistentHash
            consistentHash: {type: Header, tableSize: 65537, header: {name: a}}
            zoneAware: {weightedZones: [{zone: a, weight: 1}]}
          healthCheck:
            active: {type: TCP, tcp: {send: {type: Binary, binary: "YQ=="}, receive: {type: Text, text: ok}}}
        serviceName: a
        host: a
        port: 4317
        zipkin: {disableSharedSpanContext: true, enable128BitTraceId: true}
        openTelemetry:
          headers: [{name: x-a, value: b}]
          resourceAttributes: {a: b}
          sampler: {type: TraceIdRatio, samplingPercentage: {numerator: 1, denominator: 100}}
      customTags:
        key:
          environment: {defaultValue: a, name: a}
          literal: {value: a}
          requestHeader: {defaultValue: a, name: a}
          type: Literal
      tags: {key: a}
      spanName: {client: a, server: a}
      samplingRate: 50
      clientSamplingFraction: {numerator: 1, denominator: 100}
      overallSamplingFraction: {numerator: 1, denominator: 100}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          loadBalancer:
            type: ConsistentHash
            consistentHash: {type: Headers, tableSize: 65537, headers: [{name: a}]}
          healthCheck: {active: {type: GRPC, grpc: {hostname: a, service: a}, disableConnectionReuse: true}}
      samplingFraction: {numerator: 1, denominator: 100}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          loadBalancer:
            type: ConsistentHash
            consistentHash:
              type: Cookie
              tableSize: 65537
              cookie: {attributes: {key: a}, name: a, ttl: "5s"}
          healthCheck:
            active: {type: TCP, tcp: {send: {type: Text, text: ok}, receive: {type: Binary, binary: "YQ=="}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          loadBalancer:
            type: ConsistentHash
            consistentHash: {type: QueryParams, tableSize: 65537, queryParams: [{name: a}]}
          healthCheck:
            active:
              type: HTTP
              http:
                path: /
                protocol: HTTP1
                method: PUT
                requestBody: {type: Text, text: ok}
                expectedResponse: {type: Binary, binary: "YQ=="}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          loadBalancer:
            type: BackendUtilization
            backendUtilization:
              blackoutPeriod: "5s"
              errorUtilizationPenaltyPercent: 1
              keepResponseHeaders: true
              metricNamesForComputingUtilization: [a]
              outOfBand: {authority: a, port: 1, reportingPeriod: "5s"}
              weightExpirationPeriod: "5s"
              weightUpdatePeriod: "5s"
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          loadBalancer: {type: DynamicModule, dynamicModule: {config: {a: 1}, lbPolicyName: a, name: a}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    tracing:
      provider:
        type: OpenTelemetry
        backendRefs:
        - group: ""
          kind: Service
          name: collector
          namespace: infra
          port: 4317
          weight: 1
          fallback: false
        backendSettings:
          circuitBreaker:
            maxConnections: 1
            maxParallelRequests: 1
            maxParallelRetries: 1
            maxPendingRequests: 1
            maxRequestsPerConnection: 1
            perEndpoint: {maxConnections: 1}
            retryBudget: {minRetryConcurrency: 1, percent: {denominator: 1, numerator: 1}}
          connection:
            bufferLimit: "10"
            preconnect: {perEndpointPercent: 100, predictivePercent: 100}
            socketBufferLimit: "10"
          dns: {dnsRefreshRate: "5s", lookupFamily: IPv4, respectDnsTtl: true}
          healthCheck:
            active:
              healthCheckLog: {matches: [Failure, Success], sinks: [{type: File, file: {path: /a}}]}
              healthyThreshold: 1
              initialJitter: "5s"
              interval: "5s"
              overrides: {port: 1}
              timeout: "5s"
              type: HTTP
              unhealthyThreshold: 1
              http:
                expectedResponse: {type: Text, text: ok}
                expectedStatuses: [100]
                hostname: a.test
                method: POST
                path: /
                protocol: HTTP1
                requestBody: {type: Binary, binary: "YQ=="}
                retriableStatuses: [100]
            panicThreshold: 1
            passive:
              alwaysEjectOneEndpoint: true
              baseEjectionTime: "5s"
              consecutive5XxErrors: 5
              consecutiveGatewayErrors: 1
              consecutiveLocalOriginFailures: 5
              failurePercentageThreshold: 1
              interval: "5s"
              maxEjectionPercent: 1
              splitExternalLocalOriginErrors: true
          http2:
            connectionKeepalive: {idleInterval: "5s", interval: "5s", intervalJitter: 1, timeout: "1s"}
            initialConnectionWindowSize: "10"
            initialStreamWindowSize: "10"
            maxConcurrentStreams: 1
            onInvalidMessage: a
          proxyProtocol: {version: V1}
          retry:
            numAttemptsPerPriority: 1
            numRetries: 1
            perRetry: {backOff: {baseInterval: "5s", maxInterval: "5s"}, timeout: "5s"}
            retryOn: {httpStatusCodes: [100], triggers: ["5xx"]}
          tcpKeepalive: {idleTime: "5s", interval: "5s", probes: 1}
          timeout:
            http:
              connectionIdleTimeout: "5s"
              maxConnectionDuration: "5s"
              maxStreamDuration: "5s"
              requestTimeout: "5s"
              streamIdleTimeout: "5s"
            tcp: {connectTimeout: "5s"}
          loadBalancer:
            type: RoundRobin
            slowStart: {window: "5s"}
            endpointOverride: {extractFrom: [{header: a}]}
            zoneAware:
              preferLocal:
                failTrafficOnPanic: true
                force: {minEndpointsInZoneThreshold: 1}
                minEndpointsThreshold: 1
                percentageEnabled: 1
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  backendTLS:
    alpnProtocols: [a]
    ciphers: [a]
    clientCertificateRef: {group: "", kind: Secret, name: a, namespace: default}
    ecdhCurves: [a]
    fingerprints: [JA3]
    maxVersion: "1.3"
    minVersion: "1.2"
    signatureAlgorithms: [a]
  bootstrap:
    type: Merge
    value: a
    jsonPatches: [{op: add, path: /a, jsonPath: "$", from: /b, value: {a: 1}}]
  concurrency: 2
  dynamicModules:
  - {name: a, source: {type: Local, local: {path: /a}}, doNotClose: false, loadGlobally: false}
  - name: b
    source:
      type: Remote
      remote:
        url: "https://a.test/m.so"
        sha256: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
  wasmModules: [{name: a, source: {type: Local, local: {path: /a}}}]
  extraArgs: ["--enable-core-dump"]
  filterOrder:
  - {name: envoy.filters.http.cors, before: envoy.filters.http.fault}
  - {name: envoy.filters.http.lua, after: envoy.filters.http.fault}
  geoIP:
    provider:
      maxMind:
        anonymousIpDbSource: {local: {path: /a.mmdb}}
        asnDbSource: {local: {path: /a.mmdb}}
        cityDbSource: {local: {path: /a.mmdb}}
        countryDbSource: {local: {path: /a.mmdb}}
        ispDbSource: {local: {path: /a.mmdb}}
      type: MaxMind
  ipFamily: IPv4
  logging: {level: {default: debug}}
  luaValidation: Strict
  mergeGateways: true
  mergeType: Replace
  preserveRouteOrder: true
  routingType: Service
  shutdown: {drainTimeout: "5s", healthCheckFailureDelay: "5s", minDrainDuration: "5s"}
  telemetry:
    accessLog:
      disable: false
      settings:
      - type: Route
        matches: ["true"]
        format: {type: Text, text: a}
        sinks:
        - type: ALS
          als:
            type: HTTP
            logName: a
            backendRefs:
            - group: ""
              kind: Service
              name: collector
              namespace: infra
              port: 4317
              weight: 1
              fallback: false
            http: {requestHeaders: [a], responseHeaders: [a], responseTrailers: [a]}
        - {type: File, file: {path: /dev/stdout}}
        - type: OpenTelemetry
          openTelemetry:
            backendRefs:
            - group: ""
              kind: Service
              name: collector
              namespace: infra
              port: 4317
              weight: 1
              fallback: false
            headers: [{name: x-a, value: b}]
            host: a
            port: 4317
            resourceAttributes: {a: b}
        - {type: OpenTelemetry, openTelemetry: {host: a, resources: {a: b}}}
      - {format: {type: JSON, json: {a: b}}, sinks: [{type: File, file: {}}]}
    metrics:
      clusterStatName: a
      enableCircuitBreakerRemainingStats: true
      enableGRPCStats: true
      enablePerEndpointStats: true
      enableRequestResponseSizesStats: true
      enableVirtualHostStats: true
      matches: [{type: Exact, value: a}]
      prometheus:
        compression:
          type: Gzip
          minContentLength: "30"
          gzip: {chunkSize: 4096, compressionLevel: 1, compressionStrategy: RLE, memoryLevel: 1, windowBits: 9}
        disable: true
      sinks:
      - type: OpenTelemetry
        openTelemetry:
          backendRefs:
          - group: ""
            kind: Service
            name: collector
            namespace: infra
            port: 4317
            weight: 1
            fallback: false
          headers: [{name: x-a, value: b}]
          host: a
          port: 4317
          resourceAttributes: {a: b}
          prefix: a
          reportCountersAsDeltas: true
          reportHistogramsAsDeltas: true
    requestID: {tracing: Pack}
    healthCheckLog: {matches: [Failure, Success], sinks: [{type: File, file: {path: /a}}]}
status:
  ancestors:
  - ancestorRef:
      group: gateway.networking.k8s.io
      kind: Gateway
      name: gw
      namespace: default
      port: 80
      sectionName: web
    conditions:
    - lastTransitionTime: "2026-01-01T00:00:00Z"
      message: fine
      observedGeneration: 1
      reason: Accepted
      status: "True"
      type: Accepted
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  mergeBackends: {selector: {matchLabels: {a: b}, matchExpressions: [{key: a, operator: In, values: [b]}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec: {provider: {type: Kubernetes, kubernetes: {envoyDaemonSet: {container: {image: a}}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec: {provider: {type: Kubernetes, kubernetes: {envoyDeployment: {container: {imageRepository: ab}}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    accessLog:
      settings:
      - sinks:
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings0
              circuitBreaker:
                maxConnections: 1
                maxParallelRequests: 1
                maxParallelRetries: 1
                maxPendingRequests: 1
                maxRequestsPerConnection: 1
                perEndpoint: {maxConnections: 1}
                retryBudget: {minRetryConcurrency: 1, percent: {denominator: 1, numerator: 1}}
              connection:
                bufferLimit: "10"
                preconnect: {perEndpointPercent: 100, predictivePercent: 100}
                socketBufferLimit: "10"
              dns: {dnsRefreshRate: "5s", lookupFamily: IPv4, respectDnsTtl: true}
              healthCheck:
                active:
                  healthCheckLog: {matches: [Failure, Success], sinks: [{type: File, file: {path: /a}}]}
                  healthyThreshold: 1
                  initialJitter: "5s"
                  interval: "5s"
                  overrides: {port: 1}
                  timeout: "5s"
                  type: HTTP
                  unhealthyThreshold: 1
                  http:
                    expectedResponse: {type: Text, text: ok}
                    expectedStatuses: [100]
                    hostname: a.test
                    method: POST
                    path: /
                    protocol: HTTP1
                    requestBody: {type: Binary, binary: "YQ=="}
                    retriableStatuses: [100]
                panicThreshold: 1
                passive:
                  alwaysEjectOneEndpoint: true
                  baseEjectionTime: "5s"
                  consecutive5XxErrors: 5
                  consecutiveGatewayErrors: 1
                  consecutiveLocalOriginFailures: 5
                  failurePercentageThreshold: 1
                  interval: "5s"
                  maxEjectionPercent: 1
                  splitExternalLocalOriginErrors: true
              http2:
                connectionKeepalive: {idleInterval: "5s", interval: "5s", intervalJitter: 1, timeout: "1s"}
                initialConnectionWindowSize: "10"
                initialStreamWindowSize: "10"
                maxConcurrentStreams: 1
                onInvalidMessage: a
              proxyProtocol: {version: V1}
              retry:
                numAttemptsPerPriority: 1
                numRetries: 1
                perRetry: {backOff: {baseInterval: "5s", maxInterval: "5s"}, timeout: "5s"}
                retryOn: {httpStatusCodes: [100], triggers: ["5xx"]}
              tcpKeepalive: {idleTime: "5s", interval: "5s", probes: 1}
              timeout:
                http:
                  connectionIdleTimeout: "5s"
                  maxConnectionDuration: "5s"
                  maxStreamDuration: "5s"
                  requestTimeout: "5s"
                  streamIdleTimeout: "5s"
                tcp: {connectTimeout: "5s"}
              loadBalancer:
                type: RoundRobin
                slowStart: {window: "5s"}
                endpointOverride: {extractFrom: [{header: a}]}
                zoneAware:
                  preferLocal:
                    failTrafficOnPanic: true
                    force: {minEndpointsInZoneThreshold: 1}
                    minEndpointsThreshold: 1
                    percentageEnabled: 1
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings1
              loadBalancer:
                type: ConsistentHash
                consistentHash: {type: Header, tableSize: 65537, header: {name: a}}
                zoneAware: {weightedZones: [{zone: a, weight: 1}]}
              healthCheck:
                active:
                  type: TCP
                  tcp: {send: {type: Binary, binary: "YQ=="}, receive: {type: Text, text: ok}}
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings2
              loadBalancer:
                type: ConsistentHash
                consistentHash: {type: Headers, tableSize: 65537, headers: [{name: a}]}
              healthCheck: {active: {type: GRPC, grpc: {hostname: a, service: a}, disableConnectionReuse: true}}
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings3
              loadBalancer:
                type: ConsistentHash
                consistentHash:
                  type: Cookie
                  tableSize: 65537
                  cookie: {attributes: {key: a}, name: a, ttl: "5s"}
              healthCheck:
                active:
                  type: TCP
                  tcp: {send: {type: Text, text: ok}, receive: {type: Binary, binary: "YQ=="}}
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings4
              loadBalancer:
                type: ConsistentHash
                consistentHash: {type: QueryParams, tableSize: 65537, queryParams: [{name: a}]}
              healthCheck:
                active:
                  type: HTTP
                  http:
                    path: /
                    protocol: HTTP1
                    method: PUT
                    requestBody: {type: Text, text: ok}
                    expectedResponse: {type: Binary, binary: "YQ=="}
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings5
              loadBalancer:
                type: BackendUtilization
                backendUtilization:
                  blackoutPeriod: "5s"
                  errorUtilizationPenaltyPercent: 1
                  keepResponseHeaders: true
                  metricNamesForComputingUtilization: [a]
                  outOfBand: {authority: a, port: 1, reportingPeriod: "5s"}
                  weightExpirationPeriod: "5s"
                  weightUpdatePeriod: "5s"
        - type: OpenTelemetry
          openTelemetry:
            host: a
            backendSettings: &settings6
              loadBalancer: {type: DynamicModule, dynamicModule: {config: {a: 1}, lbPolicyName: a, name: a}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings0}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings1}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings2}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings3}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings4}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings5}}
        - {type: ALS, als: {type: TCP, backendRefs: [{name: a, port: 1}], backendSettings: *settings6}}
    metrics:
      sinks:
      - {openTelemetry: {host: a, backendSettings: *settings0}}
      - {openTelemetry: {host: a, backendSettings: *settings1}}
      - {openTelemetry: {host: a, backendSettings: *settings2}}
      - {openTelemetry: {host: a, backendSettings: *settings3}}
      - {openTelemetry: {host: a, backendSettings: *settings4}}
      - {openTelemetry: {host: a, backendSettings: *settings5}}
      - {openTelemetry: {host: a, backendSettings: *settings6}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  lua: {validationType: Strict, strictValidation: {allowedPaths: [/a], allowedEnvVars: [A]}}
  telemetry:
    metrics:
      prometheus:
        compression:
          type: Brotli
          brotli: {chunkSize: 4096, disableLiteralContextModeling: true, encoderMode: Text, inputBlockBits: 16, quality: 1, windowBits: 10}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: rich, namespace: default}
spec:
  telemetry:
    metrics:
      prometheus:
        compression: {type: Zstd, zstd: {chunkSize: 4096, compressionLevel: 1, enableChecksum: true, strategy: Fast}}
    tracing:
      provider: {type: Zipkin, host: a, backendSettings: {http1: {enableTrailers: true, preserveHeaderCase: true}}}
