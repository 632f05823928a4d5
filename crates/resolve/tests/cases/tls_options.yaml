# ListenerTLSConfig.options: keys under microgateway.airlock.com/ and portcullis.dev/.
name: defaults, the same in every engine
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {acme.io/x: "y"}}}]
expect:
  Gateway/gw: {findings: [PC0332], listeners: {tls: {Accepted: True/Accepted}}}
  model: {options: {gw/tls: {alpn: [H2, Http11], versions: [V1_2, V1_3], curves: [X25519MlKem768, X25519, P256], ciphers: [EcdheEcdsaAes128GcmSha256, EcdheRsaAes128GcmSha256, EcdheEcdsaChacha20Poly1305, EcdheRsaChacha20Poly1305, EcdheEcdsaAes256GcmSha384, EcdheRsaAes256GcmSha384], signatures: [EcdsaSecp256r1Sha256, RsaPssRsaeSha256, RsaPkcs1Sha256, EcdsaSecp384r1Sha384, RsaPssRsaeSha384, RsaPkcs1Sha384, RsaPssRsaeSha512, RsaPkcs1Sha512, Ed25519, EcdsaSecp521r1Sha512]}}}
---
name: both prefixes are understood, items are trimmed, and their order is kept
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {microgateway.airlock.com/ecdhCurves: " P-384 , X25519", portcullis.dev/alpn-protocols: "http/1.1"}}}]
expect:
  Gateway/gw: {findings: [], listeners: {tls: {Accepted: True/Accepted}}}
  model: {options: {gw/tls: {alpn: [Http11], versions: [V1_2, V1_3], curves: [P384, X25519]}}}
---
name: a maximum of 1.2 makes the unset minimum 1.2
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/maximumVersion: "TLSv1_2"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted}}}
  model: {options: {gw/tls: {versions: [V1_2, V1_2]}}}
---
name: a minimum of 1.3 with ciphers is no error, for suites of 1.2 then have no effect
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "TLSv1_3", portcullis.dev/ciphers: "ECDHE-RSA-AES128-GCM-SHA256"}}}]
expect:
  Gateway/gw: {findings: [], listeners: {tls: {Accepted: True/Accepted}}}
  model: {options: {gw/tls: {versions: [V1_3, V1_3], ciphers: [EcdheRsaAes128GcmSha256]}}}
---
name: signature algorithms in their order
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/signatureAlgorithms: "ed25519,rsa_pss_rsae_sha256"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted}}}
  model: {options: {gw/tls: {signatures: [Ed25519, RsaPssRsaeSha256]}}}
---
name: an unknown key under our prefixes is UnsupportedValue, naming it
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/sessionTickets: "off"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/sessionTickets ~ off}}}
---
name: the same for an unknown key under microgateway.airlock.com
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {microgateway.airlock.com/curves: "X25519"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ microgateway.airlock.com/curves}}}
---
name: an un-prefixed key is reserved for the Gateway API (ListenerTLSConfig.options)
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {minimumVersion: "TLSv1_2"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ minimumVersion ~ TLSv1_2}}}
---
name: another domain's key is informational
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {acme.io/minimumVersion: "nonsense"}}}]
expect:
  Gateway/gw: {findings: [PC0332], listeners: {tls: {Accepted: True/Accepted}}}
---
name: an unknown value is UnsupportedValue, naming key and value
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ciphers: "ECDHE-RSA-AES128-GCM-SHA256,ROT13"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/ciphers ~ ROT13}}}
---
name: an unknown version is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "1.2"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/minimumVersion ~ 1.2}}}
---
name: an empty item is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ecdhCurves: "X25519,,P-256"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/ecdhCurves}}}
---
name: an empty value is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/alpn-protocols: ""}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/alpn-protocols}}}
---
name: a repeated item is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ecdhCurves: "X25519,P-256,X25519"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/ecdhCurves ~ X25519}}}
---
name: a minimum above the maximum is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "TLSv1_3", portcullis.dev/maximumVersion: "TLSv1_2"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/minimumVersion ~ TLSv1_3}}}
---
name: one option under both prefixes with different values is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "TLSv1_3", microgateway.airlock.com/minimumVersion: "TLSv1_2"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ minimumVersion}}}
---
name: one option under both prefixes with the same value is fine
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "TLSv1_3", microgateway.airlock.com/minimumVersion: "TLSv1_3"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted}}}
  model: {options: {gw/tls: {versions: [V1_3, V1_3]}}}
---
name: a known value that the engine lacks is left out, and Accepted's message says so
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ciphers: "AES256-SHA,ECDHE-RSA-AES256-GCM-SHA384"}}}]
expect:
  Gateway/gw: {findings: [PC0333], listeners: {tls: {Accepted: True/Accepted ~ AES256-SHA}}}
  model: {options: {gw/tls: {ciphers: [EcdheRsaAes256GcmSha384]}}}
---
name: suites of CBC and RSA key exchange are left out alike
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ciphers: "AES128-SHA,ECDHE-RSA-AES128-SHA,ECDHE-RSA-AES128-GCM-SHA256"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted ~ AES128-SHA ~ ECDHE-RSA-AES128-SHA}}}
  model: {options: {gw/tls: {ciphers: [EcdheRsaAes128GcmSha256]}}}
---
name: a minimum below 1.2 is raised, and Accepted's message says so
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/minimumVersion: "TLSv1_0"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted ~ TLSv1_0}}}
  model: {options: {gw/tls: {versions: [V1_2, V1_3]}}}
---
name: SHA-1 signatures are left out
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/signatureAlgorithms: "rsa_pkcs1_sha1,rsa_pkcs1_sha256"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: True/Accepted ~ rsa_pkcs1_sha1}}}
  model: {options: {gw/tls: {signatures: [RsaPkcs1Sha256]}}}
---
name: a list of which nothing is left is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ciphers: "AES256-SHA"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ AES256-SHA}}}
---
name: a maximum below 1.2 is UnsupportedValue
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/maximumVersion: "TLSv1_1"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ portcullis.dev/maximumVersion ~ TLSv1_1}}}
---
name: every error is reported
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/maximumVersion: "TLSv1_1", portcullis.dev/none: "x"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ maximumVersion ~ portcullis.dev/none}}}
---
name: a rejected listener does not affect its siblings
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners:
      - {name: bad, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/none: x}}}
      - {name: good, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}
expect:
  Gateway/gw:
    Accepted: True/ListenersNotValid
    Programmed: True/Programmed
    listeners:
      bad: {Accepted: False/UnsupportedValue, Programmed: False/Invalid, ResolvedRefs: True/ResolvedRefs, supportedKinds: [HTTPRoute, GRPCRoute]}
      good: {Accepted: True/Accepted, Programmed: True/Programmed}
  model: {ports: {"10.0.0.1:8443": [gw/good]}}
---
name: two entries with the same items in another order contradict each other, for order is preference
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/ecdhCurves: "X25519,P-256", microgateway.airlock.com/ecdhCurves: "P-256,X25519"}}}]
expect:
  Gateway/gw: {listeners: {tls: {Accepted: False/UnsupportedValue ~ ecdhCurves}}}
---
name: options that exclude the certificate's key are a warning
given:
  - {Secret: cert, certificate: [a.test]}
  - Gateway: gw
    listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}], options: {portcullis.dev/signatureAlgorithms: "rsa_pss_rsae_sha256"}}}]
expect:
  Gateway/gw: {findings: [PC0608], listeners: {tls: {Accepted: True/Accepted}}}
