# A wildcard must be the only entry.
sites:
  HTTPRoute:
  - spec.rules[0].filters[5].cors
  - spec.rules[0].backendRefs[0].filters[5].cors
cases:
- rule: AllowHeaders cannot contain '*' alongside other methods
  at: .allowHeaders
  bad: [x-a, "*"]
  good: ["*"]
- rule: AllowMethods cannot contain '*' alongside other methods
  at: .allowMethods
  bad: ["*", GET]
  good: ["*"]
- rule: AllowOrigins cannot contain '*' alongside other origins
  at: .allowOrigins
  bad: ["https://example.com", "*"]
  good: ["*"]
