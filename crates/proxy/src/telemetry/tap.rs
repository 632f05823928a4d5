//! The tap's line for a request: the fields of the JSON access log, and the decisions made about it.

use std::time::Instant;

use portcullis_filters::{FilterOutcome, FilterOutcomes, Verdict};
use portcullis_model::{Action, Failure, Origin, Rule, Target, WeightedBackend};
use portcullis_telemetry::{RequestEntry, escape, json_fields};
use serde::Serialize;

/// What a tap needs beyond the record of a request.
#[derive(Default)]
pub(crate) struct TapContext {
    pub(crate) filters: FilterOutcomes,
    pub(super) retries: Vec<RetriedAttempt>,
    /// When the request had passed its filters and went to a backend.
    pub(super) forwarded: Option<Instant>,
    /// When the response head went to the client.
    pub(super) responded: Option<Instant>,
}

/// An attempt that was followed by another.
#[derive(Serialize)]
pub(super) struct RetriedAttempt {
    pub(super) endpoint: String,
    /// 0 if there was no response.
    pub(super) status: u16,
    pub(super) reason: &'static str,
}

#[derive(Serialize)]
#[serde(tag = "type", rename = "request")]
struct RequestLine<'r> {
    #[serde(flatten)]
    access_log: serde_json::Value,
    rule_name: Option<&'r str>,
    backend: Option<String>,
    error: Option<&'r str>,
    filters: Vec<FilterField>,
    ended_by: Option<FilterField>,
    retries: &'r [RetriedAttempt],
    forwarded_ms: Option<f64>,
    response_ms: Option<f64>,
}

#[derive(Serialize)]
struct FilterField {
    filter: &'static str,
    outcome: &'static str,
    policy: Option<String>,
}

impl From<&FilterOutcome> for FilterField {
    fn from(FilterOutcome { kind, verdict, policy }: &FilterOutcome) -> FilterField {
        FilterField {
            filter: kind.name(),
            outcome: verdict.as_str(),
            policy: policy.as_ref().map(Origin::to_string),
        }
    }
}

impl TapContext {
    /// The JSON line, with its line feed. `backend` is the index of the selected one among the rule's.
    pub(super) fn line(&self, entry: &RequestEntry<'_>, rule: Option<&Rule>, backend: Option<u32>) -> String {
        let millis = |at: Instant| (at - entry.started).as_micros() as f64 / 1000.0;
        let outcomes = self.filters.at_end(entry.reason);
        let backend = rule.zip(backend).and_then(|(rule, index)| rule.backends().get(index as usize));
        let line = RequestLine {
            access_log: json_fields(entry),
            rule_name: rule.and_then(|rule| rule.id.name.as_deref()),
            backend: backend.map(backend_name),
            error: failure(rule, backend).map(|failure| &*failure.message),
            filters: outcomes.iter().map(FilterField::from).collect(),
            ended_by: outcomes
                .iter()
                .rfind(|outcome| outcome.verdict == Verdict::Ended)
                .map(FilterField::from),
            retries: &self.retries,
            forwarded_ms: self.forwarded.map(millis),
            response_ms: self.responded.map(millis),
        };
        let json = serde_json::to_string(&line).unwrap_or_default(); // all its keys are strings
        format!("{}\n", escape::json(&json))
    }
}

/// The fault in the configuration that fails the requests of a rule, or of its selected backend.
fn failure<'r>(rule: Option<&'r Rule>, backend: Option<&'r WeightedBackend>) -> Option<&'r Failure> {
    match (&rule?.action, backend.map(|backend| &backend.target)) {
        (Action::Fail(failure), _) | (_, Some(Target::Fail(failure))) => Some(failure),
        _ => None,
    }
}

fn backend_name(WeightedBackend { origin, port, .. }: &WeightedBackend) -> String {
    port.map_or_else(|| origin.to_string(), |port| format!("{origin}:{port}"))
}
