//! Both engines export the same OpenTelemetry data for the same EnvoyProxy.

mod message;

use std::time::SystemTime;

use portcullis_e2e::configured_gateway::{COLLECTOR_REFS, ConfiguredGateway, tracing_settings};
use portcullis_e2e::{CollectedRequest, Collector, http, manifests, ports};

use message::Message;

/// The protobuf field numbers that lead from an export request to its records, spans or metrics, and to its
/// resource attributes.
const ITEMS: &[u64] = &[1, 2, 2];
const RESOURCE: &[u64] = &[1, 1, 1];
/// Field numbers of `Span`.
const TRACE_ID: &[u64] = &[1];
const SPAN_ID: &[u64] = &[2];
const PARENT: &[u64] = &[4];
const NAME: &[u64] = &[5];
const KIND: &[u64] = &[6];
const TAGS: &[u64] = &[9];
/// The path to the string body of a `LogRecord`.
const LOG_BODY: &[u64] = &[5, 1];

/// Settings that all sinks here share.
const SINK_SETTINGS: &str = "headers: [{name: X-Key, value: k1}], resourceAttributes: {region: north}";
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CALLER: &str = "b7ad6b7169203331";

/// The native proxy and then Envoy, each with a collector.
fn engines(settings: &str) -> impl Iterator<Item = (ConfiguredGateway, Collector)> {
    engines_with(settings, "")
}

fn engines_with(settings: &str, manifests: &str) -> impl Iterator<Item = (ConfiguredGateway, Collector)> {
    std::iter::once(None).chain(portcullis_envoy::for_test().map(Some)).map(move |envoy| {
        println!("served by {envoy:?}");
        let collector = Collector::grpc();
        let manifests = collector.backend("collector") + manifests;
        (ConfiguredGateway::start(envoy.as_deref(), settings, &manifests), collector)
    })
}

/// The export request that contains the wanted item, and all items received until then.
fn until(collector: &Collector, expected: impl Fn(&Message) -> bool) -> (CollectedRequest, Vec<Message>) {
    let mut calls = collector.until(|call| Message::of(call).all(ITEMS).iter().any(&expected));
    let items = calls.iter().flat_map(|call| Message::of(call).all(ITEMS)).collect();
    (calls.pop().unwrap(), items)
}

fn assert_sink_settings(call: &CollectedRequest, service: &str) {
    assert_eq!(call.path, format!("/opentelemetry.proto.collector.{service}/Export"));
    assert!(call.headers.contains("x-key: k1\n"), "{}", call.headers);
    assert_eq!(Message::of(call).attributes(RESOURCE)["region"], "north");
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos().try_into().unwrap()
}

fn is_span_for(span: &Message, path: &str) -> bool {
    span.attributes(TAGS).get("http.url") == Some(&format!("http://a.test{path}"))
}

#[test]
fn spans_have_the_configured_attributes() {
    let settings = tracing_settings(
        &format!("type: OpenTelemetry, serviceName: shop, openTelemetry: {{{SINK_SETTINGS}}}"),
        "tags: {asked: \"for %REQ(:PATH)%\"}, spanName: {client: \"served %REQ(:METHOD)%\", server: \"tried once\"}, \
         customTags: {place: {type: Literal, literal: {value: here}}, \
                      who: {type: RequestHeader, requestHeader: {name: X-Who}}, \
                      none: {type: RequestHeader, requestHeader: {name: X-None, defaultValue: nobody}}, \
                      home: {type: Environment, environment: {name: NO_SUCH_VARIABLE, defaultValue: homeless}}}",
    );
    for (gateway, collector) in engines(&settings) {
        gateway.get_ten_times("/x", "X-Who: somebody\r\n");
        let (call, spans) = until(&collector, |span| span.text(NAME) == "served GET");
        assert_sink_settings(&call, "trace.v1.TraceService");
        assert_eq!(Message::of(&call).attributes(RESOURCE)["service.name"], "shop");
        assert!(spans.iter().any(|span| span.text(NAME) == "tried once"));
        let tags = spans.iter().find(|span| is_span_for(span, "/x")).unwrap().attributes(TAGS);
        assert_eq!(
            ["asked", "place", "who", "none", "home", "http.method", "peer.address"].map(|name| &tags[name]),
            ["for /x", "here", "somebody", "nobody", "homeless", "GET", "127.0.0.1"]
        );
    }
}

#[test]
fn spans_end_a_query_before_its_credential() {
    let settings = tracing_settings("type: OpenTelemetry", "tags: {asked: \"%REQ(:PATH)%\"}");
    let policy = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{params: [key]}]}";
    let route =
        manifests::secured_route("key", policy) + &manifests::secret("keys", &[("client", "hunter2")]);
    for (gateway, collector) in engines_with(&settings, &route) {
        gateway.get_ten_times("/key?a=1&key=hunter2", "");
        let (call, spans) = until(&collector, |span| span.number(KIND) == 2);
        let tags = spans.iter().find(|span| span.number(KIND) == 2).unwrap().attributes(TAGS);
        let url = tags["http.url"].trim_start_matches("http://a.test");
        assert_eq!([url, &tags["asked"]], ["/key?a=1&key="; 2]);
        assert!(!call.contains("hunter2"));
    }
}

