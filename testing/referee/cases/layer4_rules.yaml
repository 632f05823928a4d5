# The older versions allow several rules, so they require unique names.
sites:
  TLSRoute:
  - spec.rules
  TCPRoute:
  - spec.rules
  UDPRoute:
  - spec.rules
cases:
- rule: Rule name must be unique within the route
  bad: [{name: a, backendRefs: &refs [{name: svc, port: 80}]}, {name: a, backendRefs: *refs}]
  good: [{name: a, backendRefs: *refs}, {name: b, backendRefs: *refs}, {backendRefs: *refs}, {backendRefs: *refs}]
