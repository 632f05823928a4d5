//! EnvoyProxy settings on Envoy: filter order, metrics, tracing and log sinks.

use std::fs;
use std::process::Command;

use portcullis_e2e::governed::{self, ConfiguredGateway, tracing};
use portcullis_e2e::program::output;
use portcullis_e2e::{Collector, http};

/// `None` if Envoy is unavailable.
fn by_envoy(settings: &str, others: &str) -> Option<ConfiguredGateway> {
    Some(ConfiguredGateway::by(Some(&portcullis_envoy::for_test()?), settings, others))
}

/// Denied calls are counted by service and method only if the statistics filter runs before authorization.
#[test]
fn filter_order_moves_filters() {
    let counts = "telemetry: {metrics: {enableGRPCStats: true}}";
    let moved = "filterOrder: [{name: envoy.filters.http.grpc_stats, before: envoy.filters.http.ext_authz}]";
    let refused = "envoy_grpc_bridge_service=\"shop_Refused\"";
    for (settings, is_counted) in [(format!("{{{counts}}}"), false), (format!("{{{counts}, {moved}}}"), true)]
    {
        let Some(world) = by_envoy(&settings, "") else { return };
        let call = "Content-Type: application/grpc\r\n";
        assert_eq!(world.get("/shop.Refused/Buy", call).header("grpc-status"), Some("14"));
        let metrics = world.metrics_with("envoy_cluster_ext_authz_error{");
        assert_eq!(metrics.contains(refused), is_counted, "{settings}: {metrics}");
    }
}

/// Each kind of statistics exists only where it is enabled.
#[test]
fn only_enabled_statistics_exist() {
    let kinds = [
        ("enableVirtualHostStats", "envoy_vhost_vcluster_upstream_rq"),
        ("enablePerEndpointStats", "envoy_cluster_endpoint_rq_total"),
        ("enableRequestResponseSizesStats", "envoy_cluster_upstream_rq_headers_size"),
    ];
    for (chosen, _) in kinds {
        let Some(world) = by_envoy(&format!("{{telemetry: {{metrics: {{{chosen}: true}}}}}}"), "") else {
            return;
        };
        assert_eq!(world.get("/x", "").status, 200);
        for (kind, metric) in kinds {
            if kind == chosen {
                world.metrics_with(metric);
            } else {
                assert!(!world.metrics().contains(metric), "{chosen}: {metric}");
            }
        }
    }
}

/// Matching metrics and the required ones are kept; the rest are dropped.
#[test]
fn only_matching_metrics_are_kept() {
    let settings = "{telemetry: {metrics: {matches: [{type: Prefix, value: http.http.}, {type: RegularExpression, \
                    value: \"server\\\\.(live|state)\"}]}}}";
    let Some(world) = by_envoy(settings, "") else { return };
    assert_eq!(world.get("/x", "").status, 200);
    let metrics = world.metrics_with("envoy_http_downstream_rq_total{");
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
/// The native proxy does the same, with gzip.
#[test]
fn metrics_exposition_follows_its_settings() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (ours, envoy) = (None, Some(&*envoy));
    for (engine, kind, coding) in [
        (ours, "Gzip, gzip: {}", "gzip"),
        (envoy, "Gzip, gzip: {}", "gzip"),
        (envoy, "Brotli, brotli: {}", "br"),
        (envoy, "Zstd, zstd: {}", "zstd"),
    ] {
        let settings = format!(
            "{{telemetry: {{metrics: {{prometheus: {{compression: {{type: {kind}, minContentLength: 1k}}}}}}}}}}"
        );
        let world = ConfiguredGateway::by(engine, &settings, "");
        let metric = engine.map_or("portcullis_connections_total", |_| "envoy_server_live");
        let url = format!("http://{}/metrics", world.running.admin);
        let curl = Command::new("curl").args(["-si", "--noproxy", "*", "--compressed", &url]).output();
        let reported = String::from_utf8(curl.unwrap().stdout).unwrap();
        assert!(
            reported.contains(&format!("content-encoding: {coding}\r\n")) && reported.contains(metric),
            "{reported}"
        );
        assert!(world.metrics().contains(metric));
    }
    for engine in [ours, envoy] {
        let world =
            ConfiguredGateway::by(engine, "{telemetry: {metrics: {prometheus: {disable: true}}}}", "");
        let status = |path| world.running.admin_get(path).unwrap().status;
        assert_eq!(["/metrics", "/readyz", "/livez"].map(status), [404, 200, 200]);
    }
}

/// Zipkin's JSON protocol, with the configured ID width and a separate span per attempt.
#[test]
fn spans_go_to_zipkin() {
    let collector = Collector::http();
    let settings =
        tracing("type: Zipkin, zipkin: {enable128BitTraceId: true, disableSharedSpanContext: true}", "");
    let Some(world) = by_envoy(&settings, &collector.backend("collector")) else { return };
    world.get_ten_times("/x", "");
    let reported =
        collector.until(|reported| reported.path == "/api/v2/spans" && reported.contains("\"SERVER\""));
    let spans: serde_json::Value = serde_json::from_slice(&reported.last().unwrap().body).unwrap();
    assert_eq!(spans[0]["traceId"].as_str().map(str::len), Some(32), "{spans}");
    assert!(spans.as_array().unwrap().iter().all(|span| span.get("shared").is_none()), "{spans}");
}

