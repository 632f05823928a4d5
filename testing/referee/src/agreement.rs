//! Compares the admission results of portcullis-api with the verdicts of the referee: the API server's own
//! validation code.

use std::collections::BTreeMap;

use portcullis_api::admission::rules::{REJECTED_BY_CURRENT_CRDS, UNKNOWN_FIELD_IN_PROTECTION};
use portcullis_api::{
    AdmissionResult, Diagnostic, Object, Severity, admit, admit_stored, duration::Duration,
};
use serde_json::Value;

use crate::{Cause, Verdict, coverage::TestCase};

/// Asserts that portcullis-api agrees with the verdicts. A failure shows the first disagreement of each kind.
///
/// # Panics
/// If they disagree.
pub fn assert_agreement(test_cases: &[TestCase], verdicts: &[Verdict]) {
    let mut kinds = BTreeMap::<String, (usize, String)>::new();
    for (case, verdict) in test_cases.iter().zip(verdicts) {
        for what in disagreements(case.object.clone(), verdict) {
            let details = || format!("{}: {what}\n    {}", case.name, case.object);
            let kind = what.split('|').next().unwrap_or_default().to_owned();
            kinds.entry(kind).or_insert_with(|| (0, details())).0 += 1;
        }
    }
    let total: usize = kinds.values().map(|(count, _)| count).sum();
    let shown: Vec<_> = kinds.values().map(|(count, first)| format!("{count} × {first}")).collect();
    assert!(kinds.is_empty(), "{total} disagreements of {} kinds:\n{}", kinds.len(), shown.join("\n"));
}

/// The differences between our result and the referee's, each as `kind | details`.
fn disagreements(object: Value, verdict: &Verdict) -> Vec<String> {
    let admitted = admit_stored(object.clone());
    // An API server prunes all unknown fields. We report some as errors, but compare them as unknown fields.
    let (errors, notes): (Vec<&Diagnostic>, Vec<&Diagnostic>) = admitted
        .diagnostics
        .iter()
        .partition(|diagnostic| diagnostic.is_error() && diagnostic.rule != &UNKNOWN_FIELD_IN_PROTECTION);
    let mut found = Vec::new();
    if verdict.allowed != errors.is_empty() {
        found.push(format!(
            "verdict {} | {:?} but {}",
            verdict.allowed,
            verdict.causes,
            join_diagnostics(&errors)
        ));
    }
    for cause in &verdict.causes {
        if !errors.iter().any(|error| is_within(&error.path.to_string(), &cause.path)) {
            found.push(format!(
                "cause not found: {} | {cause:?} but {}",
                kind_of(cause),
                join_diagnostics(&errors)
            ));
        }
    }
    for error in &errors {
        let path = error.path.to_string();
        if !verdict.causes.iter().any(|cause| is_within(&path, &cause.path)) {
            found.push(format!(
                "not reported by the referee: {} | {error} but {:?}",
                error.rule.code, verdict.causes
            ));
        }
    }
    found.extend(unknown_fields(&notes, verdict));
    found.extend(compare_with_any_release(&admitted, &admit(object)));
    if verdict.allowed
        && let Some(object) = &admitted.object
    {
        let ours = serialised(object);
        if normalised(&ours) != normalised(&verdict.defaulted) {
            found.push(format!("defaults | {ours} but {}", verdict.defaulted));
        }
    }
    found
}

/// The fields, by the end of their paths, at which earlier CRDs have wider limits (`schema/earlier_releases.rs`).
const RELAXED_FIELDS: &[&str] = &[
    // Gateway API v1.4 to v1.6.
    "spec.rules",
    ".codes",
    ".allowHeaders",
    ".value",
    "spec.validation",
    ".caCertificateRefs",
    // Envoy Gateway v1.7 to v1.9.
    ".clusterStatName",
    ".routeStatName",
    "spec.compression",
    "spec.compressor",
    ".loadBalancerSourceRanges",
    ".source.local.path",
    ".cookieNames.accessToken",
    ".cookieNames.idToken",
    ".wasm[0].name",
];

/// Files and clusters are read by `admit`, which also accepts the schemas of earlier releases. It must give the
/// same object for anything that the current CRDs accept, and reject what they reject, unless it warns that they do
/// or the field's limits have changed.
fn compare_with_any_release(current: &AdmissionResult, any: &AdmissionResult) -> Option<String> {
    let is_warned = |error: &Diagnostic| {
        let mut warnings = any.diagnostics.iter().filter(|found| found.rule == &REJECTED_BY_CURRENT_CRDS);
        warnings.any(|warning| warning.path == error.path && warning.message == error.message)
    };
    let may_differ = |error: &Diagnostic| {
        let path = error.path.to_string();
        let field = path.trim_end_matches(|c: char| c.is_ascii_digit() || c == '[' || c == ']');
        path.starts_with("status")
            || path.contains(".sessionPersistence")
            || RELAXED_FIELDS.iter().any(|end| field.ends_with(end))
            || is_warned(error)
    };
    let spec = |admitted: &AdmissionResult| {
        admitted.object.as_ref().map(|object| serialised(object)["spec"].clone())
    };
    if current.object.is_some() {
        return (spec(current) != spec(any))
            .then(|| format!("admit gives a different object | {:?}", any.diagnostics));
    }
    let must_reject = current.diagnostics.iter().find(|found| found.is_error() && !may_differ(found))?;
    any.object
        .is_some()
        .then(|| format!("wrongly accepted by admit: {} | {must_reject}", must_reject.rule.code))
}

