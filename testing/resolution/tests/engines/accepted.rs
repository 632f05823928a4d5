//! Envoy accepts the configuration of every YAML test case in `crates/resolve/tests/cases/`.

use std::collections::HashSet;
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_envoy::{Snapshot, refused};
use portcullis_fleet::bootstrap::runtime;
use portcullis_model::Model;
use portcullis_resolution_testing::case;
use portcullis_testkit::geo_ip;
use portcullis_xds::{Settings, Translator};
use serde_json::Value;

/// A real Envoy accepts the resources generated from every step of every case.
#[test]
fn envoy_accepts_the_configuration_of_every_case() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (mut snapshots, mut seen, mut unserialisable) = (Vec::new(), HashSet::new(), 0);
    // Envoy opens the GeoIP database that the cases name.
    let database = format!("{}/accepted.mmdb", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&database, geo_ip::database(&[("192.0.2.1", serde_json::json!({}))])).unwrap();
    for (file, case) in case::all() {
        for (step, model) in case.models_for_envoy().iter().enumerate() {
            let Some(resources) = resources(model) else {
                unserialisable += 1;
                continue;
            };
            let text = resources.to_string().replace("/a.mmdb", &database);
            let resources = serde_json::from_str(&text).unwrap();
            if seen.insert(text) {
                let what = format!("{file}: {}, step {step}", case.name);
                snapshots.push(Snapshot { what, resources });
            }
        }
    }
    println!("{} distinct snapshots, {unserialisable} that cannot be serialised", snapshots.len());
    assert_eq!(unserialisable, 0);
    assert!(snapshots.len() > 200, "{}", snapshots.len());
    let refused = refused(&envoy, &Value::Object(runtime()), &snapshots).unwrap();
    assert!(refused.is_empty(), "{refused:#?}");
}

/// The model's xDS resources as JSON. `None` if a protobuf descriptor for one of them is missing.
fn resources(model: &Arc<Model>) -> Option<Value> {
    let mut translator = Translator::new(Settings::default());
    let snapshot = translator.update(model);
    let kinds = [
        ("secrets", ResourceType::Secret),
        ("clusters", ResourceType::Cluster),
        ("endpoints", ResourceType::Endpoints),
        ("listeners", ResourceType::Listener),
        ("routes", ResourceType::Routes),
    ];
    let by_type = kinds.into_iter().map(|(title, kind)| {
        let resources = snapshot.of(kind).map(|resource| resource.json_with_keys().ok());
        Some((title.to_owned(), Value::Array(resources.collect::<Option<_>>()?)))
    });
    Some(Value::Object(by_type.collect::<Option<_>>()?))
}
