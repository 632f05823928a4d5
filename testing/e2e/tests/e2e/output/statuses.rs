//! A status is never too large for an API server.
//!
//! A condition message has at most 32,768 bytes, and all messages of one status share 131,072. Condition 0 is Accepted,
//! and condition 1 is ResolvedRefs.

use std::fs;

use portcullis_e2e::{manifests, program};
use serde_json::{Value, json};

/// The status of a route with this many parents, and 256 missing backends with long names.
fn parents(count: usize) -> Vec<Value> {
    let listeners: Vec<_> =
        (0..count).map(|at| format!("{{name: l{at}, protocol: HTTP, port: {}}}", 80 + at)).collect();
    let parents: Vec<_> =
        (0..count).map(|at| json!({"name": "web", "sectionName": format!("l{at}")})).collect();
    let backend = |number: usize| json!({"name": format!("{number:é<200}"), "port": 80});
    let rule =
        |rule: usize| json!({"backendRefs": (0..16).map(|at| backend(rule * 16 + at)).collect::<Vec<_>>()});
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "long"},
        "spec": {"parentRefs": parents, "rules": (0..16).map(rule).collect::<Vec<_>>()},
    });
    let file = tempfile::NamedTempFile::with_suffix(".yaml").unwrap();
    fs::write(&file, format!("{}---\n{route}\n", manifests::gateway(&listeners.join(", ")))).unwrap();
    let output = program::output(["status", "-o", "json", file.path().to_str().unwrap()]);
    let statuses: Value = serde_json::from_slice(&output.stdout).unwrap();
    let route = statuses["items"].as_array().unwrap().iter().find(|item| item["kind"] == "HTTPRoute");
    route.unwrap()["status"]["parents"].as_array().unwrap().clone()
}

fn message(parent: &Value, condition: usize) -> &str {
    parent["conditions"][condition]["message"].as_str().unwrap()
}

#[test]
fn a_message_is_truncated_to_the_limit_of_the_api() {
    let parents = parents(1);
    let message = message(&parents[0], 1);
    assert!((32_767..=32_768).contains(&message.len()), "{} bytes", message.len());
    assert!(message.ends_with("... (truncated)"));
}

#[test]
fn the_messages_of_32_parents_share_one_budget() {
    let parents = parents(32);
    assert_eq!(parents.len(), 32);
    for parent in &parents {
        assert_eq!(message(parent, 0), "the route is accepted");
        assert!(message(parent, 1).ends_with("... (truncated)"));
    }
    let total: usize = parents.iter().map(|parent| message(parent, 0).len() + message(parent, 1).len()).sum();
    assert!((131_072 - 32..=131_072).contains(&total), "{total} bytes");
}
