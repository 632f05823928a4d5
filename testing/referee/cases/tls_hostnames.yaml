sites:
  TLSRoute:
  - spec.hostnames
cases:
- rule: Hostnames cannot contain an IP
  bad: [www.example.com, 192.0.2.1]
  good: [www.example.com, 192.0.2.256, 192.0.2]
- rule: &form Hostnames must be valid based on RFC-1123
  # Each entry's pattern also rejects it, here and below.
  besides: ["[0]", "[1]"]
  bad: [www..example.com, www.example.com]
  good: [www.9.example.com]
- rule: *form
  besides: ["[1]"]
  bad: [www.example.com, www.example.com.]
  good: [a]
- rule: &wildcard Wildcards on hostnames must be the first label, and the rest of hostname must be valid based on RFC-1123
  besides: ["[0]"]
  bad: [www.*.example.com]
  good: ["*.example.com"]
- rule: *wildcard
  besides: ["[0]"]
  bad: ["*"]
  good: ["*.a"]
- limit: Pattern
  cause: "[0]"
  besides: [""]
  bad: [UPPER.example.com]
  good: [lower.example.com]
- limit: MinLength(1)
  cause: "[0]"
  besides: [""]
  bad: [""]
  good: [a]
