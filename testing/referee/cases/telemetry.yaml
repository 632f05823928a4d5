sites:
  EnvoyProxy:
  - spec.telemetry
cases:
- rule: If AccessLogFormat type is Text, text field needs to be set.
  at: .accessLog.settings[0].format
  bad: {type: Text}
  good: {type: Text, text: ""}
- rule: If AccessLogFormat type is Text, json field must not be set.
  at: .accessLog.settings[0].format
  bad: {type: Text, text: a, json: {}}
  good: {text: a, json: {}}
- rule: If AccessLogFormat type is JSON, json field needs to be set.
  at: .accessLog.settings[0].format
  bad: {type: JSON}
  good: {type: JSON, json: {}}
- rule: If AccessLogFormat type is JSON, text field must not be set.
  at: .accessLog.settings[0].format
  bad: {type: JSON, text: a, json: {}}
  good: {type: JSON, json: {a: b}}
- rule: If AccessLogFormat type is unset, at least one of text or json must be set.
  at: .accessLog.settings[0].format
  bad: {}
  good: {text: a}
- rule: If AccessLogSink type is ALS, als field needs to be set.
  at: .accessLog.settings[0].sinks[0]
  bad: {type: ALS}
  good: {type: ALS, als: &als {type: TCP, backendRefs: &refs [{name: a, port: 1}]}}
- rule: If AccessLogSink type is File, file field needs to be set.
  at: .accessLog.settings[0].sinks[0]
  bad: {type: File}
  good: {type: File, file: {}}
- rule: If AccessLogSink type is OpenTelemetry, openTelemetry field needs to be set.
  at: .accessLog.settings[0].sinks[0]
  bad: {type: ALS, als: *als, openTelemetry: {host: a}}
  good: {type: OpenTelemetry, openTelemetry: {host: a}}
- rule: The http field may only be set when type is HTTP.
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: *refs, http: {}}
  good: {type: HTTP, backendRefs: *refs, http: {}}
- rule: &no-ref BackendRefs must be used, backendRef is not supported.
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: *refs, backendRef: &ref {name: a, port: 1}}
  good: {type: TCP, backendRefs: *refs}
- rule: *no-ref
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {host: a, backendRef: *ref}
  good: {backendRefs: *refs}
- rule: *no-ref
  at: .metrics.sinks[0].openTelemetry
  bad: {host: a, backendRef: *ref}
  good: {backendRefs: *refs}
- rule: *no-ref
  at: .tracing.provider
  bad: {host: a, backendRef: *ref}
  good: {backendRefs: *refs}
- rule: must have at least one backend in backendRefs
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: []}
  good: {type: TCP, backendRefs: *refs}
- rule: &kinds BackendRefs only support Service and Backend kind.
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: &other-kind [{kind: Pod, name: a, port: 1}]}
  good: {type: TCP, backendRefs: &backend [{group: gateway.envoyproxy.io, kind: Backend, name: a}]}
- rule: *kinds
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {backendRefs: *other-kind}
  good: {backendRefs: *backend}
- rule: *kinds
  at: .metrics.sinks[0].openTelemetry
  bad: {backendRefs: *other-kind}
  good: {backendRefs: *backend}
- rule: *kinds
  at: .tracing.provider
  bad: {backendRefs: *other-kind}
  good: {backendRefs: *backend}
- rule: &groups BackendRefs only support Core and gateway.envoyproxy.io group.
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: &other-group [{group: a.test, name: a, port: 1}]}
  good: {type: TCP, backendRefs: *backend}
- rule: *groups
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {backendRefs: *other-group}
  good: {backendRefs: *backend}
- rule: *groups
  at: .metrics.sinks[0].openTelemetry
  bad: {backendRefs: *other-group}
  good: {backendRefs: *backend}
- rule: *groups
  at: .tracing.provider
  bad: {backendRefs: *other-group}
  good: {backendRefs: *backend}
- rule: &port Must have port for Service reference
  at: .accessLog.settings[0].sinks[0].als
  cause: ".backendRefs[0]"
  bad: {type: TCP, backendRefs: &no-port [{name: a}]}
  good: {type: TCP, backendRefs: *refs}
- rule: *port
  at: .accessLog.settings[0].sinks[1].openTelemetry
  cause: ".backendRefs[0]"
  bad: {backendRefs: *no-port}
  good: {backendRefs: *refs}
- rule: *port
  at: .metrics.sinks[0].openTelemetry
  cause: ".backendRefs[0]"
  bad: {backendRefs: *no-port}
  good: {backendRefs: *refs}
- rule: *port
  at: .tracing.provider
  cause: ".backendRefs[0]"
  bad: {backendRefs: *no-port}
  good: {backendRefs: *refs}
- rule: host or backendRefs needs to be set
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {backendRefs: []}
  good: {host: ""}
