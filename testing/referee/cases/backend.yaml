sites:
  Backend:
  - spec
cases:
- rule: DynamicResolver type cannot have endpoints specified
  bad: {type: DynamicResolver, endpoints: [&ip {ip: {address: 192.0.2.1, port: 80}}]}
  good: {type: DynamicResolver}
- rule: DynamicResolver type cannot use autoSNIFromEndpointHostname
  # The endpoints that the other rule requires must be absent.
  besides: [""]
  bad: {type: DynamicResolver, tls: {autoSNIFromEndpointHostname: true}}
  good: {type: DynamicResolver, tls: {autoSNIFromEndpointHostname: false}}
- rule: &endpoint-hostname when autoSNIFromEndpointHostname is enabled, IP and Unix endpoints must define a hostname
  bad: {endpoints: [*ip], tls: &auto-sni {autoSNIFromEndpointHostname: true}}
  good: {endpoints: [{hostname: a.test, ip: {address: 192.0.2.1, port: 80}}], tls: *auto-sni}
- rule: *endpoint-hostname
  bad: {endpoints: [{hostname: a.test, ip: {address: 192.0.2.1, port: 80}}, {unix: {path: /a}}], tls: *auto-sni}
  good: {endpoints: [{fqdn: {hostname: a.test, port: 80}}], tls: *auto-sni}
- rule: fqdn addresses cannot be mixed with other address types
  at: .endpoints
  bad: [*ip, &fqdn {fqdn: {hostname: a.test, port: 80}}]
  good: [*fqdn, *fqdn]
- rule: one of fqdn, ip or unix must be specified
  at: .endpoints
  cause: "[0]"
  # The sibling rule requires exactly one, so it also rejects none.
  besides: ["[0]"]
  bad: [{hostname: a.test}]
  good: [{hostname: a.test, unix: {path: /a}}]
- rule: only one of fqdn, ip or unix can be specified
  at: .endpoints
  cause: "[0]"
  bad: [{ip: {address: 192.0.2.1, port: 80}, unix: {path: /a}}]
  good: [{ip: {address: 192.0.2.1, port: 80}}, {unix: {path: /a}}]
- rule: unix domain socket path must not exceed 108 characters
  at: .endpoints[1].unix.path
  bad: /a23456789b123456789c123456789d123456789e123456789f123456789g123456789h123456789i123456789j123456789k12345678
  good: /a23456789b123456789c123456789d123456789e123456789f123456789g123456789h123456789i123456789j123456789k1234567
- rule: must not contain both CACertificateRefs and WellKnownCACertificates
  at: .tls
  bad: {caCertificateRefs: [&ca {group: "", kind: ConfigMap, name: ca}], wellKnownCACertificates: System}
  good: {caCertificateRefs: [], wellKnownCACertificates: System}
- rule: must not contain either CACertificateRefs or WellKnownCACertificates when InsecureSkipVerify is enabled
  at: .tls
  bad: {insecureSkipVerify: true, caCertificateRefs: [*ca]}
  good: {insecureSkipVerify: false, caCertificateRefs: [*ca]}
- rule: must not contain either CACertificateRefs or WellKnownCACertificates when InsecureSkipVerify is enabled
  at: .tls
  bad: {insecureSkipVerify: true, wellKnownCACertificates: System}
  good: {insecureSkipVerify: true, caCertificateRefs: []}
- rule: sni and autoSNIFromEndpointHostname are mutually exclusive
  at: ""
  cause: .tls
  bad: {endpoints: [*fqdn], tls: {sni: a.test, autoSNIFromEndpointHostname: true}}
  good: {endpoints: [*fqdn], tls: {sni: a.test, autoSNIFromEndpointHostname: false}}
- rule: setting ciphers has no effect if the minimum possible TLS version is 1.3
  at: .tls
  bad: {minVersion: "1.3", ciphers: []}
  good: {minVersion: "1.2", ciphers: []}
- rule: &versions minVersion must be smaller or equal to maxVersion
  at: .tls
  bad: {minVersion: "1.3", maxVersion: "1.2"}
  good: {minVersion: "1.3", maxVersion: "1.3"}
- rule: *versions
  at: .tls
  bad: {maxVersion: "1.1"}
  good: {maxVersion: "1.2"}
- rule: *versions
  at: .tls
  bad: {minVersion: "1.1", maxVersion: "1.0"}
  good: {minVersion: Auto, maxVersion: "1.0"}
- rule: *versions
  at: .tls
  bad: {maxVersion: "1.0"}
  good: {minVersion: "1.3", maxVersion: Auto}
- rule: "endpoints must be specified when type is Endpoints"
  bad: {}
  good: {endpoints: [*ip]}
- rule: "kubernetesService must be specified if and only if type is KubernetesService"
  bad: {type: KubernetesService}
  good: {type: KubernetesService, kubernetesService: &service {name: a, port: 80}}
- rule: "kubernetesService must be specified if and only if type is KubernetesService"
  bad: {endpoints: [*ip], kubernetesService: *service}
  good: {endpoints: [*ip]}
- rule: "KubernetesService type cannot have endpoints specified"
  bad: {kubernetesService: *service, type: KubernetesService, endpoints: [*ip]}
  good: {kubernetesService: *service, type: KubernetesService}
- rule: "KubernetesService type cannot use autoSNIFromEndpointHostname"
  besides: [""]
  bad: {kubernetesService: *service, type: KubernetesService, tls: *auto-sni}
  good: {kubernetesService: *service, type: KubernetesService, tls: {autoSNIFromEndpointHostname: false}}
