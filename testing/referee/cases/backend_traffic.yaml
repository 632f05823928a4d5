sites:
  BackendTrafficPolicy:
  - spec
cases:
- rule: mergeType can only be used with xRoute or backend targets
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}], mergeType: JSONMerge}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: JSONMerge}
- rule: mergeType can only be used with xRoute or backend targets
  bad: {targetSelectors: [{kind: Gateway}], mergeType: JSONMerge}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: TCPRoute, name: a}, mergeType: JSONMerge}
- rule: Replace is not a valid MergeType for BackendTrafficPolicySpec
  cause: .mergeType
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: Replace}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: StrategicMerge}
- rule: either compression or compressor can be set, not both
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], compression: [{type: Gzip}], compressor: []}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], compressor: [{type: Gzip}]}
- rule: requestBuffer with mode BufferAndLimit cannot be used together with httpUpgrade
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], requestBuffer: {}, httpUpgrade: [{type: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], requestBuffer: {}, httpUpgrade: []}
- rule: admissionControl can only be used with HTTPRoute, GRPCRoute, Gateway, or ListenerSet targets, or with Service, ServiceImport, or Backend targets via targetRef/targetRefs (targetSelectors is not supported for those kinds)
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: TCPRoute, name: a}], admissionControl: {}}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], admissionControl: {}}
- rule: predictivePercent in preconnect policy only works with RoundRobin or Random load balancers
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], connection: {preconnect: {predictivePercent: 200}}}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], connection: {preconnect: {predictivePercent: 200}}, loadBalancer: {type: Random}}
- rule: minSuccessRate must be between 1 and 100
  at: .admissionControl
  besides: [.minSuccessRate]
  bad: {minSuccessRate: 0}
  good: {minSuccessRate: 1}
- rule: maxRejectionPercent must be between 0 and 100
  at: .admissionControl
  besides: [.maxRejectionPercent]
  bad: {maxRejectionPercent: 101}
  good: {maxRejectionPercent: 100}
- rule: samplingWindow must be at least 1s
  at: .admissionControl
  bad: {samplingWindow: 999ms}
  good: {samplingWindow: 1s}
- rule: at least one of request or response must be specified
  at: .bandwidthLimit
  bad: {}
  good: {response: {limit: {value: 1Ki, unit: Second}}}
- rule: Delay and abort faults are set at least one.
  at: .faultInjection
  bad: {}
  good: {delay: {fixedDelay: 1s}}
- rule: httpStatus and grpcStatus cannot be simultaneously defined.
  at: .faultInjection.abort
  bad: {httpStatus: 500, grpcStatus: 1}
  good: {httpStatus: 500}
- rule: httpStatus and grpcStatus are set at least one.
  at: .faultInjection.abort
  bad: {}
  good: {grpcStatus: 1}
- rule: The connect configuration is only allowed when the type is CONNECT.
  at: .httpUpgrade
  cause: '[0]'
  bad: [{type: websocket, connect: {}}]
  good: [{type: CONNECT, connect: {}}]
- rule: response cost is not supported for Local Rate Limits
  at: .rateLimit.local.rules
  bad: [{limit: {requests: 1, unit: Second}, cost: {response: {from: Number}}}]
  good: [{limit: {requests: 1, unit: Second}, cost: {request: {from: Number}}}]
- rule: limit fromMetadata is not supported for Local Rate Limits
  at: .rateLimit.local.rules
  bad: [{limit: {requests: 1, unit: Second, fromMetadata: {namespace: a, key: a}}}]
  good: [{limit: {requests: 1, unit: Second}}]
- rule: exactly one of response or redirect must be specified
  at: .responseOverride[0]
  bad: {match: {statusCodes: [{value: 404}]}}
  good: {match: {statusCodes: [{value: 404}]}, response: {}}
- rule: exactly one of response or redirect must be specified
  at: .responseOverride[0]
  bad: {match: {statusCodes: [{value: 404}]}, response: {}, redirect: {}}
  good: {match: {statusCodes: [{value: 404}]}, redirect: {}}
- rule: at least one of statusCodes, requestHeaders or responseHeaders must be specified
  at: .responseOverride[0].match
  bad: {}
  good: {responseHeaders: [{name: a, value: {value: a}}]}
