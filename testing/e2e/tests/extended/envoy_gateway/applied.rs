//! Combines an Envoy Gateway example with its prerequisites into one manifest. As with `kubectl apply`, the last
//! version of an object wins.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::envoy_gateway::examples::Example;

/// An example, with the manifests that its documentation applies before it.
pub(crate) struct CombinedManifests {
    /// The combined manifests.
    pub(crate) text: String,
    /// The ports of its listeners.
    pub(crate) ports: Vec<u16>,
}

/// An object's key (kind, namespace and name) and its YAML text.
type Document = ([String; 3], String);

impl CombinedManifests {
    /// Loads an example from `folder`, and points its external addresses at the test's backend on `backend_port`.
    pub(crate) fn load(example: &Example, folder: &Path, backend_port: u16) -> CombinedManifests {
        let mut documents: Vec<Document> = Vec::new();
        let mut ports = Vec::new();
        let read = |file: &&str| fs::read_to_string(folder.join(file)).unwrap();
        let texts = example.prerequisites.iter().chain([&example.file]).map(read);
        for text in texts.chain([example.extra_manifests.to_owned()]) {
            for document in text.split("\n---").filter(|document| !is_empty(document)) {
                let object: Value = serde_saphyr::from_str(document).unwrap();
                let key = key(&object);
                documents.retain(|(earlier_key, _)| *earlier_key != key);
                documents.push((key, document.to_owned()));
            }
        }
        for (_, document) in &documents {
            let object: Value = serde_saphyr::from_str(document).unwrap();
            let listeners = object["spec"]["listeners"].as_array().into_iter().flatten();
            ports.extend(listeners.filter_map(|listener| u16::try_from(listener["port"].as_u64()?).ok()));
        }
        let texts: Vec<String> = documents.into_iter().map(|(_, text)| text).collect();
        let mut text = texts.join("\n---\n");
        for (original, replacement) in example.replacements {
            text = text.replace(original, &replacement.replace("BACKEND", &backend_port.to_string()));
        }
        CombinedManifests { text, ports }
    }
}

fn is_empty(document: &str) -> bool {
    document.lines().all(|line| line.trim().is_empty() || line.starts_with('#') || line.trim() == "---")
}

fn key(object: &Value) -> [String; 3] {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().unwrap_or("default").to_owned();
    [text(&object["kind"]), namespace, text(&metadata["name"])]
}