- rule: host or backendRefs needs to be set
  at: .metrics.sinks[0].openTelemetry
  bad: {backendRefs: []}
  good: {host: a}
- rule: host or backendRefs needs to be set
  at: .tracing.provider
  bad: {backendRefs: []}
  good: {backendRefs: *refs}
- rule: either resources or resourceAttributes can be set, not both
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {host: a, resources: {}, resourceAttributes: {}}
  good: {host: a, resourceAttributes: {a: b}}
- rule: If MetricSink type is OpenTelemetry, openTelemetry field needs to be set.
  at: .metrics.sinks[0]
  bad: {}
  good: {openTelemetry: {host: a}}
- rule: a failure type and a success type must both be specified together
  at: .healthCheckLog.matches
  bad: [Failure]
  good: [Failure, Success]
- rule: If ProxyHealthCheckLogSink type is File, file field needs to be set.
  at: .healthCheckLog.sinks[0]
  bad: {type: File}
  good: {type: File, file: {path: /a}}
- rule: only one of SamplingRate or SamplingFraction can be specified
  at: .tracing
  bad: {provider: {host: a}, samplingRate: 1, samplingFraction: {numerator: 1}}
  good: {provider: {host: a}, samplingRate: 1}
- rule: &share numerator must be less than or equal to denominator
  at: .tracing.samplingFraction
  bad: {numerator: 3, denominator: 2}
  good: {numerator: 0}
- rule: *share
  at: .tracing.clientSamplingFraction
  bad: {numerator: 3, denominator: 2}
  good: {numerator: 0}
- rule: *share
  at: .tracing.overallSamplingFraction
  bad: {numerator: 3, denominator: 2}
  good: {numerator: 0}
- rule: *share
  at: .tracing.provider.openTelemetry.sampler
  cause: .samplingPercentage
  bad: {type: TraceIdRatio, samplingPercentage: {numerator: 101}}
  good: {type: TraceIdRatio, samplingPercentage: {numerator: 100}}
- rule: openTelemetry can only be used with type OpenTelemetry
  at: .tracing.provider
  bad: {type: Zipkin, host: a, openTelemetry: {}}
  good: {type: Zipkin, host: a}
- rule: samplingPercentage can only be set with TraceIdRatio or ParentBasedTraceIdRatio
  at: .tracing.provider.openTelemetry.sampler
  bad: {samplingPercentage: {numerator: 1}}
  good: {type: ParentBasedTraceIdRatio, samplingPercentage: {numerator: 1}}
- rule: serviceName cannot be empty if provided
  at: .tracing.provider.serviceName
  bad: ""
  good: a
- limit: Pattern
  at: .accessLog.settings[0].sinks[0].als
  cause: ".backendRefs[0].group"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {type: TCP, backendRefs: [{group: "A!", name: a, port: 1}]}
  good: {type: TCP, backendRefs: *refs}
- limit: Pattern
  at: .accessLog.settings[0].sinks[0].als
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {type: TCP, backendRefs: [{kind: "A!", name: a, port: 1}]}
  good: {type: TCP, backendRefs: *refs}
- limit: MinLength(1)
  at: .accessLog.settings[0].sinks[0].als
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: ["", ".backendRefs[0].kind"]
  bad: {type: TCP, backendRefs: [{kind: "", name: a, port: 1}]}
  good: {type: TCP, backendRefs: *refs}