fn serialised(object: &Object) -> Value {
    let serialised = match object {
        Object::GatewayClass(object) => serde_json::to_value(object),
        Object::Gateway(object) => serde_json::to_value(object),
        Object::ListenerSet(object) => serde_json::to_value(object),
        Object::HttpRoute(object) => serde_json::to_value(object),
        Object::GrpcRoute(object) => serde_json::to_value(object),
        Object::TlsRoute(object) => serde_json::to_value(object),
        Object::TcpRoute(object) => serde_json::to_value(object),
        Object::UdpRoute(object) => serde_json::to_value(object),
        Object::ReferenceGrant(object) => serde_json::to_value(object),
        Object::BackendTlsPolicy(object) => serde_json::to_value(object),
        Object::Backend(object) => serde_json::to_value(object),
        Object::EnvoyProxy(object) => serde_json::to_value(object),
        Object::ClientTrafficPolicy(object) => serde_json::to_value(object),
        Object::BackendTrafficPolicy(object) => serde_json::to_value(object),
        Object::SecurityPolicy(object) => serde_json::to_value(object),
        Object::EnvoyExtensionPolicy(object) => serde_json::to_value(object),
        Object::EnvoyPatchPolicy(object) => serde_json::to_value(object),
        Object::HttpRouteFilter(object) => serde_json::to_value(object),
        Object::XBackend(object) => serde_json::to_value(object),
        Object::XBackendTrafficPolicy(object) => serde_json::to_value(object),
        Object::XTelemetryPolicy(object) => serde_json::to_value(object),
        Object::InferencePool(object) => serde_json::to_value(object),
        other => panic!("no CRD has {}", other.kind()),
    };
    serialised.unwrap()
}

fn join_diagnostics(diagnostics: &[&Diagnostic]) -> String {
    diagnostics.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// A cause's type and message without its path, so that the same cause at different fields is grouped.
fn kind_of(cause: &Cause) -> String {
    let words = cause.message.replace(&cause.path, "");
    format!("{} {words}", cause.kind).chars().take(90).collect()
}

/// A disagreement if the fields that we warn about differ from those that the referee reports as unknown.
fn unknown_fields(notes: &[&Diagnostic], verdict: &Verdict) -> Option<String> {
    let warnings = notes.iter().filter(|note| note.severity() >= Severity::Warning);
    let mut ours: Vec<String> = warnings.map(|note| canonical(&note.path.to_string())).collect();
    // The referee reports the contents of a wrongly typed value as unknown fields; we only report the value.
    let wrong_types = verdict.causes.iter().filter(|cause| cause.kind == "FieldValueTypeInvalid");
    let wrong_types: Vec<&str> = wrong_types.map(|cause| cause.path.as_str()).collect();
    let is_reported = |path: &&String| !wrong_types.iter().any(|wrong| is_within(path, wrong));
    let mut reference_fields: Vec<String> =
        verdict.unknown_fields.iter().filter(is_reported).map(|path| canonical(path)).collect();
    ours.sort();
    reference_fields.sort();
    (ours != reference_fields).then(|| format!("unknown fields | {ours:?} but {reference_fields:?}"))
}

/// Whether `path` equals `other` or lies below it, in either notation for map keys.
fn is_within(path: &str, other: &str) -> bool {
    let (path, other) = (canonical(path), canonical(other));
    path.strip_prefix(&other).is_some_and(|rest| rest.is_empty() || other.is_empty() || rest.starts_with('.'))
}

/// Rewrites `a[b]` as `a.b`.
fn canonical(path: &str) -> String {
    path.replace('[', ".").replace(']', "")
}

/// Normalises a value for comparison: removes nulls, empty lists and empty objects, canonicalises durations, and
/// ignores timestamps and the API version.
fn normalised(value: &Value) -> Value {
    let is_present = |value: &Value| match value {
        Value::Null => false,
        Value::Array(list) => !list.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        _ => true,
    };
    match value {
        Value::Array(list) => list.iter().map(normalised).collect(),
        Value::Object(fields) => {
            let is_compared = |name: &str| !["apiVersion", "lastTransitionTime"].contains(&name);
            let fields = fields.iter().filter(|(name, _)| is_compared(name));
            let fields = fields.map(|(name, value)| (name.clone(), canonical_duration(normalised(value))));
            Value::Object(fields.filter(|(_, value)| is_present(value)).collect())
        }
        other => other.clone(),
    }
}

fn canonical_duration(value: Value) -> Value {
    match value.as_str().and_then(|text| text.parse::<Duration>().ok()) {
        Some(duration) => Value::from(duration.to_string()),
        None => value,
    }
}