/// The spans of the client, the request, the attempt and the backend form one parent chain.
#[test]
fn trace_context_is_propagated() {
    for (gateway, collector) in engines(&tracing_settings("type: OpenTelemetry", "")) {
        let before = now();
        let response = gateway.get("/x?delay=50ms", &format!("traceparent: 00-{TRACE}-{CALLER}-01\r\n"));
        gateway.get_ten_times("/x/later", "");
        let (_, spans) = until(&collector, |span| is_span_for(span, "/x/later"));
        let child_of = |parent: &str| spans.iter().find(|span| span.hex(PARENT) == parent).unwrap();
        let request = child_of(CALLER);
        let attempt = child_of(&request.hex(SPAN_ID));
        assert_eq!([request, attempt].map(|span| span.hex(TRACE_ID)), [TRACE; 2]);
        assert_eq!([request, attempt].map(|span| span.number(KIND)), [2, 3], "server and client");
        let seen: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
        assert_eq!(seen["headers"]["traceparent"], format!("00-{TRACE}-{}-01", attempt.hex(SPAN_ID)));
        // Fields 7 and 8 are the start and end time, in nanoseconds.
        let (start, end) = (request.number(&[7]), request.number(&[8]));
        assert!([before - 1_000_000, start, end - 49_000_000, now()].is_sorted(), "{before} {start} {end}");
    }
}

/// A sampling rate of zero traces only clients that request it, if that is allowed.
#[test]
fn requests_are_traced_at_the_sampling_rate() {
    let settings =
        tracing_settings("type: OpenTelemetry", "samplingRate: 0, clientSamplingFraction: {numerator: 100}");
    for (gateway, collector) in engines(&settings) {
        gateway.get_ten_times("/x/plain", "");
        gateway.get_ten_times("/x/forced", "X-Client-Trace-Id: t\r\n");
        let (call, spans) = until(&collector, |span| is_span_for(span, "/x/forced"));
        assert!(!spans.iter().any(|span| is_span_for(span, "/x/plain")));
        let service = &Message::of(&call).attributes(RESOURCE)["service.name"];
        assert_eq!(service, "web.default", "the Gateway is the service, unless it is named");
    }
}

#[test]
fn a_sampler_overrides_the_sampling_rate() {
    let settings =
        tracing_settings("type: OpenTelemetry, openTelemetry: {sampler: {type: ParentBasedAlwaysOff}}", "");
    for (gateway, collector) in engines(&settings) {
        gateway.get_ten_times("/x/plain", "");
        gateway.get_ten_times("/x/unwanted", &format!("traceparent: 00-{TRACE}-{CALLER}-00\r\n"));
        gateway.get_ten_times("/x/wanted", &format!("traceparent: 00-{TRACE}-{CALLER}-01\r\n"));
        let (_, spans) = until(&collector, |span| is_span_for(span, "/x/wanted"));
        assert!(!spans.iter().any(|span| is_span_for(span, "/x/plain") || is_span_for(span, "/x/unwanted")));
    }
}

fn logging(sink: &str) -> String {
    format!(
        "{{telemetry: {{accessLog: {{settings: [{{sinks: [{{type: OpenTelemetry, openTelemetry: {{{sink}}}}}], format: \
         {{text: \"asked for %REQ(:PATH)%\", json: {{outcome: \"%REQ(X-WHO)% got %RESPONSE_CODE%\"}}}}}}]}}}}}}"
    )
}

#[test]
fn access_logs_are_sent_as_records() {
    for (gateway, collector) in engines(&logging(&format!("{COLLECTOR_REFS}, {SINK_SETTINGS}"))) {
        assert_eq!(gateway.get("/none", "X-Who: stranger\r\n").status, 404);
        let (call, records) = until(&collector, |_| true);
        assert_sink_settings(&call, "logs.v1.LogsService");
        assert_eq!(Message::of(&call).attributes(RESOURCE)["log_name"], "default/p");
        assert_eq!(records[0].text(LOG_BODY), "asked for /none");
        // Field 6 of a `LogRecord` is its attributes.
        assert_eq!(records[0].attributes(&[6])["outcome"], "stranger got 404");
    }
}

