//! Finds out why the load balancer of a Service does not work, so that the Gateway's status can say so.
//!
//! Kubernetes has no single place for such errors. Depending on the provider, they appear in the status of a port, in the
//! Service's conditions, or in Events. This module looks at all three.

use serde_json::Value;

use super::json::{items, text};
use crate::raw::RawObject;

/// The components of Kubernetes whose events about a Service do not concern its load balancer.
const OTHER_COMPONENTS: [&str; 6] = [
    "endpoint-controller",
    "endpoint-slice-controller",
    "endpoint-slice-mirroring-controller",
    "ipallocator-repair-controller",
    "portallocator-repair-controller",
    "kube-proxy",
];

/// Suffixes of the condition types that report a failure when they are True, such as `LoadBalancerPortsError`.
const BAD_WHEN_TRUE: [&str; 4] = ["Error", "Failed", "Failure", "Degraded"];
/// Suffixes of the condition types that report a failure when they are False, such as Cilium's `IPAMRequestSatisfied`.
const BAD_WHEN_FALSE: [&str; 4] = ["Ready", "Available", "Programmed", "Satisfied"];

/// The result of an attempt to configure a load balancer, from an event.
#[derive(Debug)]
pub(super) struct Attempt {
    /// The uid of the Service.
    pub(super) service: String,
    /// The event's resource version, by which we find the latest attempt. Timestamps are too coarse for that: a failure and its
    /// successful retry may have the same time.
    version: u128,
    /// The event's reason and message, if the attempt failed.
    warning: Option<String>,
}

impl Attempt {
    /// The attempt that an event reports. `None` for an event from one of `OTHER_COMPONENTS`, or one that only announces an
    /// attempt, such as `EnsuringLoadBalancer`.
    pub(super) fn from_event(event: &RawObject) -> Option<Attempt> {
        let field = |pointer| text(&event.content, pointer);
        let components = [field("/source/component"), field("/reportingComponent")];
        let is_from_other_component = components.iter().any(|component| OTHER_COMPONENTS.contains(component));
        let is_warning = field("/type") == "Warning";
        let is_announcement = !is_warning && is_in_progress(field("/reason"));
        if is_from_other_component || is_announcement {
            return None;
        }
        Some(Attempt {
            service: field("/involvedObject/uid").to_owned(),
            version: event.resource_version().parse().unwrap_or_default(),
            warning: is_warning.then(|| describe(&event.content)),
        })
    }
}

/// Whether an event's reason announces an action rather than its result: its first word ends in "ing", as in
/// `EnsuringLoadBalancer`. Splitting at capitals drops each word's first letter, which does not matter here.
fn is_in_progress(reason: &str) -> bool {
    let first_word = reason.split(char::is_uppercase).find(|word| !word.is_empty());
    first_word.is_some_and(|word| word.ends_with("ing"))
}

/// The errors in a Service's status, and the warning of the latest of its `attempts`, in one line.
///
/// Source: `PortStatus.error` and `ServiceStatus.conditions` field documentation, KEP-1435.
pub(super) fn errors<'a>(status: &Value, attempts: impl Iterator<Item = &'a Attempt>) -> Option<String> {
    let ports = items(status, "/loadBalancer/ingress").flat_map(|ingress| items(ingress, "/ports"));
    let port_errors = ports.filter_map(port_error);
    let failed_conditions =
        items(status, "/conditions").filter(|condition| is_failure(condition)).map(describe);
    let latest_attempt = attempts.max_by_key(|attempt| attempt.version);
    let warning = latest_attempt.and_then(|attempt| attempt.warning.clone());

    let mut distinct: Vec<String> = Vec::new();
    for error in port_errors.chain(failed_conditions).chain(warning) {
        if !distinct.contains(&error) {
            distinct.push(error);
        }
    }
    (!distinct.is_empty()).then(|| distinct.join("; "))
}

/// The error in the status of a load balancer's port, with that port's number and protocol.
fn port_error(port: &Value) -> Option<String> {
    let error = text(port, "/error");
    if error.is_empty() {
        return None;
    }
    let number = port.get("port").and_then(Value::as_u64).unwrap_or_default();
    Some(format!("port {number}/{}: {error}", text(port, "/protocol")))
}

/// Whether a Service's condition reports a failure, judging by the suffix of its type.
fn is_failure(condition: &Value) -> bool {
    let suffixes: &[&str] = match text(condition, "/status") {
        "True" => &BAD_WHEN_TRUE,
        "False" => &BAD_WHEN_FALSE,
        _ => &[],
    };
    suffixes.iter().any(|suffix| text(condition, "/type").ends_with(suffix))
}

/// The reason and message of a condition or event, in one line.
fn describe(value: &Value) -> String {
    let words: Vec<&str> = text(value, "/message").split_whitespace().collect();
    let reason = text(value, "/reason");
    if words.is_empty() { reason.to_owned() } else { format!("{reason}: {}", words.join(" ")) }
}
