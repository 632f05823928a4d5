# Where our statuses differ from those in Envoy Gateway's golden files, and why. See `resolution/golden_files.rs`.
- kind: BackendTrafficPolicy
  reason: >-
    We also warn of fields without effect (maxParallelRetries beside retryBudget, HTTP settings on TCP and UDP routes and
    listeners, a compressor that is off), and several warnings have the reason Warnings.
  files:
  - backendtrafficpolicy-compressor-basic.disable
  - backendtrafficpolicy-with-circuitbreakers
  - backendtrafficpolicy-with-tcp-udp-listeners-apply-on-gateway
  - backendtrafficpolicy-with-tcp-udp-listeners-apply-on-route
- kind: BackendTrafficPolicy
  reason: We also warn that an interval below 100 ms is raised, and several warnings have the reason Warnings.
  files: [backendtrafficpolicy-with-healthcheck]
- kind: BackendTrafficPolicy
  reason: When it truncates the ancestors, Envoy Gateway's output has no Accepted condition in the overridden entry.
  files: [backendtrafficpolicy-status-conditions-truncated]
- kind: BackendTrafficPolicy
  reason: >-
    A merge whose result is invalid fails the route. Envoy Gateway says so in the listener's entry only, and counts the
    route as overriding. We say it in the Gateway's entry too, and count the route as merging.
  files: [backendtrafficpolicy-with-response-override-merged-invalid-valueref]
- kind: BackendTrafficPolicy
  reason: The input misspells backOff as backoff. Go's parser ignores case, but an API server prunes the field.
  files: [backendtrafficpolicy-with-retries]
- kind: BackendTrafficPolicy
  reason: We also warn that compressor settings are lowered, and several warnings have the reason Warnings.
  files:
  - backendtrafficpolicy-compressor-custom-settings
- kind: BackendTrafficPolicy
  reason: A policy that is conflicted, or whose section does not exist, gets no warning about a deprecated field here.
  files:
  - backendtrafficpolicy-invalid-no-section
  - backendtrafficpolicy-status-conditions
- kind: BackendTrafficPolicy
  reason: As in Envoy Gateway v1.9, a merged policy has an ancestor for each listener.
  files:
  - backendtrafficpolicy-listenerset-merge
  - backendtrafficpolicy-strategic-merge-section
  - backendtrafficpolicy-with-response-override-merged-diff-namespace
  - backendtrafficpolicy-with-routing-type-mergetype-unset
  - mergebackends-http-routingtype-mergetype-unset
- kind: BackendTrafficPolicy
  reason: HTTP/3 to backends is ignored for every backend, with the reason IgnoredField.
  files:
  - backendtrafficpolicy-with-http3-alpn
  - backendtrafficpolicy-with-http3-gateway
  - backendtrafficpolicy-with-http3-gateway-mergebackends
  - backendtrafficpolicy-with-http3-service-mergebackends
  - backendtrafficpolicy-with-http3-unresolved-backend
- kind: BackendTrafficPolicy
  reason: A policy on a backend needs no mergeBackends here, and applies to fallbacks and dynamic resolvers too.
  files:
  - mergebackends-btp-backend-target-disabled-scoping
  - mergebackends-btp-backend-target-mergebackends-disabled
  - mergebackends-btp-backend-target-not-merged-dynamic-resolver
  - mergebackends-btp-backend-target-not-merged-fallback
  - mergebackends-btp-backend-target-not-merged-multi-target-merged-first
  - mergebackends-btp-backend-target-not-merged-multi-target-unmerged-first
- kind: BackendTrafficPolicy
  reason: A policy on a backend that no rule uses is accepted here, with the warning NotMerged.
  files:
  - mergebackends-btp-backend-target-not-merged-mirror-only-no-status
  - mergebackends-btp-backend-target-not-merged-route-btp
  - mergebackends-btp-backend-target-not-merged-scoped-ancestors
- kind: BackendTrafficPolicy
  reason: A policy may target backends beside other objects here. A selector of backends selects nothing, with a warning.
  files:
  - mergebackends-btp-backend-target-backend-ref-and-selector-rejected
  - mergebackends-btp-backend-target-mixed-backend-selector
  - mergebackends-btp-backend-target-mixed-route
  - mergebackends-btp-backend-target-mixed-selector
  - mergebackends-btp-backend-target-per-gateway-statuses
  - mergebackends-btp-backend-target-selectors-rejected
  - mergebackends-btp-backend-target-targetref-and-targetrefs-rejected
