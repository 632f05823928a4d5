# Valid ClientTrafficPolicies that together set every field of the CRD. See `resolution/policy_fields.rs`.
given:
- Gateway: gw
  listeners: [{name: web, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]
- {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
- {Service: app, ports: [80], endpoints: ["10.1.0.1:8080"]}
- {Secret: cert, certificate: [a.test]}
- {ConfigMap: ca, authority: [ca.test]}
- {ConfigMap: cax, authority: [ca.test]}
- {ConfigMap: defaultx/ca, authority: [ca.test]}
- {ConfigMap: crl, data: {ca.crl: "-----BEGIN X509 CRL-----\nMIGkMEwCAQEwCgYIKoZIzj0EAwIwDTELMAkGA1UEAwwCY2EXDTI2MTIyNjA3MTky\nMloXDTM2MTIyMzA3MTkyMlqgDjAMMAoGA1UdFAQDAgEBMAoGCCqGSM49BAMCA0gA\nMEUCIGOL4pNKVC681R9ysHlaLPcWE2oXTHKkh294rVsCfG+GAiEA3VW6nylJ7UJx\nRHFCNhZgzFbtXA3nwT4HDcglV/uuZcI=\n-----END X509 CRL-----\n"}}
- {ConfigMap: crlx, data: {ca.crl: &other "-----BEGIN X509 CRL-----\nMIGlMEwCAQEwCgYIKoZIzj0EAwIwDTELMAkGA1UEAwwCY2EXDTI2MTIyNjA3MTky\nMloXDTM2MTIyMzA3MTkyMlqgDjAMMAoGA1UdFAQDAgECMAoGCCqGSM49BAMCA0kA\nMEYCIQCxy/WBYvPJTPtpnJsxFWV3lFCACCUroHKfAXe/G5J6ngIhAJdgN4IYA7mm\n5s75OWO9QXEh+dldCsQdCF10qQj7ThyN\n-----END X509 CRL-----\n"}}
- {ConfigMap: defaultx/crl, data: {ca.crl: *other}}
- {Secret: crl, stringData: {ca.crl: *other}}
- ReferenceGrant: defaultx/all
  from: [{group: gateway.envoyproxy.io, kind: ClientTrafficPolicy, namespace: default}]
  to: [{group: "", kind: ConfigMap}]
exceptions:
  clientIPDetection.directSourceIP: It names the default.
  tls.clientValidation.caCertificateRefs[].group: Another value makes the policy invalid.
  tls.clientValidation.caCertificateRefs[].kind: The same.
  tls.clientValidation.crl.refs[].group: The same.
samples:
- clientIPDetection: {customHeader: {name: x-ip, failClosed: true}}
- clientIPDetection: {xForwardedFor: {numTrustedHops: 1, disableXForwardedForAppend: true}}
- clientIPDetection: {xForwardedFor: {trustedCIDRs: [10.0.0.0/8, 192.0.2.0/24]}}
- connection:
    bufferLimit: 1Mi
    socketBufferLimit: 1Mi
    maxAcceptPerSocketEvent: 2
    connectionLimit:
      {value: 1, closeDelay: 1s, maxConnectionDuration: 1s, maxConnectionDurationJitter: 10, maxRequestsPerConnection: 1, maxStreamDuration: 1s}
- {enableProxyProtocol: true, grpc: {enableWeb: true}, healthCheck: {path: /up}, http3: {advertisedPort: 8443}, scheme: MatchBackend}
- {proxyProtocol: {optional: true}, tcpKeepalive: {idleTime: 1s, interval: 1s, probes: 1}}
- proxyProtocol: {forwardProtoConfig: {httpsDestinationPorts: [443], httpDestinationPorts: [80]}}
- headers:
    disableRateLimitHeaders: true
    disableRetryAfterHeader: true
    enableEnvoyHeaders: true
    host: {stripTrailingHostDot: true}
    requestID: Preserve
    withUnderscoresAction: DropHeader
    xForwardedClientCert: {mode: SanitizeSet, certDetailsToAdd: [Subject]}
    earlyRequestHeaders: &mutations
      {add: &one [{name: a, value: b}], set: *one, addIfAbsent: *one, remove: [c], removeOnMatch: [&match {type: Prefix, value: x-d}],
       mutations: [{write: {header: {name: e, value: f}, action: Set, keepEmptyValue: true}}, {remove: g}, {removeOnMatch: *match}]}
    lateResponseHeaders: *mutations
- headers: {preserveXRequestID: true, maxRequestHeaderLimit: 8Ki}
- http1:
    disableSafeMaxConnectionDuration: true
    enableTrailers: true
    http10: {useDefaultHost: true}
    ignoredUpgradeTypes: [*match]
    preserveHeaderCase: true
- http2:
    connectionKeepalive: {idleInterval: 1s, interval: 9s, intervalJitter: 1, timeout: 1s}
    initialConnectionWindowSize: 1Mi
    initialStreamWindowSize: 1Mi
    maxConcurrentStreams: 1
    onInvalidMessage: TerminateConnection
- path: {disableMergeSlashes: true, escapedSlashesAction: RejectRequest}
- timeout:
    http: {idleTimeout: 1s, requestHeadersReceivedTimeout: 1s, requestReceivedTimeout: 1s, streamIdleTimeout: 1s}
    tcp: {connectionInspectionTimeout: 1s, idleTimeout: 1s, tlsHandshakeTimeout: 1s}
- tls:
    alpnProtocols: [http/1.1, h2]
    ciphers: [ECDHE-ECDSA-AES128-GCM-SHA256, ECDHE-ECDSA-AES256-GCM-SHA384]
    ecdhCurves: [X25519, P-256]
    signatureAlgorithms: [ecdsa_secp256r1_sha256, ed25519]
    fingerprints: [JA3]
    maxVersion: "1.2"
    session: {resumption: {stateful: {}, stateless: {}}}
- tls: {minVersion: "1.3", clientValidation: {optional: true, caCertificateRefs: &ca [{kind: ConfigMap, name: ca, namespace: default}]}}
- tls:
    clientValidation:
      mode: RequireAndVerify
      caCertificateRefs: *ca
      allowExpiredCertificate: true
      certificateHashes: ["abababababababababababababababababababababababababababababababab"]
      spkiHashes: [AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=]
      crl: {onlyVerifyLeafCertificate: true, refs: [{kind: ConfigMap, name: crl, namespace: default}]}
      subjectAltNames:
        {dnsNames: [*match], emailAddresses: [*match], ipAddresses: [*match], uris: [*match], otherNames: [{oid: 1.2.3, type: Exact, value: a}]}
