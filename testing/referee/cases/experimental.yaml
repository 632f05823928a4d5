sites:
  XBackend:
  - spec
cases:
- rule: externalHostname must be set when type is ExternalHostname and must be unset otherwise
  bad: {type: EndpointSelector, endpointSelector: {matchLabels: {app: a}}, port: {number: 1}, externalHostname: {hostname: a.test}}
  good: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}}
- rule: endpointSelector must be set when type is EndpointSelector and must be unset otherwise
  bad: {type: EndpointSelector, port: {number: 1}}
  good: {type: EndpointSelector, endpointSelector: {matchLabels: {app: a}}, port: {number: 1}}
- rule: tls must be disabled when protocol is H2C, use protocol HTTP2 for HTTP/2 with tls
  bad: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, protocol: H2C, tls: {mode: ServerOnly, validation: {hostname: a.test, wellKnownCACertificates: System}}}
  good: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, protocol: H2C}
- rule: tls must be enabled when protocol is HTTP2, use protocol H2C for HTTP/2 without tls
  bad: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, protocol: HTTP2}
  good: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, protocol: HTTP2, tls: {mode: ServerOnly, validation: {hostname: a.test, wellKnownCACertificates: System}}}
- rule: tls must be enabled when protocol is WSS
  bad: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, protocol: WSS}
  good: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, protocol: WSS, tls: {mode: ServerOnly, validation: {hostname: a.test, wellKnownCACertificates: System}}}
- rule: sessionPersistence can only be set when type is EndpointSelector
  bad: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}, sessionPersistence: {cookie: {}}}
  good: {type: EndpointSelector, endpointSelector: {matchLabels: {app: a}}, port: {number: 1}, sessionPersistence: {cookie: {}}}
- rule: hostname must not be an IP address or end with .cluster.local
  cause: .externalHostname.hostname
  bad: {type: ExternalHostname, externalHostname: {hostname: a.svc.cluster.local}, port: {number: 1}}
  good: {type: ExternalHostname, externalHostname: {hostname: a.test}, port: {number: 1}}
- rule: Label keys must be in the form of an optional DNS subdomain prefix not longer than 253 characters followed by a required name segment of up to 63 characters.
  at: .endpointSelector.matchLabels
  bad: {a/b/c: a}
  good: {a.test/b: a}
- rule: clientCertificateRef must be set if and only if mode is ClientAndServer
  at: .tls
  bad: {mode: ClientAndServer, validation: {hostname: a.test, wellKnownCACertificates: System}}
  good: {mode: ServerOnly, validation: {hostname: a.test, wellKnownCACertificates: System}}
- rule: validation must be set if and only if mode is either ClientAndServer or ServerOnly
  at: .tls
  bad: {mode: ServerOnly}
  good: {mode: None}
---
sites:
  XBackendTrafficPolicy:
  - spec.retryConstraint
cases:
- rule: interval cannot be greater than one hour or less than one second
  at: .budget.interval
  bad: 999ms
  good: 1s
- rule: interval cannot be greater than one hour or less than one second
  at: .budget.interval
  bad: 61m
  good: 1h
- rule: interval cannot be greater than one hour
  at: .minRetryRate.interval
  bad: 0s
  good: 1ms
- rule: interval cannot be greater than one hour
  at: .minRetryRate.interval
  bad: 61m
  good: 1h
---
sites:
  XTelemetryPolicy:
  - spec
cases:
- rule: at least one of the fields in [tracing] must be set
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}], tracing: {}}
- rule: provider is required when mode is Enabled, and must be empty otherwise
  at: .tracing
  bad: {mode: Enabled}
  good: {mode: Disabled}
- rule: samplingRate can only be set when mode is Enabled
  at: .tracing
  bad: {mode: Disabled, samplingRate: {numerator: 1}}
  good: {mode: Enabled, provider: {backendRef: {name: a, port: 1}}, samplingRate: {numerator: 1}}
- rule: parentBasedSampling can only be set when mode is Enabled
  at: .tracing
  bad: {mode: Disabled, parentBasedSampling: {}}
  good: {mode: Enabled, provider: {backendRef: {name: a, port: 1}}, parentBasedSampling: {}}
- rule: serviceName can only be set when mode is Enabled
  at: .tracing
  bad: {mode: Disabled, serviceName: a}
  good: {mode: Enabled, provider: {backendRef: {name: a, port: 1}}, serviceName: a}
- rule: spanName can only be set when mode is Enabled
  at: .tracing
  bad: {mode: Disabled, spanName: a}
  good: {mode: Enabled, provider: {backendRef: {name: a, port: 1}}, spanName: a}
- rule: attributes can only be set when mode is Enabled
  at: .tracing
  bad: {mode: Disabled, attributes: []}
  good: {mode: Enabled, provider: {backendRef: {name: a, port: 1}}, attributes: []}
- rule: samplingRate can only be set when mode is Enabled
  at: .tracing.parentBasedSampling
  bad: {samplingRate: {numerator: 1}}
  good: {mode: Enabled, samplingRate: {numerator: 1}}
- rule: headerName is required when sourceType is Header, and must be empty otherwise
  at: .tracing.attributes[0]
  bad: {name: a, sourceType: Header}
  good: {name: a, sourceType: Header, headerName: a}
- rule: literalValue is required when sourceType is Literal, and must be empty otherwise
  at: .tracing.attributes[0]
  bad: {name: a, sourceType: Literal}
  good: {name: a, sourceType: Literal, literalValue: a}
- rule: attributeKey is required when sourceType is Attribute, and must be empty otherwise
  at: .tracing.attributes[0]
  bad: {name: a, sourceType: Attribute}
  good: {name: a, sourceType: Attribute, attributeKey: a}
