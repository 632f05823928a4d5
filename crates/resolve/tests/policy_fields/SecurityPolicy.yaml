# Valid SecurityPolicies that together set every field of the CRD. See `resolution/policy_fields.rs`.
given:
- Gateway: gw
  listeners: [{name: web, port: 80, protocol: HTTP}]
  infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: geo}}
- EnvoyProxy: geo
  geoIP:
    provider:
      type: MaxMind
      maxMind:
        cityDbSource: &database {local: {path: /geo.mmdb}}
        asnDbSource: *database
        ispDbSource: *database
        anonymousIpDbSource: *database
- ClientTrafficPolicy: client-ip
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: gw}]
  clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}
- {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
- {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
- {Secret: data, stringData: &data {.htpasswd: "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", client-id: a, client-secret: b}}
- {Secret: datax, stringData: &other {.htpasswd: "b:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", client-id: c, client-secret: d}}
- {Secret: defaultx/data, stringData: *other}
- {ConfigMap: data, data: {a: b, ax: c, jwks: &keys '{"keys": [{"kid": "a", "kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'}}
- {ConfigMap: datax, data: {a: d, jwks: '{"keys": [{"kid": "b", "kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'}}
- ReferenceGrant: defaultx/all
  from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: default}]
  to: [{group: "", kind: Secret}]
exceptions:
  apiKeyAuth.credentialRefs[].group: Another value makes the policy invalid.
  apiKeyAuth.credentialRefs[].kind: The same.
  basicAuth.users.group: The same.
  basicAuth.users.kind: The same.
  extAuth.contextExtensions[].valueRef.group: The same.
  extAuth.contextExtensions[].valueRef.kind: The same.
  jwt.providers[].localJWKS.valueRef.group: The same.
  jwt.providers[].localJWKS.valueRef.kind: The same.
  oidc.clientIDRef.group: The same.
  oidc.clientIDRef.kind: The same.
  oidc.clientSecret.group: The same.
  oidc.clientSecret.kind: The same.
  extAuth.contextExtensions[].type: The same.
  jwt.providers[].localJWKS.type: The same.
  jwt.providers[].localJWKS.inline: The same.
  oidc.clientSecret.name: The serialised model hides the secret.
  oidc.clientSecret.namespace: The same.
samples:
- apiKeyAuth:
    credentialRefs: [&secret {group: "", kind: Secret, name: data, namespace: default}]
    extractFrom: [{headers: [a]}, {params: [a]}, {cookies: [a]}]
    forwardClientIDHeader: x-client
    sanitize: true
- basicAuth: {users: *secret, forwardUsernameHeader: x-user}
- cors: {allowOrigins: ["https://a.test"], allowOriginRegexes: ["https://[a-c][.]test"], allowMethods: [GET], allowHeaders: [a], exposeHeaders: [a], maxAge: 1s, allowCredentials: true}
- csrf: {additionalOrigins: ["https://a.test"], shadowFraction: {numerator: 10, denominator: 20}}
- extAuth:
    http: {backendRefs: &app [{name: app, port: 80}], path: /a, headersToBackend: [a]}
    headersToExtAuth: [a]
    bodyToExtAuth: {maxRequestBytes: 1}
    timeout: 1s
    failOpen: true
    recomputeRoute: true
    statusOnError: 503
- extAuth: {http: {backendRefs: *app, pathOverride: /a}}
- extAuth:
    grpc: {backendRefs: *app}
    bodyToExtAuth: {packAsBytes: true}
    includeRouteMetadata: true
    contextExtensions:
    - {name: a, type: Value, value: b}
    - {name: b, type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: data, key: a}}
- jwt:
    optional: true
    providers:
    - name: a
      issuer: a
      audiences: [a]
      remoteJWKS: {uri: "https://a.test/keys", cacheDuration: 10s, failedRefetchDuration: 2s}
      claimToHeaders: [{header: a, claim: a}, {header: b, claimPath: [a.b]}]
      recomputeRoute: true
      extractFrom: {headers: [{name: x-token, valuePrefix: a}], cookies: [a], params: [a]}
    - {name: b, localJWKS: {type: Inline, inline: *keys}}
    - {name: c, localJWKS: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: data}}}
- jwt: {failOpen: true, providers: [&provider {name: a, localJWKS: {inline: *keys}}]}
- jwt: {providers: [*provider]}
  oidc:
    provider:
      issuer: https://a.test
      authorizationEndpoint: https://a.test/login
      tokenEndpoint: https://a.test/token
      endSessionEndpoint: https://a.test/end
    clientID: a
    clientSecret: *secret
    cookieNames: {accessToken: a, idToken: b, refreshToken: c, oauthExpires: d, oauthHmac: e, oauthNonce: f, codeVerifier: g}
    cookieConfig: {sameSite: Lax}
    cookieDomain: a.test
    scopes: [a]
    resources: ["https://b.test"]
    redirectURL: https://a.test/back
    denyRedirect: {headers: [{name: a, type: Exact, value: b}]}
    logoutPath: /out
    forwardAccessToken: true
    forwardIDToken: {header: x-id}
    defaultTokenTTL: 1s
    refreshToken: true
    defaultRefreshTokenTTL: 1s
    csrfTokenTTL: 1s
    codeVerifierTTL: 1s
    postLogoutRedirect: {uri: "https://a.test/bye"}
    disableTokenEncryption: true
    passThroughAuthHeader: true
- oidc:
    provider: {issuer: "https://a.test"}
    clientIDRef: *secret
    clientSecret: *secret
    cookieNames: {suffix: a}
    postLogoutRedirect: {disabled: true}
- jwt: {providers: [*provider, {name: ax, localJWKS: {inline: *keys}}]}
  authorization:
    defaultAction: Deny
    rules:
    - name: a
      action: Allow
      operation: {methods: [GET], path: {type: Exact, value: /a, invert: true}}
      principal:
        clientCIDRs: [192.0.2.0/24, 198.51.100.0/24]
        headers: [{name: a, values: [b]}]
        jwt: {provider: a, scopes: [a], claims: [{name: a, valueType: String, values: [b]}]}
        clientIPGeoLocations:
        - country: DE
          region: BY
          city: a
          asn: 1
          isp: a
          anonymous: {isAnonymous: true, isVPN: true, isHosting: true, isTor: true, isProxy: true}
    - {action: Allow, cel: "request.method == 'GET'", principal: {clientCIDRs: [192.0.2.0/24]}}
