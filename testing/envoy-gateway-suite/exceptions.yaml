# The tests of Envoy Gateway v1.7.4 that are not expected to pass. Every other test must pass on both engines.
# `Test/Subtest` names a subtest as `go test` prints it, with underscores for spaces.

# Not run, on any engine unless `engines` names some.
skipped:
- reason: Skips itself (envoyproxy/gateway issue 8046).
  tests:
  - GRPCExtAuthTimeout
  - HTTPExtAuthTimeout

- reason: Builds its image with a Docker daemon, and pushes it to a registry whose image the test cluster does not have.
  tests:
  - WasmOCIImageCodeSource

- reason: Queries Prometheus for Envoy's own statistics, which the native proxy does not have.
  engines: [native]
  tests:
  - BackendHealthCheckActiveHTTP
  - BackendPanicThresholdHTTPTest
  - ClusterStatName
  - ConnectionLimit
  - HTTPRouteStatNameTest
  - Retry
  - TCPRouteStatNameTest

- reason: Reads Envoy's statistics from an OpenTelemetry Collector, which the test cluster does not have.
  tests:
  - ProxyMetrics

- reason: Queries Loki, which the test cluster does not have.
  tests:
  - ALS
  - FileAccessLog
  - OpenTelemetryAccessLogJSON
  - OpenTelemetryAccessLogJSONAsDefault
  - OpenTelemetryTextAccessLog

- reason: Queries Tempo, which the test cluster does not have.
  tests:
  - BTPTracing
  - DatadogTracing
  - OpenTelemetryTracing
  - ZipkinTracing

- reason: Installs, changes or scrapes Envoy Gateway's own controller.
  tests:
  - ControlPlane
  - EGUpgrade
  - EnvoyGatewayCustomSecurityContextUserid
  - MetricWorkqueueAndRestclientTest

- reason: Finds the proxies' pods, Deployments or Services by Envoy Gateway's labels and names (docs/reference/fleet-objects.md).
  tests:
  - EnvoyProxyCustomName
  - EnvoyProxyDaemonSet
  - EnvoyProxyHPA
  - EnvoyProxyInvalidUpdate
  - EnvoyShutdown
  - GatewayInfraResource
  - ProxyProtocol

- reason: Requests the proxy's metrics at `/stats/prometheus`. Both engines serve them at `/metrics`.
  tests:
  - MetricCompressor

- reason: Uses XListenerSet or `sessionName`, which Gateway API v1.7.1 no longer has.
  tests:
  - CookieBasedSessionPersistence
  - HeaderBasedSessionPersistence
  - XListenerSetGRPC
  - XListenerSetHTTP
  - XListenerSetHTTPS
  - XListenerSetTCP
  - XListenerSetTLSPassthrough
  - XListenerSetTLSTermination
  - XListenerSetUDP

- reason: Needs a dual-stack cluster or several zones. The suite runs on one IPv4 node.
  tests:
  - BackendDualStack
  - HTTPRouteDualStack
  - ZoneAwareRouting

- reason: Reaches its processor on a Unix socket in a `hostPath` volume of the proxy's pod. The processor's substitute listens only on TCP.
  tests:
  - ExtProc/http_route_with_uds_ext_proc

- reason: Sends requests for hosts on the internet.
  tests:
  - BackendTLS/with_a_backend_TLS_Policy_using_Truststore
  - DynamicResolverBackend/host_rewrite_to_forbidden_hosts_should_be_blocked
  - DynamicResolverBackend/route_to_external_service_with_app_protocol
  - DynamicResolverBackendWithTLS/SystemCA

- reason: >-
    Expects each backend's share of 50 requests to be within 3 of its weight. Envoy picks a weighted cluster at random, and has no
    setting for round robin (docs/internals/envoy-translation.md). testing/e2e/tests/e2e/parity/weights.rs tests the shares statistically.
  engines: [envoy]
  tests:
  - WeightedRoute/BlueGreen
  - WeightedRoute/SameWeight

# Run, and must fail. `native` is the native proxy wherever it runs; `embedded` and `fleet` name one place.
failing:
- reason: Only Envoy runs Wasm modules. The native proxy fails closed.
  engines: [native]
  tests:
  - WasmHTTPCodeSource

- reason: Expects `%UPSTREAM_HOST%` to be expanded in a ResponseHeaderModifier. In Gateway API's own filters, `%` is text.
  engines: [native, envoy]
  tests:
  - GatewayWithEnvoyProxy

- reason: >-
    Expects `%DYNAMIC_METADATA()%` to be expanded in a RequestHeaderModifier, where `%` is text, and the attribute `xds.route_name` to be
    Envoy Gateway's name for the route.
  engines: [native, envoy]
  tests:
  - ExtProc/http_route_with_ext_proc

- reason: Expects no listener statuses on a Gateway with invalid parameters. Portcullis reports every listener.
  engines: [native, envoy]
  tests:
  - GatewayInvalidParameterTest

- reason: >-
    Expects a cluster for each rule, named by `clusterStatName`. Routes share a backend's cluster, so that field has no effect
    (docs/reference/envoy-proxy.md).
  engines: [envoy]
  tests:
  - ClusterStatName

- reason: Expects `routeStatName` to name a TCPRoute's statistics. It applies only to HTTPRoutes and GRPCRoutes.
  engines: [envoy]
  tests:
  - TCPRouteStatNameTest

- reason: Patches xDS resources, which the native proxy does not have.
  engines: [native]
  tests:
  - EnvoyPatchPolicy
  - EnvoyPatchPolicyXDSNameSchemeV2

- reason: Connects with TLS 1.1, which rustls does not implement.
  engines: [native]
  tests:
  - ClientMTLS/Client_TLS_Settings_Enforced

- reason: Its client certificate is marked as a CA (`CA:TRUE`), which rustls's verifier, webpki, rejects as a leaf.
  engines: [native]
  tests:
  - ClientMTLSClusterTrustBundle/Client_MTLS_with_ClusterTrustBundle

- reason: "Expects `x-ratelimit-reset: 0` when the next token is a third of a second away. Envoy 1.40 rounds that up."
  engines: [envoy]
  tests:
  - LocalRateLimitQueryParameters/query_parameters_should_be_rate_limited-withHeader

- reason: >-
    Expects merged Gateways to report the same address, which is that of a fleet's Service. The embedded proxy has no
    Service: each Gateway has its own address, and all are served on each (docs/reference/envoy-proxy.md, `mergeGateways`).
  engines: [embedded]
  tests:
  - BasicMergeGateways

- reason: >-
    Expects Envoy Gateway's own `Accepted=False/NoReadyListeners` on a route whose listener is conflicted. Here a route
    attaches whatever the state of its listener, and is accepted (docs/reference/semantics.md, section 2).
  engines: [fleet, envoy]
  tests:
  - BasicMergeGateways/apply_a_gateway_with_conflicted_listener_and_a_httproute
