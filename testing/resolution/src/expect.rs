//! Compares a case's expectations with the resolution.

use portcullis_api::gateway::GatewayStatusAddress;
use portcullis_api::listener::ListenerStatus;
use portcullis_api::references::ParentRef;
use portcullis_api::status::Condition;
use portcullis_resolve::{Resolved, Status};
use serde_json::{Map, Value};

use crate::given::key_of;
use crate::served;

/// Where two resolutions differ, in any part.
pub fn difference(one: &Resolved, other: &Resolved) -> Option<String> {
    for (key, status) in &other.statuses {
        if one.statuses.get(key) != Some(status) {
            return Some(format!("the status of {key}: {:?} and {status:?}", one.statuses.get(key)));
        }
    }
    for (key, found) in &other.diagnostics {
        if one.diagnostics.get(key) != Some(found) {
            return Some(format!("the findings of {key}: {:?} and {found:?}", one.diagnostics.get(key)));
        }
    }
    if one.statuses.len() != other.statuses.len() || one.diagnostics.len() != other.diagnostics.len() {
        return Some("a deleted object still has a status".to_owned());
    }
    let (one, other) = (&one.model, &other.model);
    if one.fleets != other.fleets {
        return Some(format!("fleets: {:?} and {:?}", one.fleets, other.fleets));
    }
    if one.ports != other.ports {
        return Some(format!("ports: {:?} and {:?}", one.ports, other.ports));
    }
    if one.clusters != other.clusters {
        return Some(format!("clusters: {:?} and {:?}", one.clusters, other.clusters));
    }
    (one.endpoints != other.endpoints)
        .then(|| format!("endpoints: {:?} and {:?}", one.endpoints, other.endpoints))
}

/// Returns the expectations that fail.
pub fn check(expect: &Value, resolved: &Resolved) -> Vec<String> {
    let mut failures = Vec::new();
    for (name, expected) in expect.as_object().into_iter().flatten() {
        match name.as_str() {
            "model" => served::check(expected, &resolved.model, &mut failures),
            _ => object(name, expected, resolved, &mut failures),
        }
    }
    failures
}

fn object(name: &str, expected: &Value, resolved: &Resolved, failures: &mut Vec<String>) {
    let key = match key_of(name) {
        Ok(key) => key,
        Err(error) => return failures.push(error),
    };
    let mut fields = expected.as_object().cloned().unwrap_or_default();
    if let Some(codes) = fields.remove("findings") {
        let found = resolved.diagnostics.get(&key);
        let mut found: Vec<&str> =
            found.iter().flat_map(|list| list.iter()).map(|found| found.rule.code).collect();
        found.dedup();
        expect_equal(&format!("{name} findings"), &codes, &found.into(), failures);
    }
    if let Some(messages) = fields.remove("messages") {
        let found = resolved.diagnostics.get(&key);
        let found: Vec<&str> =
            found.iter().flat_map(|list| list.iter()).map(|found| &*found.message).collect();
        expect_equal(&format!("{name} messages"), &messages, &found.into(), failures);
    }
    let status = resolved.statuses.get(&key);
    if fields.remove("status").is_some_and(|status| status == "none") {
        if let Some(status) = status {
            failures.push(format!("{name} has a status: {status:?}"));
        }
        return;
    }
    if fields.is_empty() {
        return;
    }
    match status {
        Some(status) => check_status(name, fields, status, failures),
        None => failures.push(format!("{name} has no status")),
    }
}

fn check_status(name: &str, mut fields: Map<String, Value>, status: &Status, failures: &mut Vec<String>) {
    let mut list = |field: &str, found: Value, failures: &mut Vec<String>| {
        if let Some(expected) = fields.remove(field) {
            expect_equal(&format!("{name} {field}"), &expected, &found, failures);
        }
    };
    match status {
        Status::GatewayClass(status) => {
            let features = status.supported_features.iter().map(|feature| &*feature.name);
            list("supportedFeatures", features.collect(), failures);
            conditions(name, &fields, &status.conditions, failures);
        }
        Status::Gateway(status) => {
            let addresses: Vec<String> = status.addresses.iter().map(address_text).collect();
            list("addresses", addresses.iter().map(String::as_str).collect(), failures);
            list("attachedListenerSets", status.attached_listener_sets.into(), failures);
            listeners(name, &mut fields, &status.listeners, failures);
            conditions(name, &fields, &status.conditions, failures);
        }
        Status::ListenerSet(status) => {
            listeners(name, &mut fields, &status.listeners, failures);
            conditions(name, &fields, &status.conditions, failures);
        }
        Status::Ingress(_) => failures.push(format!("{name} has no conditions")),
        Status::Backend(status) => conditions(name, &fields, &status.conditions, failures),
        Status::Route(status) => {
            let found = status.parents.iter().map(|parent| (&parent.parent_ref, &parent.conditions));
            parents(name, fields, "parents", &found.collect::<Vec<_>>(), failures);
        }
        Status::Policy(status) => {
            let found = status.ancestors.iter().map(|one| (&one.ancestor_ref, &one.conditions));
            parents(name, fields, "ancestors", &found.collect::<Vec<_>>(), failures);
        }
        Status::EnvoyProxy(status) => {
            let found = status.ancestors.iter().map(|one| (&one.ancestor_ref, &one.conditions));
            parents(name, fields, "ancestors", &found.collect::<Vec<_>>(), failures);
        }
    }
}

/// An address of a Gateway, with its routability if it has one.
fn address_text(address: &GatewayStatusAddress) -> String {
    match address.routability.as_deref().unwrap_or_default() {
        "" => address.value.to_string(),
        routability => format!("{} for {routability}", address.value),
    }
}

