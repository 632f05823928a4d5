sites:
  Gateway:
  - spec
cases:
- rule: IPAddress values must be unique
  at: .addresses
  bad: [{value: 192.0.2.1}, {value: 192.0.2.1}]
  good: [{value: 192.0.2.1}, {value: 192.0.2.2}, {}, {}]
- rule: Hostname values must be unique
  at: .addresses
  bad: [{type: Hostname, value: a.test}, {type: Hostname, value: a.test}]
  good: [{type: Hostname, value: a.test}, {type: NamedAddress, value: a.test}, {type: NamedAddress, value: a.test}, {type: Hostname}, {type: Hostname}]
- rule: &hostname Hostname value must be empty or contain only valid characters (matching ^(\*\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$)
  at: .addresses[1]
  bad: {type: Hostname, value: A.test}
  good: {type: Hostname, value: "*.a.test"}
- rule: *hostname
  at: .addresses[1]
  bad: {type: Hostname, value: ""}
  good: {type: Hostname}
- rule: &routability Routability must be empty, Cluster, or an implementation-specific prefixed path; k8s.io and its subdomains are reserved
  at: .addresses[0].routability
  bad: Private
  good: example.com/private
- rule: *routability
  at: .addresses[0].routability
  bad: k8s.io/private
  good: notk8s.io/private
- rule: *routability
  at: .addresses[0].routability
  bad: gateway.k8s.io/private
  good: ""
- rule: *routability
  at: .addresses[0].routability
  bad: Example.com/private
  good: example.com/private/and more
- rule: *routability
  at: .addresses[0].routability
  bad: example.com/
  good: Cluster
- rule: &annotation Annotation keys must be in the form of an optional DNS subdomain prefix followed by a required name segment of up to 63 characters.
  at: .infrastructure.annotations
  bad: {"-a": ""}
  good: {a: ""}
- rule: *annotation
  at: .infrastructure.annotations
  bad: {example.com/a123456789b123456789c123456789d123456789e123456789f123456789g123: ""}
  good: {example.com/a123456789b123456789c123456789d123456789e123456789f123456789g12: ""}
- rule: "If specified, the annotation key's prefix must be a DNS subdomain not longer than 253 characters in total."
  at: .infrastructure.annotations
  bad: {a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a12345678/a: ""}
  good: {a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a1234567/a: ""}
- rule: &label Label keys must be in the form of an optional DNS subdomain prefix followed by a required name segment of up to 63 characters.
  at: .infrastructure.labels
  bad: {a b: ""}
  good: {a.b_c-d: ""}
- rule: *label
  at: .infrastructure.labels
  bad: {example.com/: ""}
  good: {example.com/A: ""}
- rule: "If specified, the label key's prefix must be a DNS subdomain not longer than 253 characters in total."
  at: .infrastructure.labels
  bad: {a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a12345678/a: ""}
  good: {a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a123456789b123456789c123456789d123456789e123456789f123456789.a1234567/a: ""}
- rule: filters may only be set when protocol is HTTP or HTTPS
  at: .listeners[1]
  bad: {name: http, port: 80, protocol: TCP, filters: {}}
  good: {name: http, port: 80, protocol: HTTP, filters: {}}
- rule: ClusterTrustBundle references must not specify namespace
  at: .tls.frontend.default.validation.caCertificateRefs
  bad: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: ca, namespace: other}]
  good: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: ca}, {group: "", kind: ClusterTrustBundle, name: ca, namespace: other}]
- rule: ClusterTrustBundle references must not specify namespace
  at: .tls.frontend.perPort[0].tls.validation.caCertificateRefs
  bad: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: ca, namespace: other}]
  good: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: ca}]
- rule: Port for TLS configuration must be unique within the Gateway
  at: .tls.frontend.perPort
  # The list is a map by port, so its second entry is also rejected.
  besides: ["[1]"]
  bad: [{port: 1, tls: {}}, {port: 1, tls: {}}]
  good: [{port: 1, tls: {}}, {port: 2, tls: {}}]
