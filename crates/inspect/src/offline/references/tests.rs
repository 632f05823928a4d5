//! Tests the messages and hints for references to missing or rejected objects, listeners and ports.

use portcullis_resolve::CAUSES;

use super::*;
use crate::offline::{Offline, sample};

const LISTENERS: &str = "{name: http, protocol: HTTP, port: 80}, \
    {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: cert}]}}";

const OBJECTS: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: web, sectionName: http}]
  rules:
  - backendRefs: [{name: shop, port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {ports: [{port: 80, name: a}, {port: 81, name: b}]}
---
apiVersion: v1
kind: Service
metadata: {name: orders, namespace: edge}
spec: {ports: [{port: 80}]}
---
apiVersion: v1
kind: Secret
metadata: {name: cert}
";

/// The message and hint of each diagnostic with this code, after replacing `from` with `to` in the manifests.
fn messages(code: &str, from: &str, to: &str) -> Vec<String> {
    let written = sample::gateway(LISTENERS) + OBJECTS;
    let text = written.replacen(from, to, 1);
    assert_ne!(text, written);
    let (offline, file) = Offline::of(&text);
    let found = offline.diagnostics().into_iter().filter(|found| found.rule.code == code);
    let messages = found.map(|found| format!("{}; {}", found.message, found.hint()));
    messages.map(|messages| messages.replace(&file.display().to_string(), "FILE")).collect()
}

#[test]
fn every_code_exists_in_resolve() {
    for (code, _) in REFERENCE_CODES {
        assert!(CAUSES.iter().any(|cause| cause.rule.code == code), "{code}");
    }
}

#[test]
fn a_missing_target_gets_a_suggestion() {
    assert_eq!(
        messages("PC0303", "gatewayClassName: portcullis", "gatewayClassName: portculis"),
        ["GatewayClass portculis does not exist or belongs to another controller; did you mean portcullis?"]
    );
    assert_eq!(
        messages("PC0404", "[{name: web, sectionName: http}]", "[{name: wbe}]"),
        ["parent Gateway wbe does not exist or belongs to another controller; did you mean web?"]
    );
    assert_eq!(
        messages("PC0501", "[{name: shop, port: 80}]", "[{name: shpo, port: 80}]"),
        ["Service default/shpo does not exist; did you mean shop?"]
    );
    assert_eq!(
        messages("PC0501", "[{name: shop, port: 80}]", "[{name: order, port: 80}]"),
        ["Service default/order does not exist; there is orders in namespace edge"]
    );
    assert_eq!(
        messages("PC0601", "[{name: cert}]", "[{name: certs}]"),
        ["Secret default/certs does not exist; did you mean cert?"]
    );
}

/// Nothing is suggested if no name is similar.
#[test]
fn without_a_similar_name_the_default_hint_is_kept() {
    assert_eq!(
        messages("PC0501", "[{name: shop, port: 80}]", "[{name: inventory, port: 80}]"),
        ["Service default/inventory does not exist; create the Service, or correct the backendRef's name, \
          namespace and port"]
    );
}

#[test]
fn a_missing_listener_or_port_lists_the_existing_ones() {
    assert_eq!(
        messages("PC0401", "sectionName: http}", "sectionName: htp}"),
        [
            "no listener of the parent matches the parentRef's sectionName and port; did you mean sectionName: \
          http?"
        ]
    );
    assert_eq!(
        messages("PC0401", "sectionName: http}", "sectionName: other}"),
        ["no listener of the parent matches the parentRef's sectionName and port; its listeners are named \
          http, https"]
    );
    assert_eq!(
        messages("PC0501", "[{name: shop, port: 80}]", "[{name: shop, port: 8}]"),
        ["Service default/shop has no TCP port 8; the Service has the ports 80, 81"]
    );
}

/// A rejected object is not missing, and its own error is what needs fixing.
#[test]
fn a_rejected_target_points_to_its_error() {
    assert_eq!(
        messages("PC0501", "{ports: [{port: 80, name: a}, {port: 81, name: b}]}", "{ports: [{port: '80'}]}"),
        ["Service/default/shop was rejected, see FILE:25; fix the error there"]
    );
    assert_eq!(
        messages("PC0404", "{name: http, protocol: HTTP, port: 80}", "{name: http, protocol: HTTP, port: 0}"),
        ["Gateway/default/web was rejected, see FILE:12; fix the error there"]
    );
}
