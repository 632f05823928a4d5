# Exact and prefix paths must be normalised; regular expressions may contain anything.
sites:
  HTTPRoute:
  - spec.rules[0].matches[0].path
cases:
- rule: value must be an absolute path and start with '/' when type one of ['Exact', 'PathPrefix']
  bad: {type: Exact, value: a/b}
  good: {type: RegularExpression, value: a/b}
- rule: must not contain '//' when type one of ['Exact', 'PathPrefix']
  bad: {type: PathPrefix, value: //}
  good: {type: PathPrefix, value: /}
- rule: must not contain '/./' when type one of ['Exact', 'PathPrefix']
  bad: {type: Exact, value: /a/./b}
  good: {type: Exact, value: /a/.b/b}
- rule: must not contain '/../' when type one of ['Exact', 'PathPrefix']
  bad: {value: /a/../b}
  good: {value: /a/..b/b}
- rule: must not contain '%2f' when type one of ['Exact', 'PathPrefix']
  bad: {type: Exact, value: /a%2fb}
  good: {type: Exact, value: /a%2eb}
- rule: must not contain '%2F' when type one of ['Exact', 'PathPrefix']
  bad: {type: PathPrefix, value: /a%2Fb}
  good: {type: RegularExpression, value: /a%2Fb}
- rule: "must not contain '#' when type one of ['Exact', 'PathPrefix']"
  # It is not among the valid characters either.
  besides: [""]
  bad: {type: Exact, value: "/a#b"}
  good: {type: Exact, value: "/a%23b"}
- rule: must not end with '/..' when type one of ['Exact', 'PathPrefix']
  bad: {type: Exact, value: /a/..}
  good: {type: Exact, value: /a/...}
- rule: must not end with '/.' when type one of ['Exact', 'PathPrefix']
  bad: {type: Exact, value: /a/.}
  good: {type: Exact, value: /a/b.}
- rule: type must be one of ['Exact', 'PathPrefix', 'RegularExpression']
  shadowed: the enumeration refuses another type, and then no rule runs
  bad: {type: Suffix, value: /a}
  good: {type: RegularExpression, value: /a}
- rule: must only contain valid characters (matching ^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|[%][0-9a-fA-F]{2})+$) for types ['Exact', 'PathPrefix']
  bad: {type: Exact, value: /a%2x}
  good: {type: Exact, value: "/-A9._~!$&'()*+,;=:@%20"}
- rule: must only contain valid characters (matching ^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|[%][0-9a-fA-F]{2})+$) for types ['Exact', 'PathPrefix']
  bad: {type: PathPrefix, value: /é}
  good: {type: RegularExpression, value: /é}
