sites:
  EnvoyExtensionPolicy:
  - spec
cases:
- rule: mergeType can only be used with xRoute targets
  bad: {targetSelectors: [{kind: Gateway}], mergeType: JSONMerge}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: JSONMerge}
- rule: Replace is not a valid MergeType for EnvoyExtensionPolicy
  cause: .mergeType
  bad: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: Replace}
  good: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], mergeType: StrategicMerge}
- rule: If FullDuplexStreamed body processing mode is used, FailOpen must be false.
  at: ".extProc[0]"
  bad: {failOpen: true, processingMode: &duplex {response: {body: FullDuplexStreamed}}}
  good: {processingMode: *duplex}
- rule: If shadowMode is enabled, body processing mode must be Streamed or unset.
  at: ".extProc[0]"
  bad: {shadowMode: true, processingMode: {request: {body: Buffered}}}
  good: {shadowMode: true, processingMode: {request: {body: Streamed}, response: {}}}
- rule: writableNamespaces cannot contain well-known Envoy HTTP filter namespaces
  at: ".extProc[0].metadata.writableNamespaces"
  bad: [a, envoy.filters.http.rbac]
  good: [envoy.lb]
- rule: Exactly one of inline or valueRef must be set with correct type.
  at: ".lua[0]"
  bad: {type: ValueRef, inline: a}
  good: {inline: a}
- rule: Only a reference to an object of kind ConfigMap belonging to default v1 API group is supported.
  at: ".lua[1].valueRef"
  bad: {group: "", kind: Secret, name: a}
  good: {group: v1, kind: ConfigMap, name: a}
- limit: Pattern
  at: ".lua[1].valueRef"
  cause: .group
  besides: [""]
  bad: {group: "A!", kind: ConfigMap, name: a}
  good: {group: "", kind: ConfigMap, name: a}
- limit: Pattern
  at: ".lua[1].valueRef"
  cause: .kind
  besides: [""]
  bad: {group: "", kind: "A!", name: a}
  good: {group: "", kind: ConfigMap, name: a}
- limit: MinLength(1)
  at: ".lua[1].valueRef"
  cause: .kind
  besides: ["", ".kind"]
  bad: {group: "", kind: "", name: a}
  good: {group: "", kind: ConfigMap, name: a}
- rule: If type is HTTP, http field needs to be set.
  at: ".wasm[0].code"
  bad: {type: HTTP}
  good: {type: HTTP, http: {url: a}}
- rule: If type is Image, image field needs to be set.
  at: ".wasm[0].code"
  bad: {type: Image}
  good: {type: Image, image: {url: a}}
- rule: only support Secret kind.
  at: ".wasm[1].code.image.pullSecretRef"
  bad: {kind: ConfigMap, name: a}
  good: {name: a}
- limit: Pattern
  at: ".wasm[1].code.image.pullSecretRef"
  cause: .kind
  besides: [""]
  bad: {group: "", kind: "A!", name: a}
  good: {group: "", kind: Secret, name: a}
- limit: MinLength(1)
  at: ".wasm[1].code.image.pullSecretRef"
  cause: .kind
  besides: ["", ".kind"]
  bad: {group: "", kind: "", name: a}
  good: {group: "", kind: Secret, name: a}
- rule: either code must be set, or name must be set and match the wasmModules name pattern
  at: ".wasm[0]"
  bad: {name: A}
  good: {name: a.b}
- rule: Must have port for Service reference
  at: ".backends[0].backendRef"
  bad: {name: a}
  good: {name: a, port: 1}
- rule: requestTimeout and streamIdleTimeout are controlled by the extension
  at: ".backends[0].backendSettings"
  bad: {timeout: {http: {streamIdleTimeout: 1s}}}
  good: {timeout: {http: {connectionIdleTimeout: 1s}}}
- rule: DynamicModule load balancing is not supported for extension backends
  at: ".backends[0].backendSettings"
  bad: {loadBalancer: {type: DynamicModule, dynamicModule: {name: a, lbPolicyName: a}}}
  good: {loadBalancer: {type: Random}}
- rule: http3 is not supported for extension backends
  at: ".backends[0].backendSettings"
  bad: {http3: {}}
  good: {}
