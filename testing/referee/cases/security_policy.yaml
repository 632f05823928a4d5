sites:
  SecurityPolicy:
  - spec
cases:
- rule: mergeType can only be used with xRoute targets
  bad: {targetSelectors: [{kind: Gateway}], mergeType: JSONMerge}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: JSONMerge}
- rule: Replace is not a valid MergeType for SecurityPolicy
  cause: .mergeType
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: Replace}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: StrategicMerge}
- rule: if authorization.rules.principal.jwt is used, jwt must be defined, unless mergeType is set and the jwt providers are inherited from the parent policy
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], authorization: &claims {rules: [{action: Allow, principal: {jwt: {provider: a, scopes: [a]}}}]}}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], authorization: *claims, jwt: {providers: [&provider {name: a, remoteJWKS: {uri: a}}]}}
- rule: if authorization.rules.principal.jwt is used, jwt must be defined, unless mergeType is set and the jwt providers are inherited from the parent policy
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: UDPRoute, name: a}], authorization: *claims}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: UDPRoute, name: a}], authorization: *claims, mergeType: JSONMerge}
- rule: exactly one of headers, params, or cookies must be specified
  at: ".apiKeyAuth.extractFrom[0]"
  bad: {headers: [a], cookies: [a]}
  good: {params: [a]}
- rule: at least one of principal or cel must be specified
  at: ".authorization.rules[0]"
  bad: {action: Allow}
  good: {action: Allow, cel: a}
- rule: at least one of methods or path must be specified
  at: ".authorization.rules[0].operation"
  bad: {}
  good: {path: {}}
- rule: at least one of clientCIDRs, jwt, headers, or clientIPGeoLocations must be specified
  at: ".authorization.rules[0].principal"
  bad: {}
  good: {clientCIDRs: [10.0.0.0/8]}
- rule: at least one of country, region, city, asn, isp, or anonymous must be specified
  at: ".authorization.rules[0].principal.clientIPGeoLocations[0]"
  bad: {}
  good: {asn: 1}
- rule: at least one of isAnonymous, isVPN, isHosting, isTor, or isProxy must be specified
  at: ".authorization.rules[0].principal.clientIPGeoLocations[0].anonymous"
  bad: {}
  good: {isTor: false}
- rule: at least one of claims or scopes must be specified
  at: ".authorization.rules[0].principal.jwt"
  bad: {provider: a}
  good: {provider: a, scopes: [a]}
- rule: numerator must be less than or equal to denominator
  at: .csrf.shadowFraction
  bad: {numerator: 101}
  good: {numerator: 100}
- limit: Minimum(1)
  at: .csrf.shadowFraction
  cause: .denominator
  bad: {numerator: 0, denominator: 0}
  good: {numerator: 0, denominator: 1}
- rule: one of grpc or http must be specified
  at: .extAuth
  besides: [""]
  bad: {}
  good: {grpc: &service {backendRefs: [{name: a, port: 1}]}}
- rule: only one of grpc or http can be specified
  at: .extAuth
  bad: {grpc: *service, http: *service}
  good: {http: *service}
- rule: only one of path or pathOverride can be specified
  at: .extAuth.http
  bad: {backendRefs: [{name: a, port: 1}], path: a, pathOverride: a}
  good: {backendRefs: [{name: a, port: 1}], pathOverride: a}
- rule: Exactly one of value or valueRef must be set with correct type.
  at: ".extAuth.contextExtensions[0]"
  bad: {name: a, type: ValueRef, value: a}
  good: {name: a, value: a}
- rule: Only a reference to an object of kind ConfigMap or Secret belonging to default v1 API group is supported.
  at: ".extAuth.contextExtensions[1].valueRef"
  bad: {group: "", kind: Pod, name: a, key: a}
  good: {group: v1, kind: ConfigMap, name: a, key: a}
- limit: Pattern
  at: ".extAuth.contextExtensions[1].valueRef"
  cause: .group
  besides: [""]
  bad: {group: "A!", kind: Secret, name: a, key: a}
  good: {group: "", kind: Secret, name: a, key: a}
