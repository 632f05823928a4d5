//! EnvoyProxy settings on Envoy: filter order, metrics, tracing and log sinks.

use std::fs;
use std::process::Command;

use portcullis_e2e::configured_gateway::{self, ConfiguredGateway, tracing_settings};
use portcullis_e2e::program::output;
use portcullis_e2e::{Collector, http, manifests};

/// `None` if Envoy is unavailable.
fn start_on_envoy(settings: &str, others: &str) -> Option<ConfiguredGateway> {
    Some(ConfiguredGateway::start(Some(&portcullis_envoy::for_test()?), settings, others))
}

/// Denied calls are counted by service and method only if the statistics filter runs before authorization.
#[test]
fn filter_order_moves_filters() {
    let counts = "telemetry: {metrics: {enableGRPCStats: true}}";
    let moved = "filterOrder: [{name: envoy.filters.http.grpc_stats, before: envoy.filters.http.ext_authz}]";
    let denied_call_label = "envoy_grpc_bridge_service=\"shop_Refused\"";
    for (settings, is_counted) in [(format!("{{{counts}}}"), false), (format!("{{{counts}, {moved}}}"), true)]
    {
        let Some(gateway) = start_on_envoy(&settings, "") else { return };
        let call = "Content-Type: application/grpc\r\n";
        assert_eq!(gateway.get("/shop.Refused/Buy", call).header("grpc-status"), Some("14"));
        let metrics = gateway.wait_for_metrics("envoy_cluster_ext_authz_error{");
        assert_eq!(metrics.contains(denied_call_label), is_counted, "{settings}: {metrics}");
    }
}

/// Each kind of statistics exists only where it is enabled.
#[test]
fn only_enabled_statistics_exist() {
    let kinds = [
        ("enableVirtualHostStats", "envoy_vhost_vcluster_upstream_rq"),
        ("enablePerEndpointStats", "envoy_cluster_endpoint_rq_total"),
        ("enableRequestResponseSizesStats", "envoy_cluster_upstream_rq_headers_size"),
        ("enableCircuitBreakerRemainingStats", "envoy_cluster_circuit_breakers_default_remaining_rq"),
    ];
    for (setting, _) in kinds {
        let Some(gateway) = start_on_envoy(&format!("{{telemetry: {{metrics: {{{setting}: true}}}}}}"), "")
        else {
            return;
        };
        assert_eq!(gateway.get("/x", "").status, 200);
        for (kind, metric) in kinds {
            if kind == setting {
                gateway.wait_for_metrics(metric);
            } else {
                assert!(!gateway.metrics().contains(metric), "{setting}: {metric}");
            }
        }
    }
}

/// Matching metrics and the required ones are kept; the rest are dropped.
#[test]
fn only_matching_metrics_are_kept() {
    let settings = "{telemetry: {metrics: {matches: [{type: Prefix, value: http.http.}, {type: RegularExpression, \
                    value: \"server\\\\.(live|state)\"}]}}}";
    let Some(gateway) = start_on_envoy(settings, "") else { return };
    assert_eq!(gateway.get("/x", "").status, 200);
    let metrics = gateway.wait_for_metrics("envoy_http_downstream_rq_total{");
    for (metric, is_kept) in [
        ("envoy_server_live{", true),
        ("envoy_cluster_membership_healthy{", true),
        ("envoy_server_uptime{", false),
        ("envoy_cluster_upstream_rq_total{", false),
    ] {
        assert_eq!(metrics.contains(metric), is_kept, "{metric}: {metrics}");
    }
}

