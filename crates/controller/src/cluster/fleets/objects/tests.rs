//! EnvoyProxy telemetry: a fleet's Envoys get the same configuration as the one of `run --envoy`, and a bootstrap
//! change rolls the pods.

use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_controller_core::bootstrap;
use portcullis_model::{Model, UpstreamScope};
use portcullis_resolve::{Engine, Resolver, process_metric_collectors, process_settings};
use portcullis_store::Store;
use portcullis_xds::{BootstrapChange, Translator, changed_bootstrap};
use serde_json::Value;

use super::*;

/// A Gateway whose telemetry is entirely set by an EnvoyProxy.
const OBJECTS: &str = include_str!("telemetry.yaml");

struct Offline {
    store: Store,
    resolver: Resolver,
}

fn offline(engine: Engine, objects: &str) -> Offline {
    let mut loaded = portcullis_files::read("all.yaml".as_ref(), objects.as_bytes());
    assert!(loaded.diagnostics.is_empty(), "{:?}", loaded.diagnostics);
    let mut store = Store::new();
    store.apply(loaded.take_changes());
    Offline { resolver: Resolver::new(engine.assuming_bound(), &store), store }
}

fn resolved_for_fleets(objects: &str) -> Offline {
    offline(bootstrap::with_validation(Engine::envoy_fleets(UpstreamScope::Anywhere)), objects)
}

fn gateway() -> ObjectKey {
    ObjectKey::new(Kind::Gateway, "default", "web")
}

/// The xDS form of a model's only listener and of its clusters.
fn translated(model: Model) -> (Value, Value) {
    let mut translator = Translator::new(Settings::default());
    let snapshot = translator.update(&Arc::new(model)).clone();
    let all = |kind| snapshot.of(kind).map(|resource| resource.json().unwrap()).collect::<Vec<Value>>();
    let listeners = all(ResourceType::Listener);
    assert_eq!(listeners.len(), 1);
    (listeners[0].clone(), all(ResourceType::Cluster).into())
}

#[test]
fn fleet_and_local_listeners_have_the_same_telemetry() {
    let run = offline(bootstrap::engine(), OBJECTS);
    let fleets = resolved_for_fleets(OBJECTS);
    let (local, local_clusters) = translated(Model::clone(&run.resolver.resolved().model));
    let model = &fleets.resolver.resolved().model;
    let origin = model.fleets.keys().next().unwrap();
    let (fleet, clusters) = translated(model.of_fleet(origin).unwrap());
    assert_eq!(fleet["access_log"], local["access_log"]);
    assert!(fleet["access_log"].to_string().contains("/tmp/connections"), "{fleet}");
    let manager = |listener: &Value| listener["filter_chains"][0]["filters"][0]["typed_config"].clone();
    let (fleet, local) = (manager(&fleet), manager(&local));
    for (part, options) in [
        ("access_log", "envoy.access_loggers.open_telemetry"),
        ("tracing", "http2:Service/default/otel:4317"),
        ("request_id_extension", "pack_trace_reason"),
        ("http_filters", "envoy.filters.http.grpc_stats"),
    ] {
        assert_eq!(fleet[part], local[part]);
        assert!(fleet[part].to_string().contains(options), "{part}: {fleet:#}");
    }
    assert_eq!(clusters, local_clusters);
    assert!(clusters.to_string().contains("per_endpoint_stats"), "{clusters:#}");
}

fn pod_settings() -> PodSettings {
    PodSettings {
        engine: FleetEngine::Envoy(Settings::default()),
        image: "envoy:1".to_owned(),
        own_image: "portcullis:1".to_owned(),
        platform_uids: false,
        host: "portcullis-xds".to_owned(),
        port: 18_000,
        proxy_args: Vec::new(),
        settings: Settings::default(),
        has_ipv6: false,
    }
}

