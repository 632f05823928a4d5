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