/// Metrics are compressed for clients that accept it, and not served if disabled. Health checks are always served.
/// The native proxy does the same.
#[test]
fn metrics_exposition_follows_its_settings() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (native, envoy) = (None, Some(&*envoy));
    for (engine, kind, coding) in [
        (native, "Gzip, gzip: {}", "gzip"),
        (native, "Brotli, brotli: {}", "br"),
        (native, "Zstd, zstd: {}", "zstd"),
        (
            envoy,
            "Gzip, gzip: {chunkSize: 8192, compressionLevel: 9, compressionStrategy: HuffmanOnly, memoryLevel: 1, \
             windowBits: 9}",
            "gzip",
        ),
        (
            envoy,
            "Brotli, brotli: {chunkSize: 8192, disableLiteralContextModeling: true, encoderMode: Text, \
             inputBlockBits: 16, quality: 0, windowBits: 10}",
            "br",
        ),
        (
            envoy,
            "Zstd, zstd: {chunkSize: 8192, compressionLevel: 1, enableChecksum: true, strategy: BTLazy2}",
            "zstd",
        ),
    ] {
        let settings = format!(
            "{{telemetry: {{metrics: {{prometheus: {{compression: {{type: {kind}, minContentLength: 1k}}}}}}}}}}"
        );
        let gateway = ConfiguredGateway::start(engine, &settings, "");
        let metric = engine.map_or("portcullis_connections_total", |_| "envoy_server_live");
        let url = format!("http://{}/metrics", gateway.process.admin);
        let curl = Command::new("curl").args(["-si", "--noproxy", "*", "--compressed", &url]).output();
        let response = String::from_utf8(curl.unwrap().stdout).unwrap();
        assert!(
            response.contains(&format!("content-encoding: {coding}\r\n")) && response.contains(metric),
            "{response}"
        );
        assert!(gateway.metrics().contains(metric));
    }
    for engine in [native, envoy] {
        let gateway =
            ConfiguredGateway::start(engine, "{telemetry: {metrics: {prometheus: {disable: true}}}}", "");
        let status = |path| gateway.process.admin_get(path).unwrap().status;
        assert_eq!(["/metrics", "/readyz", "/livez"].map(status), [404, 200, 200]);
    }
}

/// Zipkin's JSON protocol, with 128-bit trace IDs and no shared spans.
#[test]
fn spans_go_to_zipkin() {
    let collector = Collector::http();
    let settings = tracing_settings(
        "type: Zipkin, zipkin: {enable128BitTraceId: true, disableSharedSpanContext: true}",
        "",
    );
    let Some(gateway) = start_on_envoy(&settings, &collector.backend("collector")) else { return };
    gateway.get_ten_times("/x", "");
    let calls = collector.until(|call| call.path == "/api/v2/spans" && call.contains("\"SERVER\""));
    let spans: serde_json::Value = serde_json::from_slice(&calls.last().unwrap().body).unwrap();
    assert_eq!(spans[0]["traceId"].as_str().map(str::len), Some(32), "{spans}");
    assert!(spans.as_array().unwrap().iter().all(|span| span.get("shared").is_none()), "{spans}");
}

/// Datadog's protocol.
#[test]
fn spans_go_to_datadog() {
    let collector = Collector::http();
    let settings =
        tracing_settings("type: Datadog, serviceName: shop", "tags: {asked: \"for %REQ(:PATH)%\"}");
    let Some(gateway) = start_on_envoy(&settings, &collector.backend("collector")) else { return };
    gateway.get_ten_times("/x", "");
    let calls = collector.until(|call| call.path.ends_with("/traces") && call.contains("for /x"));
    assert!(calls.last().unwrap().contains("shop"));
}

#[test]
fn zipkin_and_datadog_get_no_credential_from_a_query() {
    let policy = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{params: [key]}]}";
    let route =
        manifests::secured_route("key", policy) + &manifests::secret("keys", &[("client", "hunter2")]);
    for provider in ["type: Zipkin", "type: Datadog"] {
        let collector = Collector::http();
        let manifests = collector.backend("collector") + &route;
        let Some(gateway) = start_on_envoy(&tracing_settings(provider, ""), &manifests) else { return };
        gateway.get_ten_times("/key?a=1&key=hunter2", "");
        let calls = collector.until(|call| call.contains("/key?a=1"));
        assert!(!calls.iter().any(|call| call.contains("hunter2")), "{provider}");
    }
}

/// `translate --to xds` prints every telemetry extension that these settings configure.
#[test]
fn telemetry_configuration_can_be_printed() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    let collector = Collector::grpc();
    let traced = tracing_settings(
        "type: OpenTelemetry, openTelemetry: {resourceAttributes: {a: b}, sampler: {type: ParentBasedTraceIdRatio}}",
        "tags: {asked: \"%REQ(:PATH)%\"}",
    );
    let backend = "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: collector}]";
    let other_telemetry = format!(
        "{{telemetry: {{requestID: {{tracing: Pack}}, metrics: {{enableGRPCStats: true}}, accessLog: {{settings: [{{matches: \
         [\"true\"], sinks: [{{type: ALS, als: {{type: HTTP, {backend}, http: {{responseHeaders: [x-told], responseTrailers: [x-sum]}}}}}}, {{type: OpenTelemetry, openTelemetry: {{{backend}}}}}]}}]}}, "
    );
    let settings = traced.replace("{telemetry: {", &other_telemetry);
    let resources = configured_gateway::gateway_manifests(&settings, 8080);
    fs::write(&file, resources + &collector.backend("collector")).unwrap();
    let printed = output(["translate", "--to", "xds", file.to_str().unwrap()]);
    let text = String::from_utf8_lossy(&printed.stdout).into_owned();
    assert!(printed.status.success(), "{printed:?}");
    for name in [
        "trace_id_ratio_based",
        "resource_detectors.static_config",
        "envoy.access_loggers.http_grpc",
        "additional_response_headers_to_log",
        "additional_response_trailers_to_log",
        "envoy.access_loggers.open_telemetry",
        "UuidRequestIdConfig",
        "envoy.filters.http.grpc_stats",
    ] {
        assert!(text.contains(name), "{name} is not in {text}");
    }
}

