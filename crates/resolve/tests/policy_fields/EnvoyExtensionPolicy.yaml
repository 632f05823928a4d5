# Valid EnvoyExtensionPolicies that together set every field of the CRD. See `resolution/policy_fields.rs`.
given:
- {Gateway: gw, listeners: &listeners [{name: web, port: 80, protocol: HTTP}]}
- {HTTPRoute: r, parentRefs: [{name: gw}], rules: [{backendRefs: [{name: app, port: 80}]}]}
- {Service: app, ports: [80], endpoints: ["10.1.0.1:80"]}
- {ConfigMap: script, data: {lua: &script "function envoy_on_request(request) end --"}}
- {ConfigMap: scriptx, data: {lua: "function envoy_on_response(response) end"}}
- {ConfigMap: ca, authority: [ca.test]}
- {Secret: login, type: kubernetes.io/dockerconfigjson, stringData: {.dockerconfigjson: '{"auths": {"a.test": {"auth": "YTpi"}}}'}}
- {ConfigMap: cax, authority: [other.test]}
- {ConfigMap: defaultx/ca, authority: [other.test]}
- {Secret: loginx, type: kubernetes.io/dockerconfigjson, stringData: &none {.dockerconfigjson: "{}"}}
- {Secret: defaultx/login, type: kubernetes.io/dockerconfigjson, stringData: *none}
- ReferenceGrant: defaultx/all
  from: [{group: gateway.envoyproxy.io, kind: EnvoyExtensionPolicy, namespace: default}]
  to: [{group: "", kind: Secret}, {group: "", kind: ConfigMap}]
given_on_envoy:
- {Gateway: gw, listeners: *listeners, infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: modules}}}
- EnvoyProxy: modules
  dynamicModules: [{name: a, source: {local: {path: /a.so}}}, {name: ax, source: {local: {path: /ax.so}}}]
exceptions:
  backends[].name: Any backend makes the policy invalid.
  lua[].type: Another value makes the policy invalid.
  wasm[].code.type: The same.
  lua[].valueRef.group: The same.
  lua[].valueRef.kind: The same.
  wasm[].code.image.pullSecretRef.group: The same.
  wasm[].code.image.pullSecretRef.kind: The same.
  wasm[].code.http.tls.caCertificateRef.group: The same.
  wasm[].code.http.tls.caCertificateRef.kind: The same.
  wasm[].code.image.tls.caCertificateRef.group: The same.
  wasm[].code.image.tls.caCertificateRef.kind: The same.
samples:
- lua:
  - {type: Inline, inline: *script, filterContext: {a: b}}
  - {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: script}}
- extProc:
  - backendRefs: &app [{name: app, port: 80}]
    messageTimeout: 1s
    statusOnError: 503
    metadata: {accessibleNamespaces: [a], writableNamespaces: [a]}
    processingMode:
      allowModeOverride: true
      request: {body: Streamed, attributes: [request.path]}
      response: {body: Buffered, attributes: [response.code]}
  - {backendRefs: *app, failOpen: true, shadowMode: true, processingMode: {request: {}}}
samples_on_envoy:
- dynamicModule: [{name: a, filterName: a, config: {a: b}, terminalFilter: true}]
- wasm:
  - name: a
    rootID: a
    vmSharingScope: Namespace
    config: {a: b}
    env: {hostKeys: [A]}
    code:
      type: HTTP
      http:
        url: https://a.test/a.wasm
        sha256: &digest "0000000000000000000000000000000000000000000000000000000000000000"
        tls: &tls {caCertificateRef: {group: "", kind: ConfigMap, name: ca, namespace: default}}
  - failOpen: true
    code:
      type: Image
      image: {url: a.test/a, sha256: *digest, pullSecretRef: {group: "", kind: Secret, name: login, namespace: default}, tls: *tls}
  # Code with a checksum is never pulled again.
  - code: {type: HTTP, pullPolicy: Always, http: {url: https://a.test/b.wasm}}