- kind: Backend
  reason: An unusable Backend is Accepted=False/Invalid here. Envoy Gateway swaps the type and the reason.
  files:
  - httproute-with-kubernetes-service-backend-missing-service
- kind: Backend
  reason: The client certificate is no certificate. Envoy Gateway leaves it to Envoy to reject it.
  files: [httproute-with-kubernetes-service-backend-settings]
- kind: ClientTrafficPolicy
  reason: Envoy Gateway warns (BehaviorChange) that http1 will cease to apply to backends. It keeps applying here.
  files:
  - clienttrafficpolicy-preserve-case
  - clienttrafficpolicy-preserve-case-multiple-targets
  - clienttrafficpolicy-resolve-http1
  - clienttrafficpolicy-trailers
  - ctp-flat-http1-and-btp-http1-ir-propagation
  - ctp-gateway-http1-btp-route-override
  - mergebackends-btp-backend-target-http1-ctp-client-scope
  - mergebackends-grpc-demerge-listener-ctp-divergence-no-sectionname
  - mergebackends-http-demerge-ctp-flat-http1-btp-override
  - mergebackends-http-demerge-listener-ctp-divergence-no-sectionname
  - mergebackends-http-demerge-listener-http1-divergence
  - mergebackends-http-demerge-listenerset-http1
  - mergebackends-http-merge-ctp-both-http1-fields
  - mergebackends-http-merge-ctp-flat-http1-btp-override-ctp-client-scope
  - mergebackends-http-merge-gateway-wide-ctp-http1
  - mergebackends-http-merge-listener-ctp-divergence-no-sectionname-ctp-client-scope
  - mergebackends-http-merge-listener-http1-divergence-ctp-client-scope
  - mergebackends-http-merge-listenerset-http1-ctp-client-scope