- limit: Pattern
  at: .accessLog.settings[0].sinks[1].openTelemetry
  cause: ".backendRefs[0].group"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {backendRefs: [{group: "A!", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: Pattern
  at: .accessLog.settings[0].sinks[1].openTelemetry
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {backendRefs: [{kind: "A!", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: MinLength(1)
  at: .accessLog.settings[0].sinks[1].openTelemetry
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: ["", ".backendRefs[0].kind"]
  bad: {backendRefs: [{kind: "", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: Pattern
  at: .metrics.sinks[0].openTelemetry
  cause: ".backendRefs[0].group"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {backendRefs: [{group: "A!", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: Pattern
  at: .metrics.sinks[0].openTelemetry
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {backendRefs: [{kind: "A!", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: MinLength(1)
  at: .metrics.sinks[0].openTelemetry
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: ["", ".backendRefs[0].kind"]
  bad: {backendRefs: [{kind: "", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: Pattern
  at: .tracing.provider
  cause: ".backendRefs[0].group"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {backendRefs: [{group: "A!", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: Pattern
  at: .tracing.provider
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: [""]
  bad: {backendRefs: [{kind: "A!", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: MinLength(1)
  at: .tracing.provider
  cause: ".backendRefs[0].kind"
  # An invalid name is also not among the allowed values.
  besides: ["", ".backendRefs[0].kind"]
  bad: {backendRefs: [{kind: "", name: a, port: 1}]}
  good: {backendRefs: *refs}
- limit: Minimum(1)
  at: .tracing.samplingFraction
  cause: .denominator
  bad: {numerator: 0, denominator: 0}
  good: {numerator: 0, denominator: 1}
- limit: Minimum(1)
  at: .tracing.clientSamplingFraction
  cause: .denominator
  bad: {numerator: 0, denominator: 0}
  good: {numerator: 0, denominator: 1}
- limit: Minimum(1)
  at: .tracing.overallSamplingFraction
  cause: .denominator
  bad: {numerator: 0, denominator: 0}
  good: {numerator: 0, denominator: 1}
- limit: Minimum(1)
  at: .tracing.provider.openTelemetry.sampler
  cause: .samplingPercentage.denominator
  bad: {type: TraceIdRatio, samplingPercentage: {numerator: 0, denominator: 0}}
  good: {type: TraceIdRatio, samplingPercentage: {numerator: 0, denominator: 1}}
- rule: http1 is not supported for ALS backends, which always use gRPC.
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: *refs, backendSettings: {http1: {}}}
  good: {type: TCP, backendRefs: *refs, backendSettings: {}}
- rule: http3 is only supported for route backends
  at: .accessLog.settings[0].sinks[0].als
  bad: {type: TCP, backendRefs: *refs, backendSettings: {http3: {}}}
  good: {type: TCP, backendRefs: *refs, backendSettings: {}}
- rule: http1 is not supported for OpenTelemetry access log backends, which always use gRPC.
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {host: a, backendSettings: {http1: {}}}
  good: {host: a, backendSettings: {}}
- rule: http3 is only supported for route backends
  at: .accessLog.settings[0].sinks[1].openTelemetry
  bad: {host: a, backendSettings: {http3: {}}}
  good: {host: a, backendSettings: {}}
- rule: http1 is not supported for OpenTelemetry metrics backends, which always use gRPC.
  at: .metrics.sinks[0].openTelemetry
  bad: {host: a, backendSettings: {http1: {}}}
  good: {host: a, backendSettings: {}}
- rule: http3 is only supported for route backends
  at: .metrics.sinks[0].openTelemetry
  bad: {host: a, backendSettings: {http3: {}}}
  good: {host: a, backendSettings: {}}
- rule: http1 is not supported for OpenTelemetry tracing backends, which use gRPC.
  at: .tracing.provider
  bad: {host: a, backendSettings: {http1: {}}}
  good: {type: Zipkin, host: a, backendSettings: {http1: {}}}
- rule: http3 is only supported for route backends
  at: .tracing.provider
  bad: {host: a, backendSettings: {http3: {}}}
  good: {host: a, backendSettings: {}}
- rule: The brotli configuration is only allowed when the type is Brotli.
  at: .metrics.prometheus
  cause: .compression
  bad: {compression: {type: Zstd, brotli: {}}}
  good: {compression: {type: Brotli, brotli: {}}}
- rule: The gzip configuration is only allowed when the type is Gzip.
  at: .metrics.prometheus
  cause: .compression
  bad: {compression: {type: Zstd, gzip: {}}}
  good: {compression: {type: Gzip, gzip: {}}}
- rule: The zstd configuration is only allowed when the type is Zstd.
  at: .metrics.prometheus
  cause: .compression
  bad: {compression: {type: Gzip, zstd: {}}}
  good: {compression: {type: Zstd, zstd: {}}}
- rule: clusterStatName contains an unsupported or unterminated operator; supported operators are %ROUTE_NAME%, %ROUTE_NAMESPACE%, %ROUTE_KIND%, %ROUTE_RULE_NAME%, %ROUTE_RULE_NUMBER% and %BACKEND_REFS%
  at: .metrics.clusterStatName
  bad: "%ROUTE_NAME%/%ROUTE"
  good: "%ROUTE_NAME%/%BACKEND_REFS%"
# A collector may not have http3 at all.
- rule: &proxy proxyProtocol cannot be used together with http3
  at: .accessLog.settings[0].sinks[0].als
  cause: .backendSettings
  besides: [""]
  bad: {type: TCP, backendRefs: *refs, backendSettings: &both {http3: {}, proxyProtocol: {version: V1}}}
  good: {type: TCP, backendRefs: *refs, backendSettings: &one {proxyProtocol: {version: V1}}}
- rule: *proxy
  at: .accessLog.settings[0].sinks[1].openTelemetry
  cause: .backendSettings
  besides: [""]
  bad: {host: a, backendSettings: *both}
  good: {host: a, backendSettings: *one}
- rule: *proxy
  at: .metrics.sinks[0].openTelemetry
  cause: .backendSettings
  besides: [""]
  bad: {host: a, backendSettings: *both}
  good: {host: a, backendSettings: *one}
- rule: *proxy
  at: .tracing.provider
  cause: .backendSettings
  besides: [""]
  bad: {host: a, backendSettings: *both}
  good: {host: a, backendSettings: *one}