/// Sends ten requests, and one more after those are exported.
#[test]
fn metrics_are_exported_as_cumulative_or_delta() {
    // In OTLP's AggregationTemporality, 1 is delta and 2 is cumulative.
    for (deltas, temporality, expected) in [(false, 2, 11), (true, 1, 1)] {
        let settings = format!(
            "{{telemetry: {{metrics: {{sinks: [{{type: OpenTelemetry, openTelemetry: {{{COLLECTOR_REFS}, {SINK_SETTINGS}, \
             reportCountersAsDeltas: {deltas}, reportHistogramsAsDeltas: {deltas}}}}}]}}}}}}"
        );
        let names = [
            ["portcullis_requests_total", "portcullis_request_duration_seconds"],
            ["http.downstream_rq_total", "http.downstream_rq_time"],
        ];
        for ((gateway, collector), names) in engines(&settings).zip(names) {
            let counts = |call: &CollectedRequest| {
                // The field numbers (data, count, labels) of a Sum and of a Histogram.
                [(7, 6, 7), (9, 4, 9)]
                    .into_iter()
                    .zip(names)
                    .map(|(at, name)| count_and_temporality(call, name, at))
                    .collect::<Vec<_>>()
            };
            gateway.get_ten_times("/x", "");
            let mut so_far = 0;
            while so_far < 10 {
                so_far = counts(&until(&collector, |_| true).0)[0].0 + if deltas { so_far } else { 0 };
            }
            assert_eq!(gateway.get("/x", "").status, 200);
            let calls = collector.until(|call| counts(call) == [(expected, temporality); 2]);
            assert_sink_settings(calls.last().unwrap(), "metrics.v1.MetricsService");
        }
    }
}

#[test]
fn a_prefix_precedes_the_name_of_every_exported_metric() {
    let sink = format!("{{type: OpenTelemetry, openTelemetry: {{{COLLECTOR_REFS}, prefix: edge}}}}");
    let settings = format!("{{telemetry: {{metrics: {{sinks: [{sink}]}}}}}}");
    let counters = ["edge.portcullis_requests_total", "edge.http.downstream_rq_total"];
    for ((gateway, collector), counter) in engines(&settings).zip(counters) {
        assert_eq!(gateway.get("/x", "").status, 200);
        let names = |call: &CollectedRequest| -> Vec<String> {
            Message::of(call).all(ITEMS).iter().map(|metric| metric.text(&[1])).collect()
        };
        let calls = collector.until(|call| names(call).iter().any(|name| name == counter));
        let mut others = names(calls.last().unwrap());
        others.retain(|name| !name.starts_with("edge."));
        assert_eq!(others, [""; 0]);
    }
}

/// The request count and temporality of a metric, given the field numbers of its data and of its points' count and
/// labels.
fn count_and_temporality(
    call: &CollectedRequest,
    name: &str,
    (data, count, labels): (u64, u64, u64),
) -> (u64, u64) {
    let mut metrics = Message::of(call).all(ITEMS);
    metrics.retain(|metric| metric.text(&[1]) == name);
    let points = metrics.iter().flat_map(|metric| metric.all(&[data, 1]));
    // Envoy also counts requests for its metrics and health, under other labels.
    let client_points =
        points.filter(|point| point.attributes(&[labels]).values().all(|it| it == "http" || it == "ok"));
    (
        client_points.map(|point| point.number(&[count])).sum(),
        metrics.first().map_or(0, |it| it.number(&[data, 2])),
    )
}

#[test]
fn a_failed_export_is_counted_and_affects_no_request() {
    let nobody = manifests::service("nobody", ports::free());
    let gateway =
        ConfiguredGateway::start(None, &logging("backendRefs: [{name: nobody, port: 80}]"), &nobody);
    gateway.get_ten_times("/x", "");
    gateway.wait_for_metrics("portcullis_telemetry_lost_total 10\n");
}

#[test]
fn a_proxy_flushes_on_shutdown() {
    let collector = Collector::grpc();
    let mut gateway =
        ConfiguredGateway::start(None, &logging(COLLECTOR_REFS), &collector.backend("collector"));
    assert_eq!(gateway.get("/x/last", "").status, 200);
    gateway.process.terminate();
    assert_eq!(gateway.process.wait(), Some(0));
    assert_eq!(until(&collector, |_| true).1[0].text(LOG_BODY), "asked for /x/last");
}

/// The key is the `X-Key` header sent to the collector. It changes while a request waits for its body.
#[test]
fn a_request_that_outlasts_a_key_is_exported_with_the_new_one() {
    let collector = Collector::grpc();
    let gateway = ConfiguredGateway::start(
        None,
        &logging(&format!("{COLLECTOR_REFS}, {SINK_SETTINGS}")),
        &collector.backend("collector"),
    );
    let mut open = http::Connection::open(gateway.address).unwrap();
    open.send(b"POST /x/long HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\n\r\n").unwrap();
    let has_new_key = || {
        gateway.get_ten_times("/x", "");
        until(&collector, |_| true).0.headers.contains("x-key: k2\n")
    };
    assert!(!has_new_key());
    gateway.replace_in_manifests("value: k1", "value: k2");
    assert!((0..30).any(|_| has_new_key()));
    open.send(b"x").unwrap();
    let (call, _) = until(&collector, |record| record.text(LOG_BODY) == "asked for /x/long");
    assert!(call.headers.contains("x-key: k2\n"), "{}", call.headers);
}
