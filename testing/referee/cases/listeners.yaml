sites:
  Gateway:
  - spec.listeners
  ListenerSet:
  - spec.listeners
cases:
- rule: &no-tls tls must not be specified for protocols ['HTTP', 'TCP', 'UDP']
  bad: [{name: a, port: 80, protocol: HTTP, tls: &tls {certificateRefs: [{name: cert}]}}]
  good: [{name: a, port: 80, protocol: HTTPS, tls: *tls}]
- rule: *no-tls
  bad: [{name: a, port: 80, protocol: UDP, tls: {mode: Passthrough}}]
  good: [{name: a, port: 80, protocol: example.com/UDP, tls: {mode: Passthrough}}]
- rule: tls mode must be Terminate for protocol HTTPS
  bad: [{name: a, port: 80, protocol: HTTPS, tls: {mode: Passthrough}}]
  good: [{name: a, port: 80, protocol: HTTPS}]
- rule: tls mode must be set for protocol TLS
  bad: [{name: a, port: 80, protocol: TLS}]
  good: [{name: a, port: 80, protocol: TLS, tls: {options: {a: b}}}]
- rule: &no-hostname hostname must not be specified for protocols ['TCP', 'UDP']
  bad: [{name: a, port: 80, protocol: TCP, hostname: example.com}]
  good: [{name: a, port: 80, protocol: HTTP, hostname: example.com}]
- rule: *no-hostname
  bad: [{name: a, port: 80, protocol: TCP}, {name: b, port: 80, protocol: UDP, hostname: example.com}]
  good: [{name: a, port: 80, protocol: TCP}, {name: b, port: 80, protocol: UDP}]
- rule: Listener name must be unique within the Gateway
  # The list is a map by name, so its second entry is also rejected.
  besides: ["[1]"]
  bad: [{name: a, port: 80, protocol: HTTP}, {name: a, port: 81, protocol: HTTP}]
  good: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]
- rule: &unique Combination of port, protocol and hostname must be unique for each listener
  bad: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 80, protocol: HTTP}]
  good: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 80, protocol: HTTPS}]
- rule: *unique
  bad: [{name: a, port: 80, protocol: HTTP, hostname: a.test}, {name: b, port: 80, protocol: HTTP, hostname: a.test}]
  good: [{name: a, port: 80, protocol: HTTP, hostname: a.test}, {name: b, port: 80, protocol: HTTP}]
- rule: certificateRefs or options must be specified when mode is Terminate
  cause: "[0].tls"
  bad: [{name: a, port: 80, protocol: HTTPS, tls: {certificateRefs: []}}]
  good: [{name: a, port: 80, protocol: HTTPS, tls: {options: {a: b}}}]
- rule: &certificates certificateRefs or options must be specified when mode is Terminate
  cause: "[0].tls"
  # Without either, the expression meets absent fields: an error, which also rejects the object.
  bad: [{name: a, port: 80, protocol: HTTPS, tls: {}}]
  good: [{name: a, port: 80, protocol: TLS, tls: {mode: Passthrough}}]
- rule: *certificates
  cause: "[0].tls"
  bad: [{name: a, port: 80, protocol: HTTPS, tls: {certificateRefs: [], options: {}}}]
  # An error beside `|| true` is true.
  good: [{name: a, port: 80, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]
