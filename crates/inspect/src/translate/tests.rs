//! Tests that every example translates to xDS and to the model, and that private keys are redacted.

use portcullis_ads::REDACTED;

use super::*;

fn model(path: &str) -> Value {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../examples").join(path);
    to_model(&[path], ServingOptions::default()).unwrap().0
}

fn translated(path: &str) -> Value {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../examples").join(path);
    to_xds(&[path], 0, ServingOptions::default()).unwrap().0
}

#[test]
fn every_example_can_be_shown() {
    let examples = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../examples");
    for example in std::fs::read_dir(examples).unwrap() {
        let path = example.unwrap().path();
        let shown = translated(&path.to_string_lossy());
        let clusters = shown["clusters"].as_array().unwrap();
        let is_there = clusters.iter().any(|cluster| cluster["name"] == "portcullis/no-endpoints");
        assert!(is_there, "{}: {clusters:?}", path.display());
        let shown = model(&path.to_string_lossy());
        assert!(shown["ports"].is_object(), "{}: {shown}", path.display());
    }
}

#[test]
fn private_keys_are_redacted_in_xds() {
    let shown = translated("certificates.yaml");
    let text = shown.to_string();
    assert!(text.contains("BEGIN CERTIFICATE"), "{text}");
    assert!(!text.contains("PRIVATE KEY"), "{text}");
    assert_eq!(shown["secrets"][0]["tls_certificate"]["private_key"]["inline_string"], REDACTED);
}

/// The model's output has no private key in any encoding, and uses the names of the resources.
#[test]
fn private_keys_are_redacted_in_the_model() {
    let shown = model("certificates.yaml");
    let text = shown.to_string();
    let manifest = std::fs::read_to_string(
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../examples/certificates.yaml"),
    );
    let manifest = manifest.unwrap();
    let keys: Vec<&str> = manifest.lines().filter_map(|line| line.trim().strip_prefix("tls.key: ")).collect();
    assert!(!keys.is_empty());
    for key in keys {
        assert!(!text.contains(key), "{text}");
    }
    assert!(!text.contains("PRIVATE KEY"), "{text}");
    let listeners =
        shown["ports"].as_object().unwrap().values().flat_map(|port| port["listeners"].as_array());
    let https = listeners.flatten().find_map(|listener| listener["protocol"].get("https")).unwrap();
    assert_eq!(https["certificates"][0]["key"], REDACTED);
}