- rule: value must be set for type Value
  at: .responseOverride[0].match.statusCodes[0]
  bad: {}
  good: {value: 1}
- rule: range must be set for type Range
  at: .responseOverride[0].match.statusCodes[0]
  bad: {type: Range}
  good: {type: Range, range: {start: 1, end: 2}}
- rule: end must be greater than start
  at: .responseOverride[0].match.statusCodes[0].range
  bad: {start: 1, end: 1}
  good: {start: 1, end: 2}
- rule: only ReplaceFullPath is supported for path.type
  at: .responseOverride[1].redirect.path
  bad: {type: ReplacePrefixMatch, replacePrefixMatch: /}
  good: {type: ReplaceFullPath, replaceFullPath: /}
- rule: replaceFullPath must be specified when type is set to 'ReplaceFullPath'
  at: .responseOverride[1].redirect.path
  bad: {type: ReplaceFullPath}
  good: {type: ReplaceFullPath, replaceFullPath: /}
- rule: type must be 'ReplacePrefixMatch' when replacePrefixMatch is set
  at: .responseOverride[1].redirect.path
  bad: {type: ReplaceFullPath, replaceFullPath: /, replacePrefixMatch: /}
  good: {type: ReplaceFullPath, replaceFullPath: /}
- rule: type must be 'ReplaceFullPath' when replaceFullPath is set
  at: .responseOverride[1].redirect.path
  besides: ['']
  bad: {type: ReplacePrefixMatch, replaceFullPath: /, replacePrefixMatch: /}
  good: {type: ReplaceFullPath, replaceFullPath: /}
- rule: replacePrefixMatch must be specified when type is set to 'ReplacePrefixMatch'
  at: .responseOverride[1].redirect.path
  besides: ['']
  bad: {type: ReplacePrefixMatch}
  good: {type: ReplaceFullPath, replaceFullPath: /}
# A value beyond these limits violates a CEL rule too.
- limit: Minimum(0)
  at: .admissionControl
  cause: .maxRejectionPercent
  besides: [""]
  bad: {maxRejectionPercent: -1}
  good: {maxRejectionPercent: 0}
- limit: Maximum(100)
  at: .admissionControl
  cause: .maxRejectionPercent
  besides: [""]
  bad: {maxRejectionPercent: 101}
  good: {maxRejectionPercent: 100}
- limit: Minimum(1)
  at: .admissionControl
  cause: .minSuccessRate
  besides: [""]
  bad: {minSuccessRate: 0}
  good: {minSuccessRate: 1}
- limit: Maximum(100)
  at: .admissionControl
  cause: .minSuccessRate
  besides: [""]
  bad: {minSuccessRate: 101}
  good: {minSuccessRate: 100}
---
sites:
  BackendTrafficPolicy:
  - spec.rateLimit.global.rules[0]
  - spec.rateLimit.local.rules[0]
cases:
- rule: at least one of headers, methods, path, sourceCIDR or queryParams must be specified
  at: .clientSelectors[0]
  bad: {}
  good: {path: {}}
---
sites:
  BackendTrafficPolicy:
  - spec.rateLimit.global.rules[0].cost.request
  - spec.rateLimit.global.rules[0].cost.response
  - spec.rateLimit.local.rules[0].cost.request
cases:
- rule: only one of number or metadata can be specified
  bad: {from: Number, number: 1, metadata: {namespace: a, key: a}}
  good: {from: Number, number: 1}
---
sites:
  BackendTrafficPolicy:
  - spec.telemetry.tracing.samplingFraction
  - spec.telemetry.tracing.clientSamplingFraction
  - spec.telemetry.tracing.overallSamplingFraction
  XTelemetryPolicy:
  - spec.tracing.samplingRate
  - spec.tracing.parentBasedSampling.samplingRate
cases:
- rule: numerator must be less than or equal to denominator
  bad: {numerator: 101}
  good: {numerator: 100}
- limit: Minimum(1)
  cause: .denominator
  bad: {numerator: 0, denominator: 0}
  good: {numerator: 0, denominator: 1}
---
sites:
  BackendTrafficPolicy:
  - spec
cases:
- rule: "mergeType is required when targeting a backend"
  bad: {targetRefs: &service [{group: '', kind: Service, name: a}]}
  good: {targetRefs: *service, mergeType: JSONMerge}
