//! The expected result for each example of Envoy Gateway v1.9.1.

use crate::envoy_gateway::asked::Ask::{self, Backend, Grpc, Http, Status, Tcp, Tls, Udp};

/// An example.
pub(crate) struct Example {
    /// Its file.
    pub(crate) file: &'static str,
    /// The examples that its documentation applies first.
    pub(crate) after: &'static [&'static str],
    /// Further manifests that its documentation applies inline or installs separately.
    pub(crate) beside: &'static str,
    /// Text replacements, so that no test contacts an external host. `BACKEND` is the port of a local backend.
    pub(crate) replaced: &'static [(&'static str, &'static str)],
    /// The requests and their expected responders.
    pub(crate) asks: &'static [Ask],
    /// The diagnostics that `check` may report besides notes, by code and text: unsupported kinds and fields, and
    /// errors in the example itself.
    pub(crate) lacks: &'static [&'static str],
}

/// The base of most examples.
const QUICK_START: &[&str] = &["kubernetes/quickstart.yaml"];

/// The request that the quick start's route serves.
const QUICKLY: &[Ask] = &[QUICK];
const QUICK: Ask = Http(80, "www.example.com", "/", "default/backend");

const ACCESS_LOG: &str = "PC0352 spec.telemetry.accessLog";
/// The collector, which its documentation installs with a chart, is missing.
const NO_COLLECTOR: &str = "PC0362 spec.telemetry";
const METRICS: &str = "PC0352 spec.telemetry.metrics";
const TRACING: &str = "PC0352 spec.telemetry.tracing";
/// `host` and the like, which Envoy Gateway has deprecated itself.
const SUPERSEDED: &str = "PC0357 spec.telemetry";
const OWN_CONFIGURATION: &str = "PC0202 EnvoyGateway of group gateway.envoyproxy.io is not read";
/// Its target is closed.
const SECURITY_POLICY: &str = "PC0253 SecurityPolicy is not enforced yet";

