sites:
  HTTPRoute:
  - spec.rules[0].sessionPersistence
  GRPCRoute:
  - spec.rules[0].sessionPersistence
  XBackend:
  - spec.sessionPersistence
  XBackendTrafficPolicy:
  - spec.sessionPersistence
cases:
- rule: AbsoluteTimeout must be specified when cookie lifetimeType is Permanent
  bad: {cookie: {lifetimeType: Permanent}}
  good: {cookie: {lifetimeType: Permanent}, absoluteTimeout: 0s}
- rule: cookie must be nil if type is not Cookie
  bad: {type: Header, header: {name: x}, cookie: {}}
  good: {type: Header, header: {name: x}}
- rule: cookie must be specified for Cookie type
  bad: {}
  good: {cookie: {}}
- rule: header must be nil if type is not Header
  bad: {cookie: {}, header: {name: x}}
  good: {cookie: {lifetimeType: Session}}
- rule: header must be specified for Header type
  bad: {type: Header}
  good: {type: Header, header: {name: x}}
