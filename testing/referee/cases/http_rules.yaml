# Constraints across an HTTPRoute's rules, and across its filters and matches.
sites:
  HTTPRoute:
  - spec.rules
cases:
- rule: Rule name must be unique within the route
  bad: [{name: a}, {}, {name: a}]
  good: [{name: a}, {}, {name: b}, {}]
- rule: While 16 rules and 64 matches per rule are allowed, the total number of matches across all rules in a route must be less than 128
  bad:
  - matches: &many
      [&m {method: GET}, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m,
       *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m,
       *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m,
       *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m, *m]
  - matches: *many
  - {name: the-default-is-a-match}
  good: [{matches: *many}, {matches: *many}]
- rule: &redirect-or-forward RequestRedirect filter must not be used together with backendRefs
  cause: "[0]"
  bad: [{backendRefs: [{name: svc, port: 80}], filters: [&redirect {type: RequestRedirect, requestRedirect: {}}]}]
  good: [{backendRefs: [], filters: [*redirect]}]
- rule: *redirect-or-forward
  cause: "[1]"
  bad: [{}, {backendRefs: [{name: svc, port: 80}], filters: [{type: CORS, cors: {}}, *redirect]}]
  good: [{backendRefs: [{name: svc, port: 80, filters: [*redirect]}]}]
- rule: &redirect-prefix When using RequestRedirect filter with path.replacePrefixMatch, exactly one PathPrefix match must be specified
  cause: "[0]"
  bad:
  - matches: [{path: {type: Exact, value: /a}}]
    filters: [&redirect-path {type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
  good:
  - matches: [{path: {type: PathPrefix, value: /a}}]
    filters: [*redirect-path]
- rule: *redirect-prefix
  cause: "[0]"
  bad: [{matches: [{path: {value: /a}}, {path: {value: /b}}], filters: [*redirect-path]}]
  good: [{filters: [*redirect-path]}]
- rule: *redirect-prefix
  cause: "[0]"
  bad: [{matches: [], filters: [*redirect-path]}]
  good: [{matches: [{}], filters: [*redirect-path]}]
- rule: &rewrite-prefix When using URLRewrite filter with path.replacePrefixMatch, exactly one PathPrefix match must be specified
  cause: "[0]"
  bad:
  - matches: [{path: {type: Exact, value: /a}}]
    filters: [&rewrite-path {type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
  good:
  - matches: [{path: {type: PathPrefix, value: /a}}]
    filters: [*rewrite-path]
- rule: *rewrite-prefix
  cause: "[0]"
  bad: [{matches: [{path: {value: /a}}, {path: {value: /b}}], filters: [*rewrite-path]}]
  good: [{filters: [*rewrite-path]}]
- rule: Within backendRefs, when using RequestRedirect filter with path.replacePrefixMatch, exactly one PathPrefix match must be specified
  cause: "[0]"
  bad:
  - matches: [{path: {type: Exact, value: /a}}]
    backendRefs: [&redirect-backend {name: svc, port: 80, filters: [*redirect-path]}]
  good:
  - matches: [{path: {type: PathPrefix, value: /a}}]
    backendRefs: [*redirect-backend]
- rule: &rewrite-backend-prefix Within backendRefs, When using URLRewrite filter with path.replacePrefixMatch, exactly one PathPrefix match must be specified
  cause: "[0]"
  bad:
  - matches: [{path: {type: Exact, value: /a}}]
    backendRefs: [&rewrite-backend {name: svc, port: 80, filters: [*rewrite-path]}]
  good:
  - matches: [{path: {type: PathPrefix, value: /a}}]
    backendRefs: [*rewrite-backend]
- rule: *rewrite-backend-prefix
  cause: "[0]"
  bad:
  - matches: [{path: {value: /a}}, {path: {value: /b}}]
    backendRefs: [{name: svc, port: 80}, *rewrite-backend]
  # The rule looks for exactly one such backend: two escape it.
  good:
  - matches: [{path: {value: /a}}, {path: {value: /b}}]
    backendRefs: [*rewrite-backend, *rewrite-backend]