/// An example that is applied on top of the quick start, whose route must still be served.
const fn quick(file: &'static str, lacks: &'static [&'static str]) -> Example {
    Example { lacks, after: QUICK_START, ..alone(file, QUICKLY) }
}

/// A self-contained example.
const fn alone(file: &'static str, asks: &'static [Ask]) -> Example {
    Example { file, after: &[], beside: "", replaced: &[], asks, lacks: &[] }
}

/// All of them.
pub(crate) const EXAMPLES: &[Example] = &[
    quick("admin-console-config.yaml", &[OWN_CONFIGURATION]),
    quick("kubernetes/accesslog/als-accesslog.yaml", &[NO_COLLECTOR]),
    quick("kubernetes/accesslog/disable-accesslog.yaml", &[]),
    quick("kubernetes/accesslog/json-accesslog.yaml", &[]),
    // Its class names the EnvoyProxy of another example.
    Example {
        asks: &[],
        ..quick(
            "kubernetes/accesslog/multi-sinks.yaml",
            &[
                "PC0301 EnvoyProxy envoy-gateway-system/json-access-logging does not exist",
                "PC0304 ",
                "PC0356 ",
                "PC0405 ",
            ],
        )
    },
    quick("kubernetes/accesslog/otel-accesslog.yaml", &[ACCESS_LOG, SUPERSEDED]),
    quick("kubernetes/accesslog/text-accesslog.yaml", &[]),
    Example {
        asks: &[Http(80, "example.com", "/", "default/backend-service"), QUICK],
        ..quick("kubernetes/admission-control.yaml", &["PC0450 BackendTrafficPolicy is not supported yet"])
    },
    quick("kubernetes/application.yaml", &[]),
    Example {
        asks: &[Http(80, "www.example.com", "/backend-utilization", "default/backend-utilization")],
        ..quick("kubernetes/backend-utilization.yaml", &[])
    },
    quick("kubernetes/envoy-proxy-config.yaml", &[]),
    quick("kubernetes/ext-auth-grpc-service.yaml", &[]),
    quick("kubernetes/ext-auth-http-service.yaml", &[]),
    quick("kubernetes/ext-proc-grpc-service.yaml", &[]),
    alone(
        "kubernetes/gateway-namespace-mode.yaml",
        &[
            Http(8080, "www.team-a.com", "/example", "team-a/team-a-backend"),
            Http(8081, "www.team-b.com", "/example", "team-b/team-b-backend"),
        ],
    ),
    quick("kubernetes/geoip-anonymous-ip-db.yaml", &[]),
    alone("kubernetes/grpc-routing.yaml", CALL),
    alone(
        "kubernetes/http-routing.yaml",
        &[
            Http(80, "example.com", "/", "default/example-svc"),
            Http(80, "foo.example.com", "/login", "default/foo-svc"),
            Http(80, "bar.example.com", "/", "default/bar-svc"),
        ],
    ),
    Example {
        after: &["kubernetes/grpc-routing.yaml"],
        lacks: &[SECURITY_POLICY],
        ..alone("kubernetes/jwt/grpc-jwt.yaml", &[])
    },
    Example {
        asks: &[
            Status(80, "www.example.com", "/foo", 500),
            Http(80, "www.example.com", "/bar", "default/backend"),
        ],
        ..quick("kubernetes/jwt/jwt.yaml", &[SECURITY_POLICY])
    },
    alone(
        "kubernetes/merged-gateways.yaml",
        &[
            Http(8080, "www.merged1.com", "/example", "default/merged-backend"),
            Http(8081, "www.merged2.com", "/example2", "default/merged-backend"),
            Http(8082, "www.merged3.com", "/example3", "default/merged-backend"),
        ],
    ),
    alone("kubernetes/mergepatch.yaml", QUICKLY),
    quick("kubernetes/metric/disable-prometheus.yaml", &[METRICS]),
    quick("kubernetes/metric/otel-sink.yaml", &[METRICS, SUPERSEDED]),
    quick("kubernetes/metric/pod-monitor.yaml", &[]),
    quick("kubernetes/metric/stats-compression.yaml", &[METRICS]),
    Example {
        lacks: &[
            "PC0502 ServiceImport submariner-operator/backend-default-cluster2 is not a supported kind of backend",
        ],
        ..alone("kubernetes/multicluster-service.yaml", &[Status(80, "www.example.com", "/", 500)])
    },
    alone("kubernetes/quickstart.yaml", QUICKLY),
    alone("kubernetes/tcp-routing.yaml", &[Tcp(8088, "default/foo"), Tcp(8089, "default/bar")]),
    Example {
        beside: TLS_GATEWAY,
        replaced: &[("port: 8443", "port: BACKEND")],
        asks: &[Tls(6443, "passthrough.example.com")],
        ..quick("kubernetes/tls-passthrough.yaml", &[])
    },
    // A TLS listener only accepts TLSRoutes, and the certificate is not in the file.
    Example {
        lacks: &["PC0402 ", "PC0601 Secret default/example-cert does not exist"],
        ..alone("kubernetes/tls-termination.yaml", &[])
    },
    quick("kubernetes/tracing/default.yaml", &[TRACING, SUPERSEDED]),
    quick("kubernetes/tracing/zipkin.yaml", &[TRACING, SUPERSEDED]),
    Example {
        beside: UDP_ROUTE,
        asks: &[Udp(5300)],
        ..quick("kubernetes/udp-routing-example-backend.yaml", &[])
    },
    Example {
        beside: ZONE_AWARE_SERVICE,
        asks: &[Http(80, "www.example.com", "/zone-aware-routing", "default/zone-aware-routing-backend")],
        ..quick("kubernetes/zone-aware-routing.yaml", &[])
    },
    quick("otel-headers/envoy-gateway.yaml", &[OWN_CONFIGURATION]),
    Example {
        replaced: &[("httpbingo.org", "httpbingo.invalid")],
        lacks: &[ACCESS_LOG, METRICS, TRACING],
        ..alone("otel-headers/resources/gateway.yaml", &[Status(10_080, "any", "/", 503)])
    },
    quick("redis/redis.yaml", &[]),
    quick("standalone/envoy-gateway.yaml", &[OWN_CONFIGURATION]),
    // `local-server.local` does not resolve.
    alone("standalone/quickstart-containers.yaml", &[Status(8888, "www.example.com", "/", 503)]),
    Example {
        replaced: &[("port: 3000", "port: BACKEND")],
        ..alone("standalone/quickstart.yaml", &[Backend(8888, "www.example.com", "/")])
    },
];

const CALL: &[Ask] = &[Grpc(80, "grpc-example.com", "default/yages")];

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
