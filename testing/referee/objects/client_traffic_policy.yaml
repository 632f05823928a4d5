kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  clientIPDetection: {directSourceIP: {}}
  connection: {}
  headers: {}
  http2: {}
  tls: {}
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
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRef:
    group: gateway.networking.k8s.io
    kind: Gateway
    name: a
    sectionName: a
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: Gateway
    name: a
    sectionName: a
---
kind: ClientTrafficPolicy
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
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  connection:
    bufferLimit: '10'
    connectionLimit:
      closeDelay: 5s
      maxConnectionDuration: 5s
      maxConnectionDurationJitter: 1
      maxRequestsPerConnection: 1
      maxStreamDuration: 5s
      value: 1
    maxAcceptPerSocketEvent: 1
    socketBufferLimit: '10'
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  enableProxyProtocol: true
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  grpc: {enableWeb: true}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  healthCheck: {path: a}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  http1:
    disableSafeMaxConnectionDuration: true
    enableTrailers: true
    http10: {useDefaultHost: true}
    ignoredUpgradeTypes: [{type: Exact, value: a}]
    preserveHeaderCase: true
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  http3: {advertisedPort: 443}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  path: {disableMergeSlashes: true, escapedSlashesAction: KeepUnchanged}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  proxyProtocol:
    forwardProtoConfig: {httpDestinationPorts: [80], httpsDestinationPorts: [443]}
    optional: true
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  scheme: Preserve
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  tcpKeepalive: {idleTime: 5s, interval: 5s, probes: 1}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  timeout:
    http:
      idleTimeout: 5s
      requestHeadersReceivedTimeout: 5s
      requestReceivedTimeout: 5s
      streamIdleTimeout: 5s
    tcp: {connectionInspectionTimeout: 5s, idleTimeout: 5s, tlsHandshakeTimeout: 5s}
---
kind: ClientTrafficPolicy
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
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  clientIPDetection: {customHeader: {failClosed: true, name: a}}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  clientIPDetection: {directSourceIP: {}}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  clientIPDetection: {xForwardedFor: {disableXForwardedForAppend: true, numTrustedHops: 1}}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  clientIPDetection: {xForwardedFor: {disableXForwardedForAppend: true, trustedCIDRs: [192.0.2.0/24]}}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  headers:
    disableRateLimitHeaders: true
    disableRetryAfterHeader: true
    earlyRequestHeaders:
      add: [{name: a, value: a}]
      addIfAbsent: [{name: a, value: a}]
      mutations:
      - remove: a
      - removeOnMatch: {type: Exact, value: a}
      - write: {action: Set, header: {name: a, value: a}, keepEmptyValue: true}
      remove: [a]
      removeOnMatch: [{type: Exact, value: a}]
      set: [{name: a, value: a}]
    enableEnvoyHeaders: true
    host: {stripTrailingHostDot: true}
    lateResponseHeaders:
      add: [{name: a, value: a}]
      addIfAbsent: [{name: a, value: a}]
      mutations:
      - remove: a
      - removeOnMatch: {type: Exact, value: a}
      - write: {action: Set, header: {name: a, value: a}, keepEmptyValue: true}
      remove: [a]
      removeOnMatch: [{type: Exact, value: a}]
      set: [{name: a, value: a}]
    maxRequestHeaderLimit: 8Ki
    preserveXRequestID: true
    withUnderscoresAction: Allow
    xForwardedClientCert: {certDetailsToAdd: [Subject], mode: AppendForward}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  headers: {requestID: Generate}
---
kind: ClientTrafficPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]
  tls:
    alpnProtocols: [a]
    ciphers: [a]
    clientValidation:
      allowExpiredCertificate: true
      caCertificateRefs: [{group: a, kind: Secret, name: a, namespace: a}]
      certificateHashes: [a]
      crl:
        onlyVerifyLeafCertificate: true
        refs: [{group: a, kind: Secret, name: a, namespace: a}]
      mode: RequireAndVerify
      optional: true
      spkiHashes: [a]
      subjectAltNames:
        dnsNames: [{type: Exact, value: a}]
        emailAddresses: [{type: Exact, value: a}]
        ipAddresses: [{type: Exact, value: a}]
        otherNames: [{oid: a, type: Exact, value: a}]
        uris: [{type: Exact, value: a}]
    ecdhCurves: [a]
    fingerprints: [JA3]
    maxVersion: Auto
    minVersion: Auto
    session: {resumption: {stateful: {}, stateless: {}}}
    signatureAlgorithms: [a]