/// Datadog's protocol.
#[test]
fn spans_go_to_datadog() {
    let collector = Collector::http();
    let settings = tracing("type: Datadog, serviceName: shop", "tags: {asked: \"for %REQ(:PATH)%\"}");
    let Some(world) = by_envoy(&settings, &collector.backend("collector")) else { return };
    world.get_ten_times("/x", "");
    let reported =
        collector.until(|reported| reported.path.ends_with("/traces") && reported.contains("for /x"));
    assert!(reported.last().unwrap().contains("shop"));
}

/// `translate` can print this configuration.
#[test]
fn telemetry_configuration_can_be_printed() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    let collector = Collector::grpc();
    let traced = tracing(
        "type: OpenTelemetry, openTelemetry: {resourceAttributes: {a: b}, sampler: {type: ParentBasedTraceIdRatio}}",
        "tags: {asked: \"%REQ(:PATH)%\"}",
    );
    let backend = "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: collector}]";
    let more = format!(
        "{{telemetry: {{requestID: {{tracing: Pack}}, metrics: {{enableGRPCStats: true}}, accessLog: {{settings: [{{matches: \
         [\"true\"], sinks: [{{type: ALS, als: {{type: HTTP, {backend}, http: {{responseHeaders: [x-told], responseTrailers: [x-sum]}}}}}}, {{type: OpenTelemetry, openTelemetry: {{{backend}}}}}]}}]}}, "
    );
    let settings = traced.replace("{telemetry: {", &more);
    let resources = governed::resources(&settings, 8080);
    fs::write(&file, resources + &collector.backend("collector")).unwrap();
    let shown = output(["translate", "--to", "xds", file.to_str().unwrap()]);
    let text = String::from_utf8_lossy(&shown.stdout).into_owned();
    assert!(shown.status.success(), "{shown:?}");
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
    let Some(world) = by_envoy(&tracing("type: OpenTelemetry", ""), "") else { return };
    world.get_ten_times("/x", "");
}

/// If so configured, the fifteenth character of a request ID marks a traced request, and sampling is derived from
/// the ID. Otherwise every request is traced.
#[test]
fn request_ids_mark_and_decide_tracing() {
    for (chosen, mark) in [("PackAndSample", '9'), ("Sample", '4'), ("Pack", '4'), ("Disable", '4')] {
        let response = traced_as(chosen, "", None);
        let Some(response) = response else { return };
        let response: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
        let identifier = response["headers"]["x-request-id"].as_str().unwrap();
        assert_eq!(identifier.chars().nth(14), Some(mark), "{chosen}: {identifier}");
    }
    for chosen in ["Pack", "Disable"] {
        traced_as(chosen, "samplingRate: 0", Some("GET"));
    }
}

/// Sends requests with these request ID settings until the collector receives a span, if one is expected.
fn traced_as(chosen: &str, shares: &str, reported: Option<&str>) -> Option<http::Response> {
    let collector = Collector::grpc();
    let identified = format!("{{telemetry: {{requestID: {{tracing: {chosen}}}, ");
    let settings = tracing("type: OpenTelemetry", shares).replace("{telemetry: {", &identified);
    let world = by_envoy(&settings, &collector.backend("collector"))?;
    world.get_ten_times("/x", "");
    if let Some(text) = reported {
        let _ = collector.until(|reported| reported.contains(text));
    }
    Some(world.get("/x", ""))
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
    let Some(world) = by_envoy(&settings, &collector.backend("collector")) else { return };
    assert_eq!(world.get("/x", "X-Who: somebody\r\n").status, 200);
    assert_eq!(world.get("/none", "X-Who: stranger\r\n").status, 404);
    let of_envoy = "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs";
    let of_records = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
    let mut expected = [
        (of_envoy, "shop-log", "stranger"),
        (of_envoy, "default/p", "127.0.0.1"),
        (of_records, "asked for /none", "got 404"),
    ]
    .to_vec();
    let left = std::cell::RefCell::new(&mut expected);
    let reported = collector.until(|reported| {
        let mut left = left.borrow_mut();
        left.retain(|(path, one, other)| {
            !(reported.path == *path && reported.contains(one) && reported.contains(other))
        });
        left.is_empty()
    });
    let of_shop: Vec<_> = reported.iter().filter(|reported| reported.contains("shop-log")).collect();
    assert!(of_shop.iter().all(|reported| !reported.contains("somebody")), "only failures are sent");
    let records: Vec<_> = reported.iter().filter(|reported| reported.path == of_records).collect();
    assert!(
        records.iter().all(|reported| reported.contains("north") && reported.headers.contains("x-key: k1\n"))
    );
}