/// Requests are served while the collector is unreachable.
#[test]
fn a_missing_collector_breaks_nothing() {
    let Some(gateway) = start_on_envoy(&tracing_settings("type: OpenTelemetry", ""), "") else { return };
    gateway.get_ten_times("/x", "");
}

/// If so configured, the fifteenth character of a request ID marks a traced request, and sampling is derived from
/// the ID. Otherwise every request is traced.
#[test]
fn request_ids_mark_and_decide_tracing() {
    // Envoy replaces the UUID's version digit, 4, by 9 in a sampled request.
    for (setting, mark) in [("PackAndSample", '9'), ("Sample", '4'), ("Pack", '4'), ("Disable", '4')] {
        let response = get_with_tracing(setting, "", None);
        let Some(response) = response else { return };
        let response: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
        let identifier = response["headers"]["x-request-id"].as_str().unwrap();
        assert_eq!(identifier.chars().nth(14), Some(mark), "{setting}: {identifier}");
    }
    for setting in ["Pack", "Disable"] {
        get_with_tracing(setting, "samplingRate: 0", Some("GET"));
    }
}

/// Sends requests with this `requestID.tracing` mode and these sampling settings. If `span_text` is given, waits
/// until the collector receives a span that contains it.
fn get_with_tracing(setting: &str, sampling: &str, span_text: Option<&str>) -> Option<http::Response> {
    let collector = Collector::grpc();
    let with_request_id = format!("{{telemetry: {{requestID: {{tracing: {setting}}}, ");
    let settings =
        tracing_settings("type: OpenTelemetry", sampling).replace("{telemetry: {", &with_request_id);
    let gateway = start_on_envoy(&settings, &collector.backend("collector"))?;
    gateway.get_ten_times("/x", "");
    if let Some(text) = span_text {
        let _ = collector.until(|call| call.contains(text));
    }
    Some(gateway.get("/x", ""))
}

/// Logs are sent to services by both protocols, where their conditions hold.
#[test]
fn access_logs_are_sent_to_services() {
    let collector = Collector::grpc();
    let backend = "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: collector}]";
    let settings = format!(
        "{{telemetry: {{accessLog: {{settings: [\
           {{matches: [\"response.code == 404\"], sinks: [{{type: ALS, als: {{type: HTTP, logName: shop-log, {backend}, \
             http: {{requestHeaders: [x-who]}}}}}}]}}, \
           {{type: Listener, sinks: [{{type: ALS, als: {{type: TCP, {backend}}}}}]}}, \
           {{format: {{text: \"asked for %REQ(:PATH)%\", json: {{status: \"got %RESPONSE_CODE%\"}}}}, \
             sinks: [{{type: OpenTelemetry, openTelemetry: {{{backend}, headers: [{{name: x-key, value: k1}}], \
             resourceAttributes: {{region: north}}}}}}]}}]}}}}}}"
    );
    let Some(gateway) = start_on_envoy(&settings, &collector.backend("collector")) else { return };
    assert_eq!(gateway.get("/x", "X-Who: somebody\r\n").status, 200);
    assert_eq!(gateway.get("/none", "X-Who: stranger\r\n").status, 404);
    let als_path = "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs";
    let otlp_path = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
    let mut expected = [
        (als_path, "shop-log", "stranger"),
        (als_path, "default/p", "127.0.0.1"),
        (otlp_path, "asked for /none", "got 404"),
    ]
    .to_vec();
    let missing = std::cell::RefCell::new(&mut expected);
    let calls = collector.until(|call| {
        let mut missing = missing.borrow_mut();
        missing
            .retain(|(path, one, other)| !(call.path == *path && call.contains(one) && call.contains(other)));
        missing.is_empty()
    });
    let shop_calls: Vec<_> = calls.iter().filter(|call| call.contains("shop-log")).collect();
    assert!(shop_calls.iter().all(|call| !call.contains("somebody")), "only failures are sent");
    let records: Vec<_> = calls.iter().filter(|call| call.path == otlp_path).collect();
    assert!(records.iter().all(|call| call.contains("north") && call.headers.contains("x-key: k1\n")));
}