- kind: ClientTrafficPolicy
  reason: We also warn of fields without effect (a keepalive's idleInterval, a TLS timeout without TLS), and several warnings have the reason Warnings.
  files: [clienttrafficpolicy-http2-keepalive, clienttrafficpolicy-timeout]
- kind: ClientTrafficPolicy
  reason: The inputs name curves and signature algorithms that do not exist. Envoy Gateway leaves it to Envoy to reject them.
  files: [clienttrafficpolicy-for-tcp-listeners, clienttrafficpolicy-tls-settings]
- kind: ClientTrafficPolicy
  reason: If no default host can be chosen for HTTP/1.0, we warn. Otherwise adding a route could close the listener.
  files: [clienttrafficpolicy-http10]
- kind: ClientTrafficPolicy
  reason: Envoy Gateway turns HTTP/3 off beside client validation, and warns. We keep it, with the same validation.
  files: [clienttrafficpolicy-http3-client-validation, clienttrafficpolicy-http3-client-validation-multiple-warnings]
- kind: ClientTrafficPolicy
  reason: A policy that targets both a Gateway and its ListenerSet does not override itself here.
  files: [clienttrafficpolicy-listenerset-mixed-targetrefs, clienttrafficpolicy-listenerset-selector-and-gateway-selector]
- kind: ClientTrafficPolicy
  reason: Resolution reads no clock, so it does not know that a CRL has expired.
  files: [clienttrafficpolicy-mtls-client-verification-expired-crl]
- kind: ClientTrafficPolicy
  reason: Where only ListenerSets share a port, the oldest keeps its policy. Otherwise a newer set could close its traffic.
  files: [clienttrafficpolicy-listenerset-wide-same-port-prefix-name-conflict]
- kind: Backend
  reason: A Backend has a status only while a route, listener or policy of a managed Gateway uses it, since the status names no controller.
  files:
  - backend-with-localhost-host-infra
  - envoyproxy-otel-backend-custom-ca
  - envoyproxy-otel-backend-tls
  - envoyproxy-otel-backend-tls-per-resource-secret
  - envoyproxy-otel-backendtlspolicy
  - envoyproxy-tracing-backend-uds
- kind: Backend
  reason: Backends need no switch here.
  files: [backend-invalid-feature-disabled]
- kind: Backend
  reason: Whether a backend may be on loopback depends on --allow-backend, and this test allows every address.
  files: [httproute-attaching-to-listener-with-backend-backendref]
- kind: SecurityPolicy
  reason: When it truncates the ancestors, Envoy Gateway's output has no Accepted condition in the overridden entry.
  files: [securitypolicy-status-conditions-truncated]
- kind: SecurityPolicy
  reason: We also warn that weights have no effect, and several warnings have the reason Warnings.
  files: [securitypolicy-with-extauth-weighted-backendrefs]
- kind: SecurityPolicy
  reason: The key set has no usable key. Envoy Gateway leaves it to Envoy to reject it.
  files: [securitypolicy-with-jwt-local-jwks]
- kind: SecurityPolicy
  reason: ServiceImport is not supported.
  files: [securitypolicy-with-jwt-serviceimport, securitypolicy-with-oidc-serviceimport]
- kind: SecurityPolicy
  reason: A policy with only HTTP settings on a TCP listener is invalid here. Envoy Gateway accepts it, and serves the listener without it.
  files: [securitypolicy-with-merge-tcp-invalid]
- kind: SecurityPolicy
  reason: Pseudo-headers in denyRedirect are not supported.
  files: [securitypolicy-with-oidc-deny-redirect]
- kind: SecurityPolicy
  reason: &unapplied A policy that is conflicted, or whose section does not exist, gets no warning about a deprecated field here.
  files:
  - securitypolicy-invalid-no-section-name-listener
  - securitypolicy-invalid-no-section-name-route-rule
  - securitypolicy-status-conditions
  - securitypolicy-status-conditions-route-rule
  - tcproute-securitypolicy-with-authorization-client-cidr
  - udproute-securitypolicy-with-authorization-client-cidr
- kind: SecurityPolicy
  reason: >-
    As in Envoy Gateway v1.9, a merged policy has an ancestor for each listener. Its parent is Merged, and not Overridden, also
    if the result is invalid.
  files: [securitypolicy-listenerset-merge, securitypolicy-with-merge-invalid, securitypolicy-with-merge-jwt-provider]
- kind: EnvoyExtensionPolicy
  reason: *unapplied
  files: [envoyextensionpolicy-invalid-no-section, envoyextensionpolicy-status-conditions]
- kind: EnvoyExtensionPolicy
  reason: The backends of extensions are not supported.
  files: [envoyextensionpolicy-with-dynamicmodule, envoyextensionpolicy-with-lua]
- kind: EnvoyExtensionPolicy
  reason: When it truncates the ancestors, Envoy Gateway's output has no Accepted condition in the overridden entry.
  files: [envoyextensionpolicy-status-conditions-truncated]
- kind: EnvoyExtensionPolicy
  reason: Backends and Lua need no switch here.
  files: [backend-invalid-feature-disabled, envoyextensionpolicy-lua-feature-disabled]
- kind: EnvoyExtensionPolicy
  reason: The script fails only when its response handler runs, on an undefined global. Envoy Gateway's validation finds that, and ours does not.
  files: [envoyextensionpolicy-with-invalid-lua]
- kind: EnvoyExtensionPolicy
  reason: Two policies of the input have the same name, so the second replaces the first.
  files: [envoyextensionpolicy-with-lua-configmap]
- kind: EnvoyExtensionPolicy
  reason: The pull secret is not JSON, which Envoy Gateway's mocked download does not notice.
  files: [envoyextensionpolicy-with-wasm]
- kind: EnvoyExtensionPolicy
  reason: The same pull secret, and in a cluster only a policy in the Gateway's namespace may read its proxies' environment.
  files: [envoyextensionpolicy-with-wasm-env-vars]
- kind: EnvoyExtensionPolicy
  reason: A policy that targets both a Gateway and its route does not override itself here.
  files: [envoyextensionpolicy-with-wasm-targetrefs]
- kind: EnvoyPatchPolicy
  reason: Envoy Gateway reports a target of an unknown kind at the Gateway of the same name. Here it has no ancestor.
  files: [envoypatchpolicy-invalid-target-kind]
- kind: EnvoyPatchPolicy
  reason: Envoy Gateway writes no status if the target is one of several merged Gateways. Here the policy is told that it is invalid.
  files: [envoypatchpolicy-invalid-target-kind-merge-gateways]
