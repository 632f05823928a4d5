//! Formats a request's line for a *tap*, the live view of requests at the admin endpoint's `/tap`. The line has the fields of
//! the JSON access log, and what the filters and retries did with the request.

use std::time::Instant;

use portcullis_filters::{FilterOutcome, FilterOutcomes, Verdict};
use portcullis_model::{Action, Failure, Origin, Rule, SecretParameters, Target, WeightedBackend};
use portcullis_telemetry::{RequestEntry, escape, json_fields};
use serde::Serialize;
use serde_json::Value;

/// A query parameter is taken for a credential if its name contains one of these, in any case.
const SECRET_NAME_PARTS: [&str; 10] =
    ["token", "secret", "password", "passwd", "key", "signature", "credential", "auth", "session", "jwt"];
/// A query parameter is also taken for a credential if its name is exactly one of these. They are too short to be searched
/// for as parts, because many harmless names contain them.
const SECRET_NAMES: [&str; 3] = ["code", "sig", "pwd"];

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
    access_log: Value,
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
    /// The JSON line, with its line feed.
    pub(super) fn line(
        &self,
        entry: &RequestEntry<'_>,
        rule: Option<&Rule>,
        backend: Option<&WeightedBackend>,
    ) -> String {
        let millis = |instant: Instant| (instant - entry.started).as_micros() as f64 / 1000.0;
        let outcomes = self.filters.at_end(entry.reason);

        let mut access_log = json_fields(entry);
        if let Some(Value::String(target)) = access_log.get_mut("path") {
            target.truncate(shown_length(target, rule));
        }

        let line = RequestLine {
            access_log,
            rule_name: rule.and_then(|rule| rule.id.name.as_deref()),
            backend: backend.map(|backend| backend_name(&backend.origin, backend.port)),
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

/// How many bytes of a path and query a tap shows. It stops before the value of the first parameter whose name looks like
/// that of a credential. That hides more than the access log does, which hides only the parameters that filters read.
fn shown_length(target: &str, rule: Option<&Rule>) -> usize {
    // At first this is the length without any of the query.
    let mut length = SecretParameters::All.loggable_length(target.as_bytes());

    // Show none of the query if the request matched no rule, or gets a redirect. It was meant for some other rule or
    // server, and we do not know which parameters are secret there.
    if rule.is_none_or(|rule| matches!(rule.action, Action::Redirect(_))) {
        return length;
    }

    // Some servers also split at `;`, and a value may be a URL with a query of its own.
    for parameter in target.get(length..).unwrap_or_default().split_inclusive(['&', ';', '?']) {
        match parameter.split_once('=') {
            // The `+ 1` keeps the `=`.
            Some((name, _)) if is_secret_name(name) => return length + name.len() + 1,
            _ => length += parameter.len(),
        }
    }
    length
}

/// Whether a percent-encoded parameter name looks like that of a credential.
fn is_secret_name(encoded: &str) -> bool {
    form_urlencoded::parse(encoded.as_bytes()).any(|(name, _)| {
        let name = name.to_ascii_lowercase();
        SECRET_NAMES.contains(&name.as_str()) || SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
    })
}

/// The fault in the configuration that fails the requests of a rule, or of its selected backend.
fn failure<'r>(rule: Option<&'r Rule>, backend: Option<&'r WeightedBackend>) -> Option<&'r Failure> {
    match (&rule?.action, backend.map(|backend| &backend.target)) {
        (Action::Fail(failure), _) | (_, Some(Target::Fail(failure))) => Some(failure),
        _ => None,
    }
}

pub(super) fn backend_name(origin: &Origin, port: Option<u16>) -> String {
    port.map_or_else(|| origin.to_string(), |port| format!("{origin}:{port}"))
}