- limit: Pattern
  at: ".extAuth.contextExtensions[1].valueRef"
  cause: .kind
  besides: [""]
  bad: {group: "", kind: "A!", name: a, key: a}
  good: {group: "", kind: Secret, name: a, key: a}
- limit: MinLength(1)
  at: ".extAuth.contextExtensions[1].valueRef"
  cause: .kind
  besides: ["", ".kind"]
  bad: {group: "", kind: "", name: a, key: a}
  good: {group: "", kind: Secret, name: a, key: a}
- rule: optional and failOpen cannot both be set; failOpen already tolerates a missing JWT
  at: .jwt
  bad: {providers: [*provider], optional: false, failOpen: false}
  good: {providers: [*provider], failOpen: true}
- rule: claimToHeaders must be specified if recomputeRoute is enabled.
  at: ".jwt.providers[0]"
  bad: {name: a, remoteJWKS: {uri: a}, recomputeRoute: true, claimToHeaders: []}
  good: {name: a, remoteJWKS: {uri: a}, recomputeRoute: false}
- rule: either remoteJWKS or localJWKS must be specified.
  at: ".jwt.providers[0]"
  bad: {name: a}
  good: *provider
- rule: remoteJWKS and localJWKS cannot both be specified.
  at: ".jwt.providers[0]"
  bad: {name: a, remoteJWKS: {uri: a}, localJWKS: {inline: a}}
  good: {name: a, localJWKS: {inline: a}}
- rule: Exactly one of inline or valueRef must be set with correct type.
  at: ".jwt.providers[1].localJWKS"
  bad: {type: ValueRef, inline: a}
  good: {inline: a}
- rule: only one of clientID or clientIDRef must be set
  at: .oidc
  bad: {provider: {issuer: "https://a.test"}, clientSecret: {name: a}}
  good: {provider: {issuer: "https://a.test"}, clientSecret: {name: a}, clientIDRef: {name: a}}
- rule: forwardAccessToken cannot be true when forwardIDToken.header is Authorization
  at: .oidc
  bad: {provider: {issuer: "https://a.test"}, clientSecret: {name: a}, clientID: a, forwardAccessToken: true, forwardIDToken: {header: AUTHORIZATION}}
  good: {provider: {issuer: "https://a.test"}, clientSecret: {name: a}, clientID: a, forwardIDToken: {header: Authorization}}
- rule: header cannot be the Host header
  at: .oidc.forwardIDToken.header
  bad: HOST
  good: x-host
- limit: Pattern
  at: ".authorization.rules[0].principal.clientIPGeoLocations[0].country"
  bad: D1
  good: de
- rule: packAsBytes can only be enabled when grpc is specified
  at: .extAuth
  bad: {http: *service, bodyToExtAuth: {packAsBytes: true}}
  good: {grpc: *service, bodyToExtAuth: {packAsBytes: true}}
- rule: exactly one of claim or claimPath must be specified
  at: ".jwt.providers[0].claimToHeaders[0]"
  bad: {header: a, claim: a, claimPath: [a]}
  good: {header: a, claimPath: [a]}
- rule: exactly one of claim or claimPath must be specified
  at: ".jwt.providers[0].claimToHeaders[0]"
  bad: {header: a}
  good: {header: a, claim: ""}
- rule: cookie names must be unique
  at: .oidc.cookieNames
  bad: {accessToken: a, oauthNonce: a}
  good: {accessToken: IdToken-a}
- rule: cookie names must be unique
  at: .oidc.cookieNames
  bad: {accessToken: IdToken-a, suffix: a}
  good: {accessToken: IdToken-a, idToken: b, suffix: a}
- rule: one of uri or disabled must be set
  at: .oidc.postLogoutRedirect
  bad: {}
  good: {disabled: false}
- rule: uri cannot be set when disabled is true
  at: .oidc.postLogoutRedirect
  bad: {uri: a, disabled: true}
  good: {uri: a, disabled: false}
