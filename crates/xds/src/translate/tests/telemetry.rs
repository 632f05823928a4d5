//! Envoy-only telemetry settings appear in the right resources.

use portcullis_model::{
    Exposition, ListenerOptions, Sampler, SamplingFraction, SpanNames, Statistics, Tag, Tracer, Tracing,
};
use serde_json::{Value, json};

use super::*;

/// The first port's connection manager, the clusters and the virtual hosts as JSON, for a model with these
/// settings.
fn as_json(translator: &mut Translator, options: ListenerOptions) -> [Value; 3] {
    let mut model = model();
    let with_options = Listener { tuning: Arc::new(options), ..Listener::clone(&listener(1, "/a")) };
    model.ports = [(address(1), Port { listeners: vec![Arc::new(with_options)].into() }.into())].into();
    let snapshot = translator.update(&Arc::new(model)).clone();
    let resources_json = |kind| {
        let as_json = snapshot.of(kind).map(|resource| resource.json().expect("convert to JSON"));
        as_json.collect::<Value>()
    };
    [
        resources_json(ResourceType::Listener)[0]["filter_chains"][0]["filters"][0]["typed_config"].clone(),
        resources_json(ResourceType::Cluster),
        resources_json(ResourceType::Routes)[0]["virtual_hosts"].clone(),
    ]
}

fn tracing() -> Tracing {
    let format = |text: &str| portcullis_model::FormatString::new(text).expect("a valid value");
    Tracing {
        collector: cluster(5),
        tracer: Tracer::OpenTelemetry {
            headers: vec![(portcullis_model::HeaderName::new("x-key").expect("a valid value"), "k".into())],
            attributes: [("b".into(), "2".into()), ("a".into(), "1".into())].into(),
            sampler: SamplingFraction::new(1, 8)
                .map(|share| Sampler::ByParent(Box::new(Sampler::ByTraceId(share)))),
        },
        service_name: "shop".into(),
        client_share: SamplingFraction::NONE,
        random_share: SamplingFraction::new(1, 4).expect("a valid value"),
        overall_share: SamplingFraction::ALL,
        tags: [("path".into(), Tag::Formatted(format("%REQ(:PATH)%")))].into(),
        span_names: Some(SpanNames { request: format("served"), attempt: format("tried") }),
    }
}

/// The collector's cluster exists only while a listener uses it.
#[test]
fn traces_go_to_a_cluster() {
    let mut translator = Translator::new(Settings::default());
    let options = ListenerOptions { tracing: Some(tracing()), ..ListenerOptions::default() };
    let [manager, clusters, _] = as_json(&mut translator, options);
    let name = "http1:Service/default/Service-5:80";
    let percent = |value: f64| json!({ "value": value });
    let traced = &manager["tracing"];
    assert_eq!(traced["client_sampling"], json!({}));
    assert_eq!(traced["random_sampling"], percent(25.0));
    assert_eq!(traced["overall_sampling"], percent(100.0));
    let path = concat!(
        r#"%COALESCE({"operators":[{"command":"METADATA","param":"DYNAMIC:portcullis.secret_parameters:path"},"#,
        r#"{"command":"REQ","param":":path"}]})%"#
    );
    let key = json!({ "key": "portcullis.secret_parameters", "path": [{ "key": "path" }] });
    let url = json!({ "tag": "http.url", "metadata": { "kind": { "request": {} }, "metadata_key": key } });
    assert_eq!(traced["custom_tags"], json!([{ "tag": "path", "value": path }, url]));
    assert_eq!((&traced["operation"], &traced["upstream_operation"]), (&json!("served"), &json!("tried")));
    let provider = &traced["provider"]["typed_config"];
    assert_eq!(provider["service_name"], "shop");
    assert_eq!(
        provider["grpc_service"],
        json!({
            "envoy_grpc": { "cluster_name": name, "authority": "Service-5.default" },
            "initial_metadata": [{ "key": "x-key", "value": "k" }],
        })
    );
    assert_eq!(
        provider["resource_detectors"][0]["typed_config"]["attributes"],
        json!({ "a": "1", "b": "2" })
    );
    let sampler = &provider["sampler"]["typed_config"]["wrapped_sampler"]["typed_config"];
    let share = json!({ "numerator": 125_000, "denominator": "MILLION" });
    assert_eq!(sampler["sampling_percentage"], share);
    let has_collector =
        |clusters: &Value| clusters.as_array().is_some_and(|all| all.iter().any(|one| one["name"] == name));
    assert!(has_collector(&clusters));
    let [manager, clusters, _] = as_json(&mut translator, ListenerOptions::default());
    assert_eq!(manager.get("tracing"), None);
    assert!(!has_collector(&clusters));
}

#[test]
fn requests_are_counted_by_route_unless_metrics_are_disabled() {
    for (exposition, logger) in
        [(None, json!("envoy.access_loggers.stats")), (Some(Exposition::Hidden), Value::Null)]
    {
        let options = ListenerOptions { exposition, ..ListenerOptions::default() };
        let [manager, ..] = as_json(&mut Translator::new(Settings::default()), options);
        assert_eq!(manager["access_log"][0]["name"], logger);
    }
}

/// The clusters and virtual hosts are updated although no route changes.
#[test]
fn statistics_are_configured_on_clusters_and_virtual_hosts() {
    let mut translator = Translator::new(Settings::default());
    let tracked_stats = |clusters: &Value| {
        let cluster =
            clusters.as_array().and_then(|all| all.iter().find(|one| one["name"] != names::NO_ENDPOINTS));
        cluster.and_then(|one| one.get("track_cluster_stats").cloned())
    };
    let [_, clusters, hosts] = as_json(&mut translator, ListenerOptions::default());
    assert_eq!((tracked_stats(&clusters), hosts[0].get("virtual_clusters")), (None, None));
    let statistics =
        Statistics { hosts: true, endpoints: true, sizes: true, calls: true, circuit_breakers: true };
    let [manager, clusters, hosts] =
        as_json(&mut translator, ListenerOptions { statistics, ..ListenerOptions::default() });
    let all = json!({ "per_endpoint_stats": true, "request_response_sizes": true });
    assert_eq!(tracked_stats(&clusters), Some(all));
    assert_eq!(hosts[0]["virtual_clusters"][0]["name"], hosts[0]["name"]);
    assert_eq!(manager["http_filters"][3]["name"], "envoy.filters.http.grpc_stats");
}