- rule: "invalid targetRef group/kind combination"
  bad: {targetRef: {group: '', kind: Backend, name: a}, mergeType: JSONMerge}
  good: {targetRef: {group: gateway.envoyproxy.io, kind: Backend, name: a}, mergeType: JSONMerge}
- rule: "invalid targetRefs group/kind combination"
  bad: {targetRefs: [{group: '', kind: Gateway, name: a}]}
  good: {targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: a}], mergeType: JSONMerge}
- rule: "useClientProtocol cannot be used together with http3"
  bad: {targetRefs: &route [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], http3: {}, useClientProtocol: true}
  good: {targetRefs: *route, http3: {}, useClientProtocol: false}
- rule: "proxyProtocol cannot be used together with http3"
  bad: {targetRefs: *route, http3: {}, proxyProtocol: {version: V1}}
  good: {targetRefs: *route, proxyProtocol: {version: V1}}
- rule: "requestBuffer with mode BufferAndLimit cannot be used together with httpUpgrade"
  bad: {targetRefs: *route, requestBuffer: {mode: BufferAndLimit}, httpUpgrade: [{type: a}]}
  good: {targetRefs: *route, requestBuffer: {mode: LimitOnly}, httpUpgrade: [{type: a}]}
- rule: "rateLimit is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, rateLimit: {}}
  good: {targetRefs: *route, rateLimit: {}}
- rule: "faultInjection is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, faultInjection: {abort: {httpStatus: 500}}}
  good: {targetRefs: *route, faultInjection: {abort: {httpStatus: 500}}}
- rule: "compression is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, compression: []}
  good: {targetRefs: *route, compression: []}
- rule: "compressor is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, compressor: []}
  good: {targetRefs: *route, compressor: []}
- rule: "responseOverride is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, responseOverride: []}
  good: {targetRefs: *route, responseOverride: []}
- rule: "httpUpgrade is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, httpUpgrade: []}
  good: {targetRefs: *route, httpUpgrade: []}
- rule: "requestBuffer is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, requestBuffer: {}}
  good: {targetRefs: *route, requestBuffer: {}}
- rule: "telemetry is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, telemetry: {}}
  good: {targetRefs: *route, telemetry: {}}
- rule: "routingType is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, routingType: Service}
  good: {targetRefs: *route, routingType: Service}
- rule: "retry is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, retry: {}}
  good: {targetRefs: *route, retry: {}}
- rule: "bandwidthLimit is not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, bandwidthLimit: {request: {limit: {unit: Second, value: 1Mi}}}}
  good: {targetRefs: *route, bandwidthLimit: {request: {limit: {unit: Second, value: 1Mi}}}}
- rule: "ConsistentHash load balancing is not allowed when targeting a backend (ambiguous hash input across a weighted route's backends)"
  bad: {targetRefs: *service, mergeType: JSONMerge, loadBalancer: {type: ConsistentHash, consistentHash: {type: SourceIP}}}
  good: {targetRefs: *service, mergeType: JSONMerge, loadBalancer: {type: Random}}
- rule: "timeout.http.requestTimeout and timeout.http.streamIdleTimeout are not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, timeout: {http: {requestTimeout: 1s}}}
  good: {targetRefs: *service, mergeType: JSONMerge, timeout: {http: {connectionIdleTimeout: 1s}}}
- rule: "timeout.http.requestTimeout and timeout.http.streamIdleTimeout are not allowed when targeting a backend"
  bad: {targetRefs: *service, mergeType: JSONMerge, timeout: {http: {streamIdleTimeout: 1s}}}
  good: {targetRefs: *service, mergeType: JSONMerge, timeout: {http: {connectionIdleTimeout: 1s}}}
- rule: "sectionName is not supported when targeting a backend"
  bad: {targetRef: {group: '', kind: Service, name: a, sectionName: a}, mergeType: JSONMerge}
  good: {targetRef: {group: '', kind: Service, name: a}, mergeType: JSONMerge}
- rule: "sectionName is not supported when targeting a backend"
  bad: {targetRefs: [{group: '', kind: Service, name: a, sectionName: a}], mergeType: JSONMerge}
  good: {targetRefs: [{group: '', kind: Service, name: a}], mergeType: JSONMerge}
