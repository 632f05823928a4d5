//! The expected result for each example of Envoy Gateway v1.10.0.
//!
//! Requests are written as [`Probe`] variants, such as `Http(port, host, path, expected Service)`.
//!
//! Codes such as `PC0352` are diagnostics of `portcullis check`.

use crate::envoy_gateway::asked::Probe::{self, Backend, Grpc, Http, Status, Tcp, Tls, Udp};

/// An example.
pub(crate) struct Example {
    /// Its file.
    pub(crate) file: &'static str,
    /// The examples that its documentation applies first.
    pub(crate) prerequisites: &'static [&'static str],
    /// Further manifests that its documentation applies inline or installs separately.
    pub(crate) extra_manifests: &'static str,
    /// Text replacements `(from, to)`, so that no test contacts an external host. `BACKEND` is the port of a local
    /// backend.
    pub(crate) replacements: &'static [(&'static str, &'static str)],
    /// The requests and their expected responders.
    pub(crate) probes: &'static [Probe],
    /// The diagnostics that `check` may report besides notes, by code and text: unsupported kinds and fields, and
    /// errors in the example itself.
    pub(crate) allowed_diagnostics: &'static [&'static str],
}

/// The base of most examples.
const QUICK_START: &[&str] = &["kubernetes/quickstart.yaml"];

/// The request that the quick start's route serves.
const QUICK_START_PROBES: &[Probe] = &[QUICK_START_PROBE];
const QUICK_START_PROBE: Probe = Http(80, "www.example.com", "/", "default/backend");

const ACCESS_LOG: &str = "PC0352 spec.telemetry.accessLog";
/// The collector, which its documentation installs with a chart, is missing.
const NO_COLLECTOR: &str = "PC0362 spec.telemetry";
const METRICS: &str = "PC0352 spec.telemetry.metrics";
const TRACING: &str = "PC0352 spec.telemetry.tracing";
/// `host` and the like, which Envoy Gateway has deprecated itself.
const DEPRECATED_FIELD: &str = "PC0357 spec.telemetry";
/// A policy's `targetRef`, which Envoy Gateway has deprecated too.
const DEPRECATED_TARGET_REF: &str = "PC0453 spec.targetRef";
const ENVOY_GATEWAY_CONFIG: &str = "PC0202 EnvoyGateway of group gateway.envoyproxy.io is not read";
/// Keys are fetched ahead of any request.
const LOCAL_JWKS: &[(&str, &str)] = &[("https://raw.githubusercontent.com", "http://127.0.0.1:BACKEND")];

