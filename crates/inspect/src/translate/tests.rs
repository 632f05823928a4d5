//! Tests that every example translates to xDS and to the model, and that private keys are redacted.

use std::path::Path;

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

/// The chunks of an example's xDS resources.
fn streamed(path: &Path, syntax: Syntax) -> Vec<String> {
    let (snapshot, _) = xds_snapshot(&[path.to_owned()], 0, ServingOptions::default());
    let mut chunks = Vec::new();
    let mut write = |chunk: &str| {
        chunks.push(chunk.to_owned());
        Ok(true)
    };
    write_xds(&snapshot, syntax, &mut write).unwrap();
    chunks
}

#[test]
fn streaming_writes_the_same_document_for_every_example() {
    let examples = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../examples");
    for example in std::fs::read_dir(examples).unwrap() {
        let path = example.unwrap().path();
        let whole = translated(&path.to_string_lossy());
        assert_eq!(streamed(&path, Syntax::Json).concat(), format!("{whole:#}\n"), "{}", path.display());
        let yaml = streamed(&path, Syntax::Yaml).concat();
        assert_eq!(serde_saphyr::from_str::<Value>(&yaml).unwrap(), whole, "{}", path.display());
    }
}

#[test]
fn one_virtual_host_is_written_in_chunks_until_the_output_is_closed() {
    let route = |number| {
        format!(
            "---\n{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: r{number}}}, \
             spec: {{parentRefs: [{{name: g}}], rules: [{{matches: [{{path: {{value: /{number}}}}}]}}]}}}}\n"
        )
    };
    let gateway = "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: c}, \
        spec: {controllerName: a.test/b}}\n---\n\
        {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: g}, \
        spec: {gatewayClassName: c, listeners: [{name: http, port: 80, protocol: HTTP}]}}\n";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("all.yaml");
    std::fs::write(&path, gateway.to_owned() + &(0..200).map(route).collect::<String>()).unwrap();
    let chunks = streamed(&path, Syntax::Json);
    let whole = translated(&path.to_string_lossy());
    assert_eq!(chunks.concat(), format!("{whole:#}\n"));
    assert_eq!(chunks.iter().filter(|chunk| chunk.len() > 128 << 10).count(), 0);
    assert!(chunks.len() > 10, "{}", chunks.len());
    assert_eq!(streamed(&path, Syntax::Yaml).concat(), render::yaml(&whole).unwrap());

    let (snapshot, mut writes) = (xds_snapshot(&[path], 0, ServingOptions::default()).0, 0);
    let mut closed = |_: &str| {
        writes += 1;
        Ok(false)
    };
    write_xds(&snapshot, Syntax::Json, &mut closed).unwrap();
    assert_eq!(writes, 1);
}