- rule: "compression types must be unique"
  cause: .compression
  bad: {targetRefs: *route, compression: [{type: Gzip}, {type: Gzip}]}
  good: {targetRefs: *route, compression: [{type: Gzip}, {type: Zstd}]}
- limit: MaxItems(3)
  cause: .compression
  besides: [.compression]
  bad: {targetRefs: *route, compression: [{type: Gzip}, {type: Brotli}, {type: Zstd}, {type: Gzip}]}
  good: {targetRefs: *route, compression: [{type: Gzip}, {type: Brotli}, {type: Zstd}]}
- rule: "The brotli configuration is only allowed when the type is Brotli."
  cause: .compression[0]
  bad: {targetRefs: *route, compression: [{type: Gzip, brotli: {}}]}
  good: {targetRefs: *route, compression: [{type: Brotli, brotli: {}}]}
- rule: "The gzip configuration is only allowed when the type is Gzip."
  cause: .compression[0]
  bad: {targetRefs: *route, compression: [{type: Zstd, gzip: {}}]}
  good: {targetRefs: *route, compression: [{type: Gzip, gzip: {}}]}
- rule: "The zstd configuration is only allowed when the type is Zstd."
  cause: .compression[0]
  bad: {targetRefs: *route, compression: [{type: Gzip, zstd: {}}]}
  good: {targetRefs: *route, compression: [{type: Zstd, zstd: {}}]}
- rule: "compressor types must be unique"
  cause: .compressor
  bad: {targetRefs: *route, compressor: [{type: Gzip}, {type: Gzip}]}
  good: {targetRefs: *route, compressor: [{type: Gzip}, {type: Zstd}]}
- limit: MaxItems(3)
  cause: .compressor
  besides: [.compressor]
  bad: {targetRefs: *route, compressor: [{type: Gzip}, {type: Brotli}, {type: Zstd}, {type: Gzip}]}
  good: {targetRefs: *route, compressor: [{type: Gzip}, {type: Brotli}, {type: Zstd}]}
- rule: "The brotli configuration is only allowed when the type is Brotli."
  cause: .compressor[0]
  bad: {targetRefs: *route, compressor: [{type: Gzip, brotli: {}}]}
  good: {targetRefs: *route, compressor: [{type: Brotli, brotli: {}}]}
- rule: "The gzip configuration is only allowed when the type is Gzip."
  cause: .compressor[0]
  bad: {targetRefs: *route, compressor: [{type: Zstd, gzip: {}}]}
  good: {targetRefs: *route, compressor: [{type: Gzip, gzip: {}}]}
- rule: "The zstd configuration is only allowed when the type is Zstd."
  cause: .compressor[0]
  bad: {targetRefs: *route, compressor: [{type: Gzip, zstd: {}}]}
  good: {targetRefs: *route, compressor: [{type: Zstd, zstd: {}}]}
- rule: "routeStatName contains an unsupported or unterminated operator; supported operators are %ROUTE_NAME%, %ROUTE_NAMESPACE%, %ROUTE_KIND% and %ROUTE_RULE_NAME%"
  at: .telemetry
  cause: .metrics.routeStatName
  bad: {metrics: {routeStatName: '%ROUTE%'}}
  good: {metrics: {routeStatName: 'a%ROUTE_KIND%%ROUTE_NAME%'}}
- rule: "routeStatName contains an unsupported or unterminated operator; supported operators are %ROUTE_NAME%, %ROUTE_NAMESPACE%, %ROUTE_KIND% and %ROUTE_RULE_NAME%"
  at: .telemetry
  cause: .metrics.routeStatName
  bad: {metrics: {routeStatName: 'a%'}}
  good: {metrics: {routeStatName: 'a%ROUTE_KIND%%ROUTE_NAME%'}}
- rule: "routeStatName contains an unsupported or unterminated operator; supported operators are %ROUTE_NAME%, %ROUTE_NAMESPACE%, %ROUTE_KIND% and %ROUTE_RULE_NAME%"
  at: .telemetry
  cause: .metrics.routeStatName
  bad: {metrics: {routeStatName: '%%'}}
  good: {metrics: {routeStatName: 'a%ROUTE_KIND%%ROUTE_NAME%'}}
