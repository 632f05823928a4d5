# Single mutations that change the model, but nothing that a request can notice, and that no exemption in `oracle.rs` explains. `*`
# stands for any text. The test fails for a pattern that is not needed.
- reason: The name only labels the rule or the module, in logs and statistics.
  mutations: ["SecurityPolicy spec.authorization.rules[].name *", "EnvoyExtensionPolicy spec.wasm[].name *"]
- reason: With configured endpoints, the issuer is only a part of the key of the cookies, which is state of an installation.
  mutations:
  - "SecurityPolicy spec.oidc.provider.issuer becomes * in samples.yaml: the services of filters *"
  - "SecurityPolicy spec.oidc.provider.issuer becomes * in security_policies.yaml: the redirect after a logout *"
- reason: The Service has no cluster IP, so requests go to the same endpoints.
  mutations: ["BackendTrafficPolicy spec.routingType * in BackendTrafficPolicy.yaml: *"]
- reason: The policy is already the first.
  mutations: ["EnvoyPatchPolicy spec.priority is removed, at EnvoyPatchPolicy/default/p/*"]
- reason: The same conditions are in another order.
  mutations: ["HTTPRouteFilter spec.matches[].cookies becomes [*"]
- reason: The requests move to a rule that treats them in the same way.
  mutations:
  - "HTTPRoute spec.hostnames* in backend_traffic_settings.yaml: rules share a cluster variant*"
  - "GRPCRoute spec.rules[].matches* in grpc_routes.yaml: a rule without matches takes every call*"
  - "Ingress metadata.annotations{nginx.ingress.kubernetes.io/use-regex} * in samples.yaml: an Ingress with rewrites *"
- reason: The rule denies, and so does the default action.
  mutations: ["SecurityPolicy spec.authorization.rules[].operation* in ineffective_protections.yaml: a * in a path *"]