/// The Deployment and the Envoy bootstrap of the fleet for these objects.
fn deployment_and_bootstrap(objects: &str) -> (Value, Value) {
    let offline = resolved_for_fleets(objects);
    let fleet_settings = offline.resolver.fleet_settings(&offline.store, &gateway()).unwrap();
    let fleet = Fleet {
        owner: gateway(),
        uid: "1".into(),
        class: "any".into(),
        namespace: "default".into(),
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        addresses: Vec::new(),
        ports: [].into(),
        settings: fleet_settings.settings.unwrap(),
    };
    let sinks = metric_sinks::of(&fleet_settings.metric_collectors, &Settings::default());
    let pod_inputs = pod_settings().pod_inputs(&fleet, sinks);
    let Program::Envoy(envoy) = &pod_inputs.program else { panic!("{pod_inputs:?}") };
    let bootstrap = serde_json::from_str(&envoy.bootstrap).unwrap();
    let manifests = cluster::generate(&fleet, &pod_inputs, &FleetDefaults::default()).manifests.unwrap();
    let deployment = manifests.into_iter().find(|manifest| manifest.resource.kind() == "Deployment");
    (deployment.unwrap().body, bootstrap)
}

/// The parts of a bootstrap that concern metrics: selection, exposition and sinks.
fn metrics_parts(bootstrap: &Value) -> [Value; 4] {
    let named = |list: &Value, name: &str| {
        list.as_array().into_iter().flatten().find(|one| one["name"] == name).cloned().unwrap_or_default()
    };
    let resources = &bootstrap["static_resources"];
    let observed = named(&resources["listeners"], "portcullis_observed");
    [
        bootstrap["stats_config"].clone(),
        observed["filter_chains"][0]["filters"][0]["typed_config"]["http_filters"].clone(),
        bootstrap["stats_sinks"].clone(),
        named(&resources["clusters"], "portcullis_metrics_0"),
    ]
}

#[test]
fn fleet_and_local_bootstraps_have_the_same_metrics_settings() {
    let run = offline(bootstrap::engine(), OBJECTS);
    let settings = process_settings(&run.store, &bootstrap::engine());
    let collectors = process_metric_collectors(&run.store, &bootstrap::engine());
    let sinks = metric_sinks::of(&collectors, &Settings::default());
    let local = metrics_parts(&bootstrap::started_with(settings.as_deref(), sinks).unwrap());
    let (_, fleet) = deployment_and_bootstrap(OBJECTS);
    let fleet = metrics_parts(&changed_bootstrap(&fleet, &BootstrapChange::Patch(Vec::new())).unwrap());
    assert_eq!(fleet, local);
    for (part, options) in
        fleet.iter().zip(["http.", "gzip", "portcullis_metrics_0", "Service/default/otel:4317"])
    {
        assert!(part.to_string().contains(options), "{options} is not in {part:#}");
    }
}

/// A setting in the bootstrap rolls the pods; one delivered over xDS does not.
#[test]
fn only_bootstrap_changes_roll_the_pods() {
    let digest = |objects: &str| {
        let annotations =
            deployment_and_bootstrap(objects).0["spec"]["template"]["metadata"]["annotations"].clone();
        annotations["portcullis.dev/bootstrap"].as_str().unwrap().to_owned()
    };
    let before = digest(OBJECTS);
    for (old, new) in [
        ("value: http.", "value: cluster."),
        ("type: Gzip", "type: Zstd"),
        ("4317}]}}]\n---", "4317}], reportCountersAsDeltas: true}}]\n---"),
        ("{name: otel, namespace", "{name: other, namespace"),
        ("  telemetry:\n", "  bootstrap: {type: Merge, value: 'stats_flush_interval: 3s'}\n  telemetry:\n"),
    ] {
        assert_ne!(OBJECTS.replace(old, new), OBJECTS, "{old}");
        assert_ne!(digest(&OBJECTS.replace(old, new)), before, "{new}");
    }
    for (old, new) in [("samplingRate: 10", "samplingRate: 20"), ("tracing: Pack", "tracing: Sample")] {
        assert_ne!(OBJECTS.replace(old, new), OBJECTS, "{old}");
        assert_eq!(digest(&OBJECTS.replace(old, new)), before, "{new}");
    }
}

#[test]
fn envoy_serves_probes_on_both_families_only_where_ipv6_exists() {
    let address = |family: &str| {
        let (_, bootstrap) =
            deployment_and_bootstrap(&OBJECTS.replace("ipFamily: IPv4", &format!("ipFamily: {family}")));
        bootstrap["static_resources"]["listeners"][0]["address"]["socket_address"].clone()
    };
    let both = serde_json::json!({"address": "::", "port_value": 19_001, "ipv4_compat": true});
    assert_eq!([address("IPv6"), address("DualStack")], [both.clone(), both]);
    assert_eq!(address("IPv4"), serde_json::json!({"address": "0.0.0.0", "port_value": 19_001}));
}
