# A case sets one value in the fully populated object of a kind. `bad` breaks the rule and nothing else,
# `good` is as near to it as an allowed value can be. `site` + `at` say where the value goes,
# `cause` the path that the error names, if it is another.
sites:
  HTTPRoute:
  - spec.rules[0].backendRefs[0]
  - spec.rules[0].filters[2].requestMirror.backendRef
  - spec.rules[0].filters[6].externalAuth.backendRef
  - spec.rules[0].backendRefs[0].filters[2].requestMirror.backendRef
  - spec.rules[0].backendRefs[0].filters[6].externalAuth.backendRef
  GRPCRoute:
  - spec.rules[0].backendRefs[0]
  - spec.rules[0].filters[2].requestMirror.backendRef
  - spec.rules[0].backendRefs[0].filters[2].requestMirror.backendRef
  TLSRoute:
  - spec.rules[0].backendRefs[0]
  TCPRoute:
  - spec.rules[0].backendRefs[0]
  UDPRoute:
  - spec.rules[0].backendRefs[0]
  Gateway:
  - spec.listeners[0].filters.requests[0].externalAuth.backendRef
  ListenerSet:
  - spec.listeners[0].filters.requests[0].externalAuth.backendRef
  XTelemetryPolicy:
  - spec.tracing.provider.backendRef
cases:
- rule: Must have port for Service reference
  bad: {name: svc}
  good: {name: svc, port: 1}
- rule: Must have port for Service reference
  bad: {group: "", kind: Service, name: svc, namespace: other}
  good: {group: example.com, kind: Service, name: svc}
- rule: Must not have port for Backend reference
  bad: {group: gateway.networking.x-k8s.io, kind: XBackend, name: svc, port: 1}
  good: {group: gateway.networking.x-k8s.io, kind: XBackend, name: svc}
- rule: Must not have port for Backend reference
  bad: {group: gateway.networking.x-k8s.io, kind: XBackend, name: svc, namespace: other, port: 1}
  good: {group: gateway.envoyproxy.io, kind: XBackend, name: svc, port: 1}
