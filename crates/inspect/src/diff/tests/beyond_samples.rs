//! Changes that the result of a sample does not show.

use serde_json::{Value, json};

use super::{configuration, gateway, prefix, route};
use crate::diff::Diff;

/// The statements of all changes, as the text shows them.
fn statements(old: &[Value], new: &[Value]) -> Vec<String> {
    let diff = Diff::between(&configuration(old), &configuration(new));
    let mut lines = Vec::new();
    for change in &diff.changes {
        for (sign, statements) in [('-', &change.difference.old), ('+', &change.difference.new)] {
            lines.extend(statements.iter().map(|it| format!("{sign} {}: {}", it.aspect, it.value)));
        }
    }
    lines
}

#[test]
fn another_address_of_a_gateway_is_a_change() {
    let at = |address: &str| {
        let mut gateway = gateway("gw", &json!([{"name": "http", "port": 80, "protocol": "HTTP"}]));
        gateway["spec"]["addresses"] = json!([{"value": address}]);
        [gateway, route("r", &[], &[(prefix("/"), "a")])]
    };
    assert_eq!(
        statements(&at("127.0.0.1"), &at("192.0.2.1")),
        ["- address: 127.0.0.1", "+ address: 192.0.2.1"]
    );
}

#[test]
fn another_acme_directory_is_a_change() {
    let from = |directory: &str| {
        let tls = json!({"options": {"portcullis.dev/acmeDirectory": directory}});
        let listeners = json!([
            {"name": "http", "port": 80, "protocol": "HTTP"},
            {"name": "https", "port": 443, "protocol": "HTTPS", "hostname": "a.test", "tls": tls},
        ]);
        [gateway("gw", &listeners), route("r", &[], &[(prefix("/"), "a")])]
    };
    assert_eq!(
        statements(&from("https://ca.test/"), &from("https://staging.test/")),
        [
            "- certificate: for a.test from https://ca.test/",
            "+ certificate: for a.test from https://staging.test/"
        ]
    );
}
