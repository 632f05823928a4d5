//! The output of `translate`, prepared for validation by Envoy.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portcullis_envoy::Snapshot;
use serde_json::{Value, json};

use crate::program;

/// The xDS resources for these files. `translate` redacts private keys, so they are filled in from the files.
///
/// # Panics
/// If `translate` prints no JSON.
#[must_use]
pub fn snapshot(what: &str, paths: &[&Path]) -> Snapshot {
    let arguments = ["translate", "--to", "xds", "-o", "json"].map(AsRef::as_ref);
    let output = program::output(arguments.into_iter().chain(paths.iter().map(|path| path.as_os_str())));
    let stderr = String::from_utf8_lossy(&output.stderr);
    let parsed = serde_json::from_slice(&output.stdout);
    let mut resources: Value = parsed.unwrap_or_else(|error| panic!("{what}: {error}: {stderr}"));
    let mut keys = BTreeMap::new();
    paths.iter().for_each(|path| gather_keys(path, &mut keys));
    for secret in resources["secrets"].as_array_mut().into_iter().flatten() {
        if secret.get("tls_certificate").is_none() {
            continue;
        }
        let key = keys.get(secret["name"].as_str().unwrap_or_default());
        secret["tls_certificate"]["private_key"] = json!({ "inline_string": key });
    }
    Snapshot { what: what.to_owned(), resources }
}

/// The Envoy runtime keys that the resources depend on.
///
/// # Panics
/// If `translate` prints no bootstrap.
#[must_use]
pub fn runtime() -> Value {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    let arguments = ["translate", "--to", "bootstrap", "-o", "json"].map(AsRef::as_ref);
    let output = program::output(arguments.into_iter().chain([file.path().as_os_str()]));
    let proxy: Value = serde_json::from_slice(&output.stdout).unwrap();
    let bootstrap = proxy["spec"]["bootstrap"]["value"].as_str().unwrap();
    let bootstrap: Value = serde_saphyr::from_str(bootstrap).unwrap();
    bootstrap["layered_runtime"]["layers"][0]["static_layer"].clone()
}

/// Collects the private keys in a file or directory, indexed by the name of their xDS secret.
fn gather_keys(path: &Path, keys: &mut BTreeMap<String, String>) {
    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| gather_keys(&entry.unwrap().path(), keys));
        return;
    }
    let text = fs::read_to_string(path).unwrap();
    let documents: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    for secret in documents.iter().filter(|document| document["kind"] == "Secret") {
        let metadata = &secret["metadata"];
        let namespace = metadata["namespace"].as_str().unwrap_or("default");
        let name = format!("certificate:Secret/{namespace}/{}", metadata["name"].as_str().unwrap());
        let plain = secret["stringData"]["tls.key"].as_str().map(str::to_owned);
        let encoded = || {
            let text = secret["data"]["tls.key"].as_str()?.replace(['\r', '\n'], "");
            String::from_utf8(STANDARD.decode(text).ok()?).ok()
        };
        keys.extend(plain.or_else(encoded).map(|key| (name, key)));
    }
}
