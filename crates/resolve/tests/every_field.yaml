# Every EnvoyProxy field and what covers it. An entry is one of: a test, as `file: test` with the short names below; the code of
# the diagnostic that reports the field as having no effect, at its own path or `above` it; `refused`, if admission rejects
# every object that has it; `chooses`, if it is a union discriminator.
#
# A row covers its fields and those nested in them, unless they have their own row. `native` is `portcullis run` and `envoy` is
# `run --envoy`. `controller` (the embedded data plane) and `native fleets` default to `native`, and `envoy fleets` to `envoy`.
# A row's test must mention each nested field by name, unless the row is `whole`: then they are passed on unchanged.
tests:
  access logs: testing/e2e/tests/e2e/access_logs.rs
  authorization: testing/e2e/tests/e2e/security/authorization.rs
  cases: crates/resolve/tests/cases/envoy_proxies.yaml
  tuning: crates/resolve/tests/cases/envoy_tuning.yaml
  traffic: crates/resolve/tests/cases/backend_traffic_settings.yaml
  backend tls: testing/e2e/tests/e2e/backend_tls_offered.rs
  fleets: crates/fleet/tests/objects/settings.yaml
  options: crates/portcullis/src/options/data_plane.rs
  process: testing/e2e/tests/e2e/envoy_process.rs
  telemetry: testing/e2e/tests/e2e/envoy_telemetry.rs
  open telemetry: testing/e2e/tests/e2e/open_telemetry.rs
  lua: testing/e2e/tests/e2e/extensions/lua.rs
  wasm: testing/e2e/tests/e2e/extensions/wasm.rs
  log: testing/e2e/tests/e2e/log.rs
rows:
- fields: [backendTLS.clientCertificateRef]
  native: "cases: backendTLS.clientCertificateRef is the default client certificate of a Gateway"
  envoy: "cases: backendTLS.clientCertificateRef is the default client certificate of a Gateway"
- fields: [backendTLS.minVersion, backendTLS.maxVersion, backendTLS.ciphers, backendTLS.ecdhCurves, backendTLS.signatureAlgorithms, backendTLS.alpnProtocols]
  native: "backend tls: backends_are_offered_the_configured_parameters"
  envoy: "backend tls: envoy_offers_the_same"
- fields: [backendTLS.fingerprints]
  native: PC0352
  envoy: PC0352
- fields: [bootstrap]
  native: PC0350
  envoy: "process: bootstrap_merges_and_patches_are_applied"
- fields: ["bootstrap.jsonPatches[].from"]
  native: PC0350 above
  envoy: "process: bootstrap_merges_and_patches_are_applied"
- fields: [concurrency]
  native: "options: options_override_the_envoy_proxy"
  controller: PC0354
  native fleets: "fleets: the minimum drain time is capped by the timeout"
  envoy: "process: envoy_starts_and_stops_as_the_envoy_proxy_configures"
  envoy fleets: "fleets: Deployment settings"
- fields: [dynamicModules]
  whole: true
  native: PC0350
  envoy: "traffic: a dynamic module must be among the EnvoyProxy's dynamicModules"
- fields: [wasmModules]
  whole: true
  native: PC0352
  envoy: "wasm: a_policy_can_name_only_the_files_that_the_envoy_proxy_registers"
- fields: [lua.validationType, luaValidation]
  native: "lua: the_validation_type_decides_what_is_accepted_and_whether_envoy_has_a_sandbox"
  envoy: "lua: the_validation_type_decides_what_is_accepted_and_whether_envoy_has_a_sandbox"
- fields: [lua.strictValidation]
  native: PC0350
  envoy: "lua: envoy_gives_scripts_only_the_allowed_files_and_variables"
- fields: [extraArgs]
  native: PC0350
  envoy: "process: envoy_starts_and_stops_as_the_envoy_proxy_configures"
  envoy fleets: "fleets: Deployment settings"
- fields: [filterOrder]
  native: "tuning: filterOrder reaches the model on the native engine too, and a cycle is InvalidParameters"
  envoy: "tuning: filters are moved by filterOrder one after the other"
- fields: [geoIP]
  native: "authorization: locations_come_from_the_geo_ip_databases_and_fail_closed_without_them"
  envoy: "authorization: locations_come_from_the_geo_ip_databases_and_fail_closed_without_them"
