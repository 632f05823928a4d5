sites:
  BackendTLSPolicy:
  - spec
  XBackend:
  - spec.tls
cases:
- rule: &specified sectionName must be specified when targetRefs includes 2 or more references to the same target
  at: .targetRefs
  bad: [{group: "", kind: Service, name: a}, {group: "", kind: Service, name: a, sectionName: x}]
  good: [{group: "", kind: Service, name: a, sectionName: z}, {group: "", kind: Service, name: a, sectionName: x}]
- rule: &unique sectionName must be unique when targetRefs includes 2 or more references to the same target
  at: .targetRefs
  bad: [{group: "", kind: Service, name: a}, {group: "", kind: Service, name: a}]
  good: [{group: "", kind: Service, name: a}, {group: "", kind: Service, name: b}, {group: "", kind: Other, name: a}]
- rule: *unique
  at: .targetRefs
  bad: [{group: "", kind: Service, name: a, sectionName: x}, {group: "", kind: Service, name: a, sectionName: x}]
  good: [{group: "", kind: Service, name: a, sectionName: x}, {group: g, kind: Service, name: a, sectionName: x}]
- rule: &one-source exactly one of the fields in [caCertificateRefs wellKnownCACertificates] must be set
  at: .validation
  bad: {hostname: a.test}
  good: {hostname: a.test, wellKnownCACertificates: System}
- rule: *one-source
  at: .validation
  bad: {hostname: a.test, wellKnownCACertificates: System, caCertificateRefs: [&ca {group: "", kind: ConfigMap, name: ca}]}
  good: {hostname: a.test, caCertificateRefs: [*ca]}
- rule: SubjectAltName element must contain Hostname, if Type is set to Hostname
  at: .validation.subjectAltNames[0]
  bad: {type: Hostname}
  good: {type: Hostname, hostname: a.test}
- rule: SubjectAltName element must not contain Hostname, if Type is not set to Hostname
  at: .validation.subjectAltNames[0]
  bad: {type: URI, uri: "spiffe://a", hostname: a.test}
  good: {type: URI, uri: "spiffe://a"}
- rule: SubjectAltName element must contain URI, if Type is set to URI
  at: .validation.subjectAltNames[0]
  bad: {type: URI}
  good: {type: URI, uri: "a://"}
- rule: SubjectAltName element must not contain URI, if Type is not set to URI
  at: .validation.subjectAltNames[0]
  bad: {type: Hostname, hostname: a.test, uri: "spiffe://a"}
  good: {type: Hostname, hostname: "*.a.test"}
- limit: MinLength(1)
  at: .validation.subjectAltNames
  cause: "[0].hostname"
  # An empty host name counts as none.
  besides: ["[0]"]
  bad: [{type: Hostname, hostname: ""}]
  good: [{type: Hostname, hostname: a}]
- limit: MinLength(1)
  at: .validation.subjectAltNames
  cause: "[0].uri"
  besides: ["[0]"]
  bad: [{type: URI, uri: ""}]
  good: [{type: URI, uri: "a://"}]
