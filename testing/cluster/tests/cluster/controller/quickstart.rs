//! The quick start, as a new user applies it.

use std::{path::Path, process::Command};

use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{client::get, fixture::Fixture};

/// The pods that the Services select. Each responds with its own name.
const PODS: [(&str, &str, u16); 4] = [
    ("shop", "storefront", 80),
    ("shop", "storefront-next", 80),
    ("shop", "api", 8080),
    ("blog", "blog", 80),
];

/// The same manifests mean the same in a cluster as from files, and are served under the Gateway's address.
#[tokio::test(flavor = "multi_thread")]
async fn the_quick_start_is_served_with_the_same_statuses_as_from_files() {
    let Some(fixture) = Fixture::start().await else { return };
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/quickstart");
    let applied = fixture.cluster.kubectl().args(["apply", "--filename"]).arg(&files).output().unwrap();
    // It succeeds the first time, because kubectl applies files in name order and each namespace precedes its
    // contents.
    assert!(applied.status.success(), "{}", String::from_utf8_lossy(&applied.stderr));
    let pods: Vec<String> = PODS.into_iter().map(pod).collect();
    fixture.cluster.apply(&pods.join("---\n")).unwrap();
    let address = fixture.address("edge", "web").await;

    for (host, path, expected_text) in [
        ("blog.localhost", "/", "\"pod\": \"blog\""),
        ("shop.localhost", "/api/items", "\"path\": \"/items\""),
        ("shop.localhost", "/", "\"pod\": \"storefront"),
    ] {
        wait_for_async(&format!("{host}{path} responds with {expected_text}"), async || {
            let response = get(&address, host, path).await;
            response.ok().filter(|(status, body)| *status == 200 && body.contains(expected_text))
        })
        .await;
    }

    let printed = Command::new(&fixture.program).args(["status", "-o", "json"]).arg(&files).output().unwrap();
    let expected: Value = serde_json::from_slice(&printed.stdout).unwrap();
    for item in expected["items"].as_array().unwrap() {
        let (kind, metadata) = (item["kind"].as_str().unwrap(), &item["metadata"]);
        let (namespace, name) = (metadata["namespace"].as_str().unwrap_or_default(), &metadata["name"]);
        let desired = comparable(&item["status"]);
        let is_expected = |status: &Value| comparable(status) == desired;
        let what = format!("{desired:#}");
        fixture.wait_for_status(kind, namespace, name.as_str().unwrap(), &what, is_expected).await;
    }
}

fn pod((namespace, name, port): (&str, &str, u16)) -> String {
    let environment = json!([
        {"name": "HTTP_PORT", "value": port.to_string()},
        {"name": "POD_NAME", "value": name},
        {"name": "NAMESPACE", "value": namespace},
    ]);
    format!(
        "apiVersion: v1
kind: Pod
metadata: {{namespace: {namespace}, name: {name}, labels: {{app: {name}}}}}
spec:
  containers:
    - name: echo
      image: gcr.io/k8s-staging-gateway-api/echo-basic:v0.1.0
      env: {environment}
      readinessProbe: {{tcpSocket: {{port: {port}}}, periodSeconds: 1}}
"
    )
}

/// A status without what differs between a file and a cluster: times, generations, addresses.
fn comparable(status: &Value) -> Value {
    match status {
        Value::Object(fields) => {
            let ignored = ["lastTransitionTime", "observedGeneration", "addresses"];
            let fields = fields.iter().filter(|(name, _)| !ignored.contains(&name.as_str()));
            fields.map(|(name, value)| (name.clone(), comparable(value))).collect()
        }
        Value::Array(items) => items.iter().map(comparable).collect(),
        other => other.clone(),
    }
}