- fields: [ipFamily]
  native: "cases: ipFamily filters the default addresses but not those that a Gateway requests"
  native fleets: "fleets: Service settings"
  envoy: "cases: ipFamily filters the default addresses but not those that a Gateway requests"
  envoy fleets: "fleets: Service settings"
- fields: [logging.level]
  native: "log: the_log_level_comes_from_the_envoy_proxy_unless_an_option_sets_it"
  controller: PC0354
  native fleets: "fleets: the minimum drain time is capped by the timeout"
  envoy: "process: envoy_starts_and_stops_as_the_envoy_proxy_configures"
  envoy fleets: "fleets: Deployment settings"
- fields: [mergeBackends]
  native: PC0355
  envoy: PC0355
- fields: [mergeGateways]
  native: "cases: merged Gateways act as one, and the older Gateway's listener wins a conflict"
  envoy: "cases: merged Gateways act as one, and the older Gateway's listener wins a conflict"
- fields: [mergeType]
  native: "cases: a Gateway's EnvoyProxy replaces that of its class whole, or is merged over it, as its mergeType says"
  envoy: "cases: a Gateway's EnvoyProxy replaces that of its class whole, or is merged over it, as its mergeType says"
- fields: [preserveRouteOrder]
  native: "cases: an EnvoyProxy used by a class and a Gateway has a status entry for each"
  envoy: "cases: an EnvoyProxy used by a class and a Gateway has a status entry for each"
- fields: [provider.type]
  native: chooses
  envoy: chooses
- fields: [provider.host]
  native: PC0354
  native fleets: PC0350
  envoy: PC0354
  envoy fleets: PC0350
- fields: [provider.kubernetes]
  native: PC0354
  native fleets: &service "fleets: Service settings"
  envoy: PC0354
  envoy fleets: *service
- fields:
  - provider.kubernetes.envoyDeployment
  - provider.kubernetes.envoyServiceAccount
  - provider.kubernetes.useListenerPortAsContainerPort
  native: &outside PC0354 above
  native fleets: &pods "fleets: Deployment settings"
  envoy: *outside
  envoy fleets: *pods
- fields:
  - provider.kubernetes.envoyDeployment.container.env
  - provider.kubernetes.envoyDeployment.container.resources
  - provider.kubernetes.envoyDeployment.container.securityContext
  - provider.kubernetes.envoyDeployment.container.volumeMounts
  - provider.kubernetes.envoyDeployment.initContainers
  - provider.kubernetes.envoyDeployment.pod.affinity
  - provider.kubernetes.envoyDeployment.pod.imagePullSecrets
  - provider.kubernetes.envoyDeployment.pod.securityContext
  - provider.kubernetes.envoyDeployment.pod.tolerations
  - provider.kubernetes.envoyDeployment.pod.topologySpreadConstraints
  - provider.kubernetes.envoyDeployment.pod.volumes
  - provider.kubernetes.envoyDeployment.strategy
  whole: true
  native: *outside
  native fleets: *pods
  envoy: *outside
  envoy fleets: *pods
- fields: [provider.kubernetes.envoyDaemonSet]
  whole: true
  native: *outside
  native fleets: &everywhere "fleets: a DaemonSet has no replicas"
  envoy: *outside
  envoy fleets: *everywhere
- fields: [provider.kubernetes.envoyHpa, provider.kubernetes.envoyPDB]
  native: *outside
  native fleets: &scaling "fleets: an autoscaler decides how many pods there are"
  envoy: *outside
  envoy fleets: *scaling
- fields: [provider.kubernetes.envoyHpa.metrics, provider.kubernetes.envoyHpa.behavior]
  whole: true
  native: *outside
  native fleets: &measured "fleets: configured metrics replace the default, and a percentage is kept"
  envoy: *outside
  envoy fleets: *measured
- fields: [routingType]
  native: &routing "cases: with routingType Service requests go to the cluster IP, if there is one and all Gateways agree"
  envoy: *routing
- fields: [shutdown.drainTimeout, shutdown.healthCheckFailureDelay, shutdown.minDrainDuration]
  native: "options: options_override_the_envoy_proxy"
  controller: PC0354
  native fleets: "fleets: the minimum drain time is capped by the timeout"
  envoy: "process: envoy_starts_and_stops_as_the_envoy_proxy_configures"
  envoy fleets: "fleets: Deployment settings"