fn listeners(
    name: &str,
    fields: &mut Map<String, Value>,
    found: &[ListenerStatus],
    failures: &mut Vec<String>,
) {
    if let Some(expected) = fields.remove("listenerNames") {
        let names: Vec<&str> = found.iter().map(|status| status.name.as_str()).collect();
        expect_equal(&format!("{name} listenerNames"), &expected, &names.into(), failures);
    }
    let Some(expected) = fields.remove("listeners") else { return };
    for (listener, expected) in expected.as_object().into_iter().flatten() {
        let label = format!("{name} {listener}");
        let Some(status) = found.iter().find(|status| status.name.as_str() == listener) else {
            failures.push(format!("{label} has no status"));
            continue;
        };
        let mut fields = expected.as_object().cloned().unwrap_or_default();
        if let Some(expected) = fields.remove("attachedRoutes") {
            expect_equal(
                &format!("{label} attachedRoutes"),
                &expected,
                &status.attached_routes.into(),
                failures,
            );
        }
        if let Some(expected) = fields.remove("supportedKinds") {
            let kinds: Vec<&str> = status.supported_kinds.iter().map(|kind| kind.kind.as_str()).collect();
            expect_equal(&format!("{label} supportedKinds"), &expected, &kinds.into(), failures);
        }
        conditions(&label, &fields, &status.conditions, failures);
    }
}

type Entry<'a> = (&'a ParentRef, &'a Vec<Condition>);

/// Checks a route's `parents` or a policy's `ancestors`. The expected entries are in the order of the status, each
/// with `ref: name`, `ref: name/section` or `ref: name:port`.
fn parents(
    name: &str,
    mut fields: Map<String, Value>,
    list: &str,
    found: &[Entry<'_>],
    failures: &mut Vec<String>,
) {
    let expected = fields.remove(list).unwrap_or_default();
    let expected = expected.as_array().cloned().unwrap_or_default();
    failures.extend(fields.keys().map(|field| format!("{name} has no {field}")));
    if expected.len() != found.len() {
        let refs: Vec<String> = found.iter().map(|(reference, _)| reference_text(reference)).collect();
        failures.push(format!("{name} has the {list} {}", refs.join(", ")));
        return;
    }
    for (expected, (reference, found)) in expected.iter().zip(found) {
        let mut fields = expected.as_object().cloned().unwrap_or_default();
        let label = format!("{name} {}", reference_text(reference));
        if let Some(expected) = fields.remove("ref") {
            expect_equal(&label, &expected, &reference_text(reference).into(), failures);
        }
        conditions(&label, &fields, found, failures);
    }
}

fn reference_text(reference: &ParentRef) -> String {
    let section = reference.section_name.as_ref().map_or_default(|section| format!("/{section}"));
    let port = reference.port.map_or_default(|port| format!(":{}", port.get()));
    format!("{}{section}{port}", reference.name)
}

/// Conditions that are written only while True. They must be absent unless the case lists them.
const ONLY_WHILE_TRUE: [&str; 10] = [
    "portcullis.dev/HostsExcluded",
    "portcullis.dev/PolicyNotApplied",
    "Conflicted",
    "OverlappingTLSConfig",
    "Overridden",
    "Merged",
    "Aggregated",
    "PartiallyInvalid",
    "InsecureFrontendValidationMode",
    "DefaultGateway",
];

/// Checks conditions against expectations of these forms:
///
/// - `Type: Status/Reason`, or `Type: absent`
/// - `Type: Status/Reason ~ text`: the message contains the text
/// - `Type: Status/Reason !~ text`: the message does not contain it
/// - `Type: Status/Reason = text`: the message equals it
fn conditions(label: &str, expected: &Map<String, Value>, found: &[Condition], failures: &mut Vec<String>) {
    let mut expected = expected.clone();
    for condition_type in ONLY_WHILE_TRUE {
        expected.entry(condition_type).or_insert("absent".into());
    }
    for (condition_type, expected) in &expected {
        let mut words = expected.as_str().unwrap_or_default().split(" ~ ");
        let verdict = words.next().unwrap_or_default();
        let found = found.iter().find(|condition| condition.condition_type.as_str() == condition_type);
        let text = found.map_or("absent".to_owned(), |found| format!("{}/{}", found.status, found.reason));
        let message = found.map_or_default(|found| &*found.message);
        let (verdict, absent_text) = match verdict.split_once(" !~ ") {
            Some((verdict, absent_text)) => (verdict, Some(absent_text)),
            None => (verdict, None),
        };
        let (verdict, exact) = verdict.split_once(" = ").unwrap_or((verdict, message));
        if verdict != text {
            failures.push(format!("{label} {condition_type}: {text} ({message}), expected {verdict}"));
            continue;
        }
        for words in words.filter(|words| !message.contains(words)) {
            failures.push(format!("{label} {condition_type}: {message:?} does not contain {words:?}"));
        }
        if message != exact {
            failures.push(format!("{label} {condition_type}: {message:?}, expected {exact:?}"));
        }
        if let Some(absent_text) = absent_text.filter(|absent_text| message.contains(absent_text)) {
            failures.push(format!("{label} {condition_type}: {message:?} must not contain {absent_text:?}"));
        }
    }
}

pub(crate) fn expect_equal(label: &str, expected: &Value, found: &Value, failures: &mut Vec<String>) {
    if expected != found {
        failures.push(format!("{label}: {found}, expected {expected}"));
    }
}
