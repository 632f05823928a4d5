//! The commands that read routes whose parent is a Service, on the manifests of the manual.

use std::fs;
use std::process::Command;

use portcullis_e2e::{echo, program, transcript};
use serde_json::{Value, json};
use tempfile::TempDir;

const OTHER_CLIENTS: &str = r#"
{apiVersion: v1, kind: Namespace, metadata: {name: legacy}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: patient, namespace: batch}
spec:
  parentRefs: [{group: "", kind: Service, namespace: shop, name: cart}]
  rules: [{matches: [{path: {value: /export}}], backendRefs: [{namespace: shop, name: cart, port: 80}]}]
---
{apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop}, spec: {clusterIP: 10.96.0.7, ports: [{port: 5432}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: db, namespace: shop}
spec:
  parentRefs: [{group: "", kind: Service, name: db}]
  rules: [{backendRefs: [{name: db, port: 5432}]}]
"#;

fn page() -> String {
    fs::read_to_string(program::root().join("docs/tasks/mesh.md")).unwrap()
}

/// The files of the page, with endpoints for its Services.
fn folder() -> TempDir {
    let (folder, page) = (tempfile::tempdir().unwrap(), page());
    for name in ["cart.yaml", "cart.test.yaml"] {
        let text = transcript::fenced(&page, &format!("<!-- test: {name} -->")).join("\n");
        fs::write(folder.path().join(name), text).unwrap();
    }
    let slice = |(service, ip, port): (&str, &str, &str)| {
        let metadata =
            json!({"name": service, "namespace": "shop", "labels": {"kubernetes.io/service-name": service}});
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
            "ports": [{"name": port, "port": 8080}], "endpoints": [{"addresses": [ip]}],
        });
        format!("\n---\n{slice}")
    };
    let slices = [("cart", "10.1.0.5", "http"), ("cart-v2", "10.1.0.6", "http"), ("db", "10.1.0.7", "")]
        .map(slice)
        .concat();
    let manifest = folder.path().join("cart.yaml");
    fs::write(&manifest, fs::read_to_string(&manifest).unwrap() + &slices).unwrap();
    folder
}

/// The exit code and standard output.
fn portcullis(folder: &TempDir, line: &str) -> (i32, String) {
    let output = Command::new(program::binary()).args(line.split(' ')).current_dir(folder).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_page_is_explained_and_tested_as_it_shows() {
    let (folder, page) = (folder(), page());
    let step = transcript::steps(transcript::fenced(&page, "<!-- test: explain -->")).remove(0);
    assert_eq!(portcullis(&folder, step.command.strip_prefix("portcullis ").unwrap()), (0, step.answer));
    let (code, output) = portcullis(&folder, "test cart.test.yaml --fail-on-unreached");
    assert_eq!(code, 0, "{output}");
}

#[test]
fn a_service_parent_is_resolved_only_with_the_option() {
    let folder = folder();
    let parents = |options: &str| {
        let (_, output) = portcullis(&folder, &format!("status cart.yaml -o text{options}"));
        output.matches("Accepted").count()
    };
    assert_eq!((parents(""), parents(" --mesh") > 0), (0, true));
    assert!(portcullis(&folder, "check cart.yaml").1.contains("--mesh"));
}

#[test]
fn translate_gives_a_consumer_namespace_as_the_hostname_too() {
    let folder = folder();
    fs::write(folder.path().join("others.yaml"), OTHER_CLIENTS).unwrap();
    let (_, output) = portcullis(&folder, "translate cart.yaml others.yaml --mesh --to model -o json");
    let model: Value = serde_json::from_str(&output).unwrap();
    let fleets = model["fleets"].as_object().unwrap().values();
    let ports = fleets.flat_map(|ports| ports.as_object().unwrap().values());
    let listeners = ports.flat_map(|port| port["listeners"].as_array().unwrap());
    let consumers: Vec<_> = listeners
        .filter_map(|listener| Some(json!([listener.get("consumerNamespace")?, listener["hostname"]])))
        .collect();
    assert_eq!(consumers, [json!(["batch", "batch"])]);
}

#[test]
fn the_client_selects_the_group_of_routes_or_is_not_intercepted() {
    let folder = folder();
    fs::write(folder.path().join("others.yaml"), OTHER_CLIENTS).unwrap();
    for (client, url, expected) in [
        ("web", "http://cart.shop.svc/", json!(["forward", "producer", "cart", null])),
        ("shop", "http://cart/", json!(["forward", "producer", "cart", null])),
        ("web", "http://cart.shop/ -H host:other.test", json!(["forward", "producer", "cart", null])),
        ("batch", "http://cart.shop/export", json!(["forward", "consumer", "patient", "cart"])),
        ("batch", "http://cart.shop/", json!(["reject", "consumer", null, "cart"])),
        ("legacy", "http://cart.shop/", json!(["bypass", null, null, null])),
        ("web", "http://cart-v2.shop/", json!(["bypass", null, null, null])),
        ("web", "http://cart/", json!(["reject", null, null, null])),
        ("web", "http://cart.shop:81/", json!(["reject", null, null, null])),
        ("web", "tcp://10.96.0.7:5432", json!(["forward", "producer", "db", null])),
        ("web", "tls://db.shop:5432", json!(["forward", "producer", "db", null])),
        ("web", "udp://db.shop:5432", json!(["bypass", null, null, null])),
    ] {
        let (_, output) = portcullis(&folder, &format!("explain {url} --client {client} --from . -o json"));
        let got: Value = serde_json::from_str(&output).unwrap();
        let (mesh, route) = (&got["mesh"], &got["route"]["name"]);
        assert_eq!(
            json!([got["outcome"], mesh["group"], route, mesh["shadowed"][0]["name"]]),
            expected,
            "{client} {url}"
        );
    }
    let (_, output) = portcullis(&folder, "explain http://cart.shop/ --mesh --from .");
    assert!(output.contains("no listener is bound to port 80"), "a frontend is no Gateway's port: {output}");
}

#[test]
fn a_call_is_explained_with_the_live_states_of_endpoints() {
    let folder = folder();
    fs::write(folder.path().join("others.yaml"), OTHER_CLIENTS).unwrap();
    let backend = |name: &str, port: u16, address: &str| {
        let endpoint = json!({"address": address, "state": "ready", "used": false, "ejectedForSeconds": 17});
        json!({"kind": "Service", "namespace": "shop", "name": name, "port": port, "protocol": "TCP", "endpoints": [endpoint]})
    };
    let report =
        json!({"backends": [backend("cart", 80, "10.1.0.5:8080"), backend("db", 5432, "10.1.0.7:8080")]});
    let admin = echo::spawn(move |_| echo::response(200, "", &report.to_string()));
    for url in ["http://cart.shop/", "tcp://db.shop:5432"] {
        let (code, output) = portcullis(
            &folder,
            &format!("explain {url} --client web --from . --admin 127.0.0.1:{admin} -o json"),
        );
        let got: Value = serde_json::from_str(&output).unwrap();
        let endpoint = &got["backends"][0]["endpoints"][0];
        assert_eq!(
            json!([code, endpoint["used"], endpoint["ejectedForSeconds"]]),
            json!([0, false, 17]),
            "{url}"
        );
    }
}