- fields: [telemetry.accessLog.disable]
  native: &disabled "cases: access logs follow the EnvoyProxy's settings, and default to JSON on standard output"
  envoy: *disabled
- fields: ["telemetry.accessLog.settings[].format", "telemetry.accessLog.settings[].sinks[].file", "telemetry.accessLog.settings[].sinks[].type"]
  native: "access logs: lines_follow_their_configured_formats"
  envoy: "access logs: envoy_writes_the_same_lines"
- fields: ["telemetry.accessLog.settings[].type"]
  native: *disabled
  envoy: "access logs: envoy_logs_only_matching_requests"
- fields: ["telemetry.accessLog.settings[].matches"]
  native: "access logs: only_matching_requests_are_logged"
  envoy: "access logs: envoy_logs_only_matching_requests"
- fields: ["telemetry.accessLog.settings[].sinks[].als"]
  native: PC0352
  envoy: &sent "telemetry: access_logs_are_sent_to_services"
- fields: ["telemetry.accessLog.settings[].sinks[].openTelemetry"]
  native: &records "open telemetry: access_logs_are_sent_as_records"
  envoy: *records
- fields:
  - telemetry.accessLog.settings[].sinks[].als.backendRef
  - telemetry.accessLog.settings[].sinks[].openTelemetry.backendRef
  - telemetry.metrics.sinks[].openTelemetry.backendRef
  - telemetry.tracing.provider.backendRef
  native: refused
  envoy: refused
- fields:
  - telemetry.accessLog.settings[].sinks[].openTelemetry.host
  - telemetry.tracing.provider.host
  - telemetry.metrics.clusterStatName
  - telemetry.metrics.sinks[].openTelemetry.host
  native: PC0352
  envoy: PC0352
- fields: [telemetry.metrics.sinks]
  native: "open telemetry: metrics_are_exported_as_cumulative_or_delta"
  envoy: "open telemetry: metrics_are_exported_as_cumulative_or_delta"
- fields: ["telemetry.metrics.sinks[].openTelemetry.prefix"]
  native: "open telemetry: a_prefix_precedes_the_name_of_every_exported_metric"
  envoy: "open telemetry: a_prefix_precedes_the_name_of_every_exported_metric"
- fields: ["telemetry.metrics.sinks[].openTelemetry.backendRefs[].weight"]
  native: "tuning: metrics go to the first backend of each sink that can be used"
  envoy: "tuning: metrics go to the first backend of each sink that can be used"
- fields: ["telemetry.accessLog.settings[].sinks[].als.backendRefs[].weight"]
  native: PC0352 above
  envoy: &first "tuning: only one backend of a telemetry service is used, whatever the weights, and there is no fallback"
- fields: ["telemetry.accessLog.settings[].sinks[].openTelemetry.backendRefs[].weight"]
  native: *first
  envoy: *first
- fields: ["telemetry.tracing.provider.backendRefs[].weight"]
  native: "tuning: traces go to the first usable backend, and nowhere if there is none"
  envoy: "tuning: traces go to the first usable backend, and nowhere if there is none"
- fields:
  - telemetry.accessLog.settings[].sinks[].openTelemetry.backendRefs[].fallback
  - telemetry.metrics.sinks[].openTelemetry.backendRefs[].fallback
  - telemetry.tracing.provider.backendRefs[].fallback
  native: PC0352
  envoy: PC0352
- fields: ["telemetry.accessLog.settings[].sinks[].als.backendRefs[].fallback"]
  native: PC0352 above
  envoy: PC0352
- fields: ["telemetry.accessLog.settings[].sinks[].als.http"]
  native: PC0352 above
  envoy: "telemetry: telemetry_configuration_can_be_printed"
- fields: ["telemetry.accessLog.settings[].sinks[].als.http.requestHeaders"]
  native: PC0352 above
  envoy: *sent
- fields: [telemetry.healthCheckLog]
  native: &health_log "traffic: the EnvoyProxy's healthCheckLog is the default, and in a cluster only it may name a file"
  envoy: *health_log
- fields:
  - telemetry.accessLog.settings[].sinks[].openTelemetry.backendSettings
  - telemetry.metrics.sinks[].openTelemetry.backendSettings
  - telemetry.tracing.provider.backendSettings
  whole: true
  native: &backend_settings "traffic: the backendSettings of a collector are a variant of its cluster"
  envoy: *backend_settings
