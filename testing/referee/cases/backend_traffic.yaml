sites:
  BackendTrafficPolicy:
  - spec
cases:
- rule: mergeType can only be used with xRoute targets
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}], mergeType: JSONMerge}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: JSONMerge}
- rule: mergeType can only be used with xRoute targets
  bad: {targetSelectors: [{kind: Gateway}], mergeType: JSONMerge}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: TCPRoute, name: a}, mergeType: JSONMerge}
- rule: Replace is not a valid MergeType for BackendTrafficPolicySpec
  cause: .mergeType
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: Replace}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: StrategicMerge}
- rule: either compression or compressor can be set, not both
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], compression: [{type: Gzip}], compressor: []}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], compressor: [{type: Gzip}]}
- rule: requestBuffer cannot be used together with httpUpgrade
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], requestBuffer: {}, httpUpgrade: [{type: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], requestBuffer: {}, httpUpgrade: []}
- rule: admissionControl can only be used with HTTPRoute, GRPCRoute, Gateway, or ListenerSet targets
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
- rule: at least one of statusCodes or responseHeaders must be specified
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
