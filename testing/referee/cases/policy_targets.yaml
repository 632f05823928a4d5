sites:
  BackendTrafficPolicy:
  - spec
  ClientTrafficPolicy:
  - spec
  SecurityPolicy:
  - spec
  EnvoyExtensionPolicy:
  - spec
cases:
- rule: either targetRef or targetRefs must be used
  bad: {}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
- rule: either targetRef or targetRefs must be used
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}], targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}], targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}, targetSelectors: [{kind: Gateway}]}
- rule: this policy can only have a targetRef.group of gateway.networking.k8s.io
  bad: {targetRef: {group: a, kind: Gateway, name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}}
- rule: this policy can only have a targetRefs[*].group of gateway.networking.k8s.io
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}, {group: a, kind: Gateway, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
- rule: this policy can only have a targetRef.kind of Gateway or ListenerSet
  bad: {targetRef: {group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: ListenerSet, name: a}}
- rule: this policy can only have a targetRefs[*].kind of Gateway or ListenerSet
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: a}]}
- rule: this policy can only have a targetRef.kind of Gateway/ListenerSet/HTTPRoute/GRPCRoute/TCPRoute/UDPRoute/TLSRoute
  bad: {targetRef: {group: gateway.networking.k8s.io, kind: Service, name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: UDPRoute, name: a}}
- rule: this policy can only have a targetRefs[*].kind of Gateway/ListenerSet/HTTPRoute/GRPCRoute/TCPRoute/UDPRoute/TLSRoute
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: Service, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: TLSRoute, name: a}]}
- rule: this policy can only have a targetRef.kind of Gateway/ListenerSet/HTTPRoute/GRPCRoute/TCPRoute/UDPRoute
  bad: {targetRef: {group: gateway.networking.k8s.io, kind: TLSRoute, name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: TCPRoute, name: a}}
- rule: this policy can only have a targetRefs[*].kind of Gateway/ListenerSet/HTTPRoute/GRPCRoute/TCPRoute/UDPRoute
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: TLSRoute, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: UDPRoute, name: a}]}
- rule: group must be gateway.networking.k8s.io
  at: .targetSelectors
  cause: '[0]'
  bad: [{kind: Gateway, group: a}]
  good: [{kind: Gateway}]
- rule: selector must be specified when from is Selector
  at: .targetSelectors
  cause: '[0].namespaces'
  bad: [{kind: Gateway, namespaces: {from: Selector}}]
  good: [{kind: Gateway, namespaces: {from: Selector, selector: {}}}]
# A value beyond these limits violates a CEL rule too.
- limit: Pattern
  cause: .targetRef.group
  besides: [""]
  bad: {targetRef: {group: A, kind: Gateway, name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}}
- limit: Pattern
  cause: .targetRef.kind
  besides: [""]
  bad: {targetRef: {group: gateway.networking.k8s.io, kind: a_, name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}}
- limit: MinLength(1)
  cause: .targetRef.kind
  besides: ["", ".targetRef.kind"]
  bad: {targetRef: {group: gateway.networking.k8s.io, kind: "", name: a}}
  good: {targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: a}}
- limit: Pattern
  cause: .targetRefs[0].group
  besides: [""]
  bad: {targetRefs: [{group: A, kind: Gateway, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
- limit: Pattern
  cause: .targetRefs[0].kind
  besides: [""]
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: a_, name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
- limit: MinLength(1)
  cause: .targetRefs[0].kind
  besides: ["", ".targetRefs[0].kind"]
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: "", name: a}]}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]}
- limit: Pattern
  at: .targetSelectors
  cause: "[0].group"
  besides: ["[0]"]
  bad: [{group: A, kind: Gateway}]
  good: [{kind: Gateway}]
