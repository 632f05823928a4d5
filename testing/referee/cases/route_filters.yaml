sites:
  BackendTrafficPolicy:
  - spec.responseOverride[0].response
  HTTPRouteFilter:
  - spec.directResponse
cases:
- rule: inline must be set for type Inline
  at: .body
  bad: {}
  good: {inline: ''}
- rule: valueRef must be set for type ValueRef
  at: .body
  bad: {type: ValueRef}
  good: {type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: a}}
- rule: only ConfigMap is supported for ValueRef
  at: .body
  bad: {type: ValueRef, valueRef: {group: '', kind: Secret, name: a}}
  good: {type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: a}}
- rule: Remove is not supported for header in CustomResponse
  at: .header
  bad: {remove: [a]}
  good: {remove: []}
- rule: header.remove is not supported for DirectResponse
  at: .header
  bad: {remove: [a]}
  good: {remove: []}
# A value beyond these limits violates a CEL rule too.
- limit: Pattern
  at: .body
  cause: .valueRef.kind
  besides: [""]
  bad: {type: ValueRef, valueRef: {group: "", kind: a_, name: a}}
  good: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: a}}
- limit: MinLength(1)
  at: .body
  cause: .valueRef.kind
  besides: ["", .valueRef.kind]
  bad: {type: ValueRef, valueRef: {group: "", kind: "", name: a}}
  good: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: a}}
---
sites:
  HTTPRouteFilter:
  - spec.urlRewrite
cases:
- rule: header must be nil if the type is not Header
  at: .hostname
  bad: {type: Backend, header: a}
  good: {type: Backend}
- rule: header must be specified for Header type
  at: .hostname
  bad: {type: Header}
  good: {type: Header, header: a}
- rule: pathRegex must be nil if the type is not PathRegex
  at: .hostname
  bad: {type: Backend, pathRegex: {pattern: a, substitution: a}}
  good: {type: Backend}
- rule: pathRegex must be specified for PathRegex type
  at: .hostname
  bad: {type: PathRegex}
  good: {type: PathRegex, pathRegex: {pattern: a, substitution: a}}
- rule: If HTTPPathModifier type is ReplaceRegexMatch, replaceRegexMatch field needs to be set.
  at: .path
  bad: {type: ReplaceRegexMatch}
  good: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: a, substitution: ''}}
---
sites:
  HTTPRouteFilter:
  - spec
cases:
- rule: "literal must be nil if the type is not Literal"
  at: .requestMirror
  cause: .hostname
  bad: {hostname: {type: Backend, literal: a.test}}
  good: {hostname: {type: Backend}}
- rule: "literal must be specified for Literal type"
  at: .requestMirror
  cause: .hostname
  bad: {hostname: {type: Literal}}
  good: {hostname: {type: Literal, literal: a.test}}
- rule: "valueRef must refer to a core ConfigMap"
  at: .grpcJSONTranscoder
  cause: .protoDescriptor
  bad: {protoDescriptor: {valueRef: {group: '', kind: Secret, name: a}}}
  good: {protoDescriptor: {valueRef: {group: '', kind: ConfigMap, name: a}}}
- rule: "valueRef must refer to a core ConfigMap"
  at: .grpcJSONTranscoder
  cause: .protoDescriptor
  bad: {protoDescriptor: {valueRef: {group: a, kind: ConfigMap, name: a}}}
  good: {protoDescriptor: {valueRef: {group: '', kind: ConfigMap, name: a}}}
# A value beyond these limits violates the CEL rule too.
- limit: Pattern
  at: .grpcJSONTranscoder.protoDescriptor
  cause: .valueRef.group
  besides: [""]
  bad: {valueRef: {group: A, kind: ConfigMap, name: a}}
  good: {valueRef: {group: '', kind: ConfigMap, name: a}}
- limit: Pattern
  at: .grpcJSONTranscoder.protoDescriptor
  cause: .valueRef.kind
  besides: [""]
  bad: {valueRef: {group: '', kind: a_, name: a}}
  good: {valueRef: {group: '', kind: ConfigMap, name: a}}
- limit: MinLength(1)
  at: .grpcJSONTranscoder.protoDescriptor
  cause: .valueRef.kind
  besides: ["", .valueRef.kind]
  bad: {valueRef: {group: '', kind: '', name: a}}
  good: {valueRef: {group: '', kind: ConfigMap, name: a}}
