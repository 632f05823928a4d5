# Where our statuses differ from those in Envoy Gateway's golden files, and why. See `resolution/golden_files.rs`.
- kind: Backend
  reason: It has no status yet.
- kind: BackendTrafficPolicy
  reason: We also warn that retryBudget replaces maxParallelRetries, and several warnings have the reason Warnings.
  files: [backendtrafficpolicy-with-circuitbreakers]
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
