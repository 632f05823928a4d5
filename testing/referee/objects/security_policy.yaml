kind: SecurityPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a, sectionName: a}]
  apiKeyAuth:
    credentialRefs: [{group: "", kind: Secret, name: a, namespace: infra}]
    extractFrom: [{headers: [a]}, {params: [a]}, {cookies: [a]}]
    forwardClientIDHeader: a
    sanitize: true
  authorization:
    defaultAction: Deny
    rules:
    - name: a
      action: Allow
      cel: "true"
      operation: {methods: [GET], path: {type: Exact, value: /a, invert: false}}
      principal:
        clientCIDRs: [192.0.2.0/24]
        headers: [{name: a, values: [b]}]
        jwt: {provider: a, scopes: [a], claims: [{name: a, valueType: String, values: [b]}]}
        clientIPGeoLocations:
        - country: DE
          region: BY
          city: a
          asn: 1
          isp: a
          anonymous: {isAnonymous: true, isVPN: true, isHosting: true, isTor: true, isProxy: true}
  basicAuth: {users: {group: "", kind: Secret, name: a, namespace: infra}, forwardUsernameHeader: a}
  cors: {allowOrigins: ["https://a.test"], allowOriginRegexes: [a], allowMethods: [GET], allowHeaders: [a], exposeHeaders: [a], maxAge: 1s, allowCredentials: true}
  csrf: {additionalOrigins: ["https://a.test"], shadowFraction: {numerator: 1, denominator: 100}}
  extAuth:
    http: {backendRef: {group: "", kind: Service, name: a, namespace: infra, port: 80}, backendRefs: [{group: "", kind: Service, name: a, namespace: infra, port: 80, weight: 1, fallback: false}], path: /a, headersToBackend: [a]}
    headersToExtAuth: [a]
    bodyToExtAuth: {maxRequestBytes: 1, packAsBytes: false}
    timeout: 1s
    failOpen: false
    recomputeRoute: false
    includeRouteMetadata: false
    statusOnError: 503
    contextExtensions:
    - {name: a, type: Value, value: b}
    - {name: b, type: ValueRef, valueRef: {group: "", kind: Secret, name: a, key: a}}
  jwt:
    optional: true
    providers:
    - name: a
      issuer: a
      audiences: [a]
      remoteJWKS: {uri: "https://a.test", cacheDuration: 1s, failedRefetchDuration: 1s, backendRefs: [{group: "", kind: Service, name: a, namespace: infra, port: 80, weight: 1, fallback: false}]}
      claimToHeaders: [{header: a, claim: a}, {header: b, claimPath: [a]}]
      recomputeRoute: true
      extractFrom: {headers: [{name: a, valuePrefix: a}], cookies: [a], params: [a]}
    - {name: b, localJWKS: {type: Inline, inline: a}}
    - {name: c, localJWKS: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: a}}}
  oidc:
    provider: {issuer: "https://a.test", authorizationEndpoint: a, tokenEndpoint: a, endSessionEndpoint: a, backendRefs: [{group: "", kind: Service, name: a, namespace: infra, port: 80, weight: 1, fallback: false}]}
    clientID: a
    clientSecret: {group: "", kind: Secret, name: a, namespace: infra}
    cookieNames: {suffix: s, accessToken: t1, idToken: t2, refreshToken: t3, oauthExpires: t4, oauthHmac: t5, oauthNonce: t6, codeVerifier: t7}
    cookieConfig: {sameSite: Lax}
    cookieDomain: a.test
    scopes: [a]
    resources: [a]
    redirectURL: a
    denyRedirect: {headers: [{name: a, type: Exact, value: b}]}
    logoutPath: /a
    forwardAccessToken: true
    forwardIDToken: {header: x-a}
    defaultTokenTTL: 1s
    refreshToken: true
    defaultRefreshTokenTTL: 1s
    csrfTokenTTL: 1s
    codeVerifierTTL: 1s
    postLogoutRedirect: {uri: a, disabled: false}
    disableTokenEncryption: false
    passThroughAuthHeader: false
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
kind: SecurityPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a, sectionName: a}]
  extAuth: {grpc: {backendRef: {group: "", kind: Service, name: a, namespace: infra, port: 80}, backendRefs: [{group: "", kind: Service, name: a, namespace: infra, port: 80, weight: 1, fallback: false}]}}
  jwt: {failOpen: true, providers: [{name: a, remoteJWKS: {uri: a}}]}
  oidc: {provider: {issuer: "https://a.test"}, clientIDRef: {group: "", kind: Secret, name: a, namespace: infra}, clientSecret: {name: a}}
---
kind: SecurityPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a, sectionName: a}]
  extAuth: {http: {backendRefs: [{name: a, port: 80}], pathOverride: /a}}
---
kind: SecurityPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetRef: {group: gateway.networking.k8s.io, kind: HTTPRoute, name: a, sectionName: a}
  mergeType: JSONMerge
---
kind: SecurityPolicy
apiVersion: gateway.envoyproxy.io/v1alpha1
metadata: {name: rich, namespace: default}
spec:
  targetSelectors:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    matchLabels: {a: b}
    matchExpressions: [{key: a, operator: In, values: [b]}]
    namespaces: {from: Selector, selector: {matchLabels: {a: b}, matchExpressions: [{key: a, operator: In, values: [b]}]}}