/// An example that is applied on top of the quick start, whose route must still be served.
const fn on_quick_start(file: &'static str, allowed_diagnostics: &'static [&'static str]) -> Example {
    Example { allowed_diagnostics, prerequisites: QUICK_START, ..standalone(file, QUICK_START_PROBES) }
}

/// A self-contained example.
const fn standalone(file: &'static str, probes: &'static [Probe]) -> Example {
    Example {
        file,
        prerequisites: &[],
        extra_manifests: "",
        replacements: &[],
        probes,
        allowed_diagnostics: &[],
    }
}

/// All of them.
pub(crate) const EXAMPLES: &[Example] = &[
    on_quick_start("admin-console-config.yaml", &[ENVOY_GATEWAY_CONFIG]),
    on_quick_start("grpc-json-transcoder.yaml", &[]),
    on_quick_start("kubernetes/accesslog/als-accesslog.yaml", &[NO_COLLECTOR]),
    on_quick_start("kubernetes/accesslog/disable-accesslog.yaml", &[]),
    on_quick_start("kubernetes/accesslog/json-accesslog.yaml", &[]),
    // Its class names the EnvoyProxy of another example.
    Example {
        probes: &[],
        ..on_quick_start(
            "kubernetes/accesslog/multi-sinks.yaml",
            &[
                "PC0301 EnvoyProxy envoy-gateway-system/json-access-logging does not exist",
                "PC0304 ",
                "PC0356 ",
                "PC0405 ",
            ],
        )
    },
    on_quick_start("kubernetes/accesslog/otel-accesslog.yaml", &[ACCESS_LOG, DEPRECATED_FIELD]),
    on_quick_start("kubernetes/accesslog/text-accesslog.yaml", &[]),
    Example {
        probes: &[Http(80, "example.com", "/", "default/backend-service"), QUICK_START_PROBE],
        ..on_quick_start("kubernetes/admission-control.yaml", &[DEPRECATED_TARGET_REF])
    },
    on_quick_start("kubernetes/application.yaml", &[]),
    Example {
        probes: &[Http(80, "www.example.com", "/backend-utilization", "default/backend-utilization")],
        ..on_quick_start("kubernetes/backend-utilization.yaml", &[])
    },
    on_quick_start("kubernetes/envoy-proxy-config.yaml", &[]),
    on_quick_start("kubernetes/ext-auth-grpc-service.yaml", &[]),
    on_quick_start("kubernetes/ext-auth-http-service.yaml", &[]),
    on_quick_start("kubernetes/ext-proc-grpc-service.yaml", &[]),
    standalone(
        "kubernetes/gateway-namespace-mode.yaml",
        &[
            Http(8080, "www.team-a.com", "/example", "team-a/team-a-backend"),
            Http(8081, "www.team-b.com", "/example", "team-b/team-b-backend"),
        ],
    ),
    on_quick_start("kubernetes/geoip-anonymous-ip-db.yaml", &[]),
    standalone("kubernetes/grpc-routing.yaml", GRPC_PROBES),
    standalone(
        "kubernetes/http-routing.yaml",
        &[
            Http(80, "example.com", "/", "default/example-svc"),
            Http(80, "foo.example.com", "/login", "default/foo-svc"),
            Http(80, "bar.example.com", "/", "default/bar-svc"),
        ],
    ),
    Example {
        prerequisites: &["kubernetes/grpc-routing.yaml"],
        allowed_diagnostics: &[DEPRECATED_TARGET_REF],
        replacements: LOCAL_JWKS,
        ..standalone("kubernetes/jwt/grpc-jwt.yaml", &[])
    },
    Example {
        probes: &[
            Status(80, "www.example.com", "/foo", 401),
            Http(80, "www.example.com", "/bar", "default/backend"),
        ],
        replacements: LOCAL_JWKS,
        ..on_quick_start("kubernetes/jwt/jwt.yaml", &[DEPRECATED_TARGET_REF])
    },
    standalone(
        "kubernetes/merged-gateways.yaml",
        &[
            Http(8080, "www.merged1.com", "/example", "default/merged-backend"),
            Http(8081, "www.merged2.com", "/example2", "default/merged-backend"),
            Http(8082, "www.merged3.com", "/example3", "default/merged-backend"),
        ],
    ),
    standalone("kubernetes/mergepatch.yaml", QUICK_START_PROBES),
    on_quick_start("kubernetes/metric/disable-prometheus.yaml", &[METRICS]),
    on_quick_start("kubernetes/metric/otel-sink.yaml", &[METRICS, DEPRECATED_FIELD]),
    on_quick_start("kubernetes/metric/pod-monitor.yaml", &[]),
    on_quick_start("kubernetes/metric/stats-compression.yaml", &[METRICS]),
    Example {
        allowed_diagnostics: &[
            "PC0502 ServiceImport submariner-operator/backend-default-cluster2 is not a supported kind of backend",
        ],
        ..standalone("kubernetes/multicluster-service.yaml", &[Status(80, "www.example.com", "/", 500)])
    },
    standalone("kubernetes/quickstart.yaml", QUICK_START_PROBES),
    standalone("kubernetes/tcp-routing.yaml", &[Tcp(8088, "default/foo"), Tcp(8089, "default/bar")]),
    Example {
        extra_manifests: TLS_GATEWAY,
        replacements: &[("port: 8443", "port: BACKEND")],
        probes: &[Tls(6443, "passthrough.example.com")],
        ..on_quick_start("kubernetes/tls-passthrough.yaml", &[])
    },
    // A TLS listener only accepts TLSRoutes, and the certificate is not in the file.
    Example {
        allowed_diagnostics: &["PC0402 ", "PC0601 Secret default/example-cert does not exist"],
        ..standalone("kubernetes/tls-termination.yaml", &[])
    },
    on_quick_start("kubernetes/tracing/default.yaml", &[TRACING, DEPRECATED_FIELD]),
    on_quick_start("kubernetes/tracing/zipkin.yaml", &[TRACING, DEPRECATED_FIELD]),
    Example {
        extra_manifests: UDP_ROUTE,
        probes: &[Udp(5300)],
        ..on_quick_start("kubernetes/udp-routing-example-backend.yaml", &[])
    },
    Example {
        extra_manifests: ZONE_AWARE_SERVICE,
        probes: &[Http(80, "www.example.com", "/zone-aware-routing", "default/zone-aware-routing-backend")],
        ..on_quick_start("kubernetes/zone-aware-routing.yaml", &[])
    },
    on_quick_start("otel-headers/envoy-gateway.yaml", &[ENVOY_GATEWAY_CONFIG]),
    Example {
        replacements: &[("httpbingo.org", "httpbingo.invalid")],
        allowed_diagnostics: &[ACCESS_LOG, METRICS, TRACING],
        ..standalone("otel-headers/resources/gateway.yaml", &[Status(10_080, "any", "/", 503)])
    },
    on_quick_start("redis/redis.yaml", &[]),
    on_quick_start("standalone/envoy-gateway.yaml", &[ENVOY_GATEWAY_CONFIG]),
    // `local-server.local` does not resolve.
    standalone("standalone/quickstart-containers.yaml", &[Status(8888, "www.example.com", "/", 503)]),
    Example {
        replacements: &[("port: 3000", "port: BACKEND")],
        ..standalone("standalone/quickstart.yaml", &[Backend(8888, "www.example.com", "/")])
    },
];

const GRPC_PROBES: &[Probe] = &[Grpc(80, "grpc-example.com", "default/yages")];

/// The Gateway as the "TLS Passthrough" task patches it, and the Service's endpoint.
const TLS_GATEWAY: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: eg}
spec:
  gatewayClassName: eg
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: tls, protocol: TLS, hostname: passthrough.example.com, port: 6443, tls: {mode: Passthrough}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: passthrough, labels: {kubernetes.io/service-name: passthrough-echoserver}}
addressType: IPv4
ports: [{port: 8443}]
endpoints: [{addresses: [127.0.0.1]}]
";

/// From the "UDP Routing" task.
const UDP_ROUTE: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: udp-gateway}
spec:
  gatewayClassName: eg
  listeners: [{name: coredns, protocol: UDP, port: 5300, allowedRoutes: {kinds: [{kind: UDPRoute}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {name: coredns}
spec:
  parentRefs: [{name: udp-gateway, sectionName: coredns}]
  rules: [{backendRefs: [{name: coredns, port: 53}]}]
";

/// The Service that the route refers to.
const ZONE_AWARE_SERVICE: &str = "
apiVersion: v1
kind: Service
metadata: {name: zone-aware-routing-backend}
spec: {ports: [{port: 3000}]}
";