- fields: ["telemetry.accessLog.settings[].sinks[].als.backendSettings"]
  whole: true
  native: PC0352 above
  envoy: *backend_settings
- fields: [telemetry.metrics.enableVirtualHostStats, telemetry.metrics.enablePerEndpointStats, telemetry.metrics.enableRequestResponseSizesStats,
           telemetry.metrics.enableCircuitBreakerRemainingStats]
  native: PC0352
  envoy: "telemetry: only_enabled_statistics_exist"
- fields: [telemetry.metrics.enableGRPCStats]
  native: PC0352
  envoy: "telemetry: filter_order_moves_filters"
- fields: [telemetry.metrics.matches]
  native: PC0352
  envoy: "telemetry: only_matching_metrics_are_kept"
- fields: [telemetry.metrics.prometheus]
  native: "telemetry: metrics_exposition_follows_its_settings"
  envoy: "telemetry: metrics_exposition_follows_its_settings"
- fields:
  - telemetry.metrics.prometheus.compression.brotli
  - telemetry.metrics.prometheus.compression.gzip
  - telemetry.metrics.prometheus.compression.zstd
  native: PC0352
  envoy: "telemetry: metrics_exposition_follows_its_settings"
- fields: [telemetry.requestID]
  native: "tuning: both engines use request IDs for tracing"
  envoy: "telemetry: request_ids_mark_and_decide_tracing"
- fields: [telemetry.tracing.provider, telemetry.tracing.customTags, telemetry.tracing.spanName, telemetry.tracing.tags]
  native: "open telemetry: spans_have_the_configured_attributes"
  envoy: "open telemetry: spans_have_the_configured_attributes"
- fields: [telemetry.tracing.provider.zipkin]
  native: "tuning: Envoy-only telemetry formats are reported"
  envoy: "telemetry: spans_go_to_zipkin"
- fields: [telemetry.tracing.samplingRate]
  native: "open telemetry: requests_are_traced_at_the_sampling_rate"
  envoy: "open telemetry: requests_are_traced_at_the_sampling_rate"
- fields: [telemetry.tracing.clientSamplingFraction, telemetry.tracing.samplingFraction, telemetry.tracing.overallSamplingFraction]
  native: "tuning: random, client and overall sampling rates"
  envoy: "tuning: random, client and overall sampling rates"
- fields: [telemetry.tracing.provider.openTelemetry.sampler]
  native: "tuning: traces go to the first usable backend, and nowhere if there is none"
  envoy: "tuning: traces go to the first usable backend, and nowhere if there is none"
# What the objects of `testing/referee/objects` do not have.
samples:
- backendTLS:
    clientCertificateRef: {group: "", kind: Secret, name: c, namespace: default}
    minVersion: "1.2"
    maxVersion: "1.3"
    ciphers: [ECDHE-RSA-AES128-GCM-SHA256]
    ecdhCurves: [P-256]
    signatureAlgorithms: [rsa_pss_rsae_sha256]
    alpnProtocols: [h2]
- telemetry: {metrics: {prometheus: {disable: true, compression: {type: Gzip, gzip: {}, minContentLength: 1Ki}}}}
- telemetry: {metrics: {sinks: [{type: OpenTelemetry, openTelemetry: {backendRefs: [{name: a, port: 1, fallback: true}]}}]}}
- telemetry: {tracing: {provider: {type: Datadog, backendRefs: &second [{name: a, port: 1, fallback: true}]}}}
- telemetry:
    accessLog:
      settings:
      - sinks:
        - {type: ALS, als: {type: TCP, backendRefs: *second}}
        - {type: OpenTelemetry, openTelemetry: {backendRefs: *second}}
- {lua: {validationType: Strict, strictValidation: {allowedPaths: [/usr], allowedEnvVars: [HOME]}}}
- telemetry: {accessLog: {settings: [{sinks: [{type: ALS, als: {type: HTTP, backendRef: &old {name: a, port: 1}}}]}]}}
- telemetry: {accessLog: {settings: [{sinks: [{type: OpenTelemetry, openTelemetry: {backendRef: *old}}]}]}}
- telemetry: {metrics: {sinks: [{type: OpenTelemetry, openTelemetry: {backendRef: *old}}]}}
- telemetry: {tracing: {provider: {backendRef: *old}}}
