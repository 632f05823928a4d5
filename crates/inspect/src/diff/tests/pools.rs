//! Changes of InferencePools.

use super::*;
use crate::offline::sample;
use crate::render::Paint;

/// The heading and the statements of the first change.
fn first_change(old: &str, edited: &str, replacement: &str) -> String {
    let new = old.replacen(edited, replacement, 1);
    let text = Diff::between(&Configuration::of(old), &Configuration::of(&new)).text(Paint::PLAIN);
    text.lines().take_while(|line| !line.starts_with("    ")).map(str::trim).collect::<Vec<_>>().join("|")
}

#[test]
fn members_failure_mode_and_the_pickers_tls_are_compared() {
    for (edited, replacement, expected) in [
        (
            "10.1.0.1",
            "10.1.0.2",
            "Changed|- backend: InferencePool default/pool endpoints[]: \"10.1.0.1:8000\"\
             |+ backend: InferencePool default/pool endpoints[]: \"10.1.0.2:8000\"",
        ),
        (
            "FailClose",
            "FailOpen",
            "Changed|- filter: endpointPicker.failOpen: false|+ filter: endpointPicker.failOpen: true",
        ),
        (
            "appProtocol: http2",
            "appProtocol: kubernetes.io/h2c",
            "Protection lost: backend TLS|- backend TLS: to Service default/picker as picker.default.svc, not verified",
        ),
        (
            "service-name: picker",
            "a: b",
            "Outage: a backend has no endpoints|- filter: Service default/picker:9002 endpoints[]: \"10.1.0.9:9002\"",
        ),
    ] {
        assert_eq!(first_change(&sample::pool(), edited, replacement), expected);
    }
}

#[test]
fn without_pods_the_selector_and_the_ports_are_compared() {
    let without_pods = sample::pool().replace("status: {podIP: 10.1.0.1}", "");
    assert_eq!(
        first_change(&without_pods, "number: 8000", "number: 8001"),
        "Changed|- backend: InferencePool default/pool leads to port 8000 of the pods with app=llm\
         |+ backend: InferencePool default/pool leads to port 8001 of the pods with app=llm"
    );
}
