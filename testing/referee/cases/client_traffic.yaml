sites:
  ClientTrafficPolicy:
  - spec
cases:
- rule: exactly one of xForwardedFor, customHeader, or directSourceIP must be set
  at: .clientIPDetection
  bad: {}
  good: {directSourceIP: {}}
- rule: exactly one of xForwardedFor, customHeader, or directSourceIP must be set
  at: .clientIPDetection
  bad: {directSourceIP: {}, customHeader: {name: a}}
  good: {customHeader: {name: a}}
- rule: only one of numTrustedHops or trustedCIDRs must be set
  at: .clientIPDetection
  cause: .xForwardedFor
  bad: {xForwardedFor: {}}
  good: {xForwardedFor: {numTrustedHops: 1}}
- rule: closeDelay can only be configured when value is set
  at: .connection.connectionLimit
  bad: {closeDelay: 1s}
  good: {closeDelay: 1s, value: 1}
- rule: preserveXRequestID and requestID cannot both be set.
  at: .headers
  bad: {preserveXRequestID: false, requestID: Generate}
  good: {requestID: Generate}
- rule: certDetailsToAdd can only be set when mode is AppendForward or SanitizeSet
  at: .headers.xForwardedClientCert
  bad: {mode: ForwardOnly, certDetailsToAdd: [URI]}
  good: {mode: SanitizeSet, certDetailsToAdd: [URI]}
- rule: timeout must be less than interval
  at: .http2.connectionKeepalive
  bad: {timeout: 1s, interval: 1s}
  good: {timeout: 1s, interval: 2s}
- rule: allowExpiredCertificate can only be set when mode is VerifyIfGiven or RequireAndVerify
  at: .tls.clientValidation
  bad: {mode: Request, allowExpiredCertificate: true}
  good: {allowExpiredCertificate: true}
- rule: setting ciphers has no effect if the minimum possible TLS version is 1.3
  at: .tls
  bad: {minVersion: '1.3', ciphers: []}
  good: {minVersion: '1.2', ciphers: []}
- rule: minVersion must be smaller or equal to maxVersion
  at: .tls
  bad: {maxVersion: '1.1'}
  good: {maxVersion: '1.2'}
- rule: &optional subjectAltNames, certificateHashes and spkiHashes cannot be used with mode VerifyIfGiven, because Envoy requires a client certificate whenever they are set
  at: .tls.clientValidation
  bad: {mode: VerifyIfGiven, spkiHashes: []}
  good: {mode: VerifyIfGiven}
- rule: *optional
  at: .tls.clientValidation
  bad: {optional: true, subjectAltNames: {}}
  good: {optional: true, mode: RequireAndVerify, certificateHashes: [a]}
- rule: maxConnectionDurationJitter can only be configured when maxConnectionDuration is set
  at: .connection.connectionLimit
  bad: {maxConnectionDurationJitter: 0}
  good: {maxConnectionDurationJitter: 0, maxConnectionDuration: 1s}
- rule: advertisedPort must be between 1 and 65535
  at: .http3
  cause: .advertisedPort
  bad: {advertisedPort: 65536}
  good: {advertisedPort: 65535}
- rule: at least one of httpsDestinationPorts or httpDestinationPorts must be set
  at: .proxyProtocol
  cause: .forwardProtoConfig
  bad: {forwardProtoConfig: {}}
  good: {forwardProtoConfig: {httpDestinationPorts: [80]}}
- rule: httpsDestinationPorts and httpDestinationPorts must be disjoint
  at: .proxyProtocol
  cause: .forwardProtoConfig
  bad: {forwardProtoConfig: {httpDestinationPorts: [80, 443], httpsDestinationPorts: [8443, 443]}}
  good: {forwardProtoConfig: {httpDestinationPorts: [80, 80], httpsDestinationPorts: [443]}}
- rule: &port port must be in the range [1, 65535]
  at: .proxyProtocol
  cause: .forwardProtoConfig.httpDestinationPorts[0]
  bad: {forwardProtoConfig: {httpDestinationPorts: [0]}}
  good: {forwardProtoConfig: {httpDestinationPorts: [1]}}
- rule: *port
  at: .proxyProtocol
  cause: .forwardProtoConfig.httpsDestinationPorts[0]
  bad: {forwardProtoConfig: {httpsDestinationPorts: [65536]}}
  good: {forwardProtoConfig: {httpsDestinationPorts: [65535]}}
---
sites:
  ClientTrafficPolicy:
  - spec.headers.earlyRequestHeaders
  - spec.headers.lateResponseHeaders
cases:
- limit: MaxProperties(1)
  cause: .mutations[0]
  bad: {mutations: [{remove: a, removeOnMatch: {value: a}}]}
  good: {mutations: [{remove: a}, {removeOnMatch: {value: a}}]}
