//! The expectations that a case of `portcullis test` can have, such as a route, a backend or a status.
//!
//! Each is compared with the *explanation* of the case's request: the result of tracing that request through the
//! configuration.

use std::collections::BTreeSet;

use portcullis_model::Origin;

use super::reference::Reference;
use crate::trace::{BackendView, Explanation, Object, Outcome, RuleView, Scope, Unjudged};

/// The values of `outcome`, which are those of `explain -o json`.
pub(super) const OUTCOMES: [(&str, Outcome); 5] = [
    ("forward", Outcome::Forward),
    ("redirect", Outcome::Redirect),
    ("respond", Outcome::Respond),
    ("reject", Outcome::Reject),
    ("bypass", Outcome::Bypass),
];

/// One field of a case's `expect`.
#[derive(Clone, Debug)]
pub(super) enum Expectation {
    Outcome(Outcome),
    Route(Reference),
    /// The rule's name, or its zero-based index.
    Rule(String),
    /// All backends that get a share of the requests.
    Backends(Vec<ExpectedBackend>),
    BackendHost(String),
    BackendPath(String),
    /// The whole `Location`.
    Redirect(String),
    Status(u16),
    GrpcStatus(u16),
    /// Everything that controls access to the request. Empty for a request that is expected to be unprotected.
    ProtectedBy(Vec<Reference>),
}

#[derive(Clone, Debug)]
pub(super) struct ExpectedBackend {
    pub(super) reference: Reference,
    pub(super) share: Option<Percentage>,
}

/// A percentage that is as precise as it is written: `33` and `33.3` both match a third.
#[derive(Clone, Copy, Debug)]
pub(super) struct Percentage {
    value: f64,
    decimals: usize,
}

impl Percentage {
    /// Parses `10`, `0.5` or `10%`. `None` unless the value is above 0 and at most 100.
    pub(super) fn parse(text: &str) -> Option<Percentage> {
        let digits = text.strip_suffix('%').unwrap_or(text);
        let decimals = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let is_decimal = decimals <= 9 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.'));
        if !is_decimal {
            return None;
        }

        let value: f64 = digits.parse().ok()?;
        if value > 0.0 && value <= 100.0 { Some(Percentage { value, decimals }) } else { None }
    }

    /// Whether a share rounds to this percentage.
    fn matches(self, share: f64) -> bool {
        let half_of_last_digit = 0.5 / 10_f64.powi(self.decimals as i32);
        (share - self.value).abs() <= half_of_last_digit
    }
}

/// An expectation that is not met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) field: &'static str,
    pub(super) expected: String,
    pub(super) actual: String,
}

impl Expectation {
    /// Whether this expectation depends on something that the trace could not evaluate (`unjudged`), such as a script.
    pub(super) fn depends_on(&self, unjudged: &Unjudged) -> bool {
        let compared = match self {
            Self::Route(_) | Self::Rule(_) => Scope::Rule,
            Self::ProtectedBy(_) => Scope::Protections,
            // An error page can turn a redirect into another response, or the reverse. So these two outcomes depend on
            // the final response.
            Self::Outcome(Outcome::Redirect | Outcome::Respond) | Self::Status(_) | Self::GrpcStatus(_) => {
                Scope::Response
            }
            Self::Outcome(_) => Scope::Outcome,
            Self::Backends(_) => Scope::Backends,
            Self::BackendHost(_) | Self::BackendPath(_) => Scope::Target,
            Self::Redirect(_) => Scope::Location,
        };
        unjudged.scope.includes(compared)
    }

    /// How the request's explanation differs from this expectation. `None` if the expectation is met. An expectation
    /// that cannot be judged counts as not met, so that a test never passes by accident.
    pub(super) fn difference(&self, explanation: &Explanation) -> Option<Difference> {
        if let Some(unjudged) = explanation.unjudged.iter().find(|unjudged| self.depends_on(unjudged)) {
            let (field, expected) = self.describe();
            return Some(Difference {
                field,
                expected,
                actual: format!("cannot be judged: {}", unjudged.message),
            });
        }

        if self.is_met(explanation) {
            return None;
        }
        let (field, expected) = self.describe();
        let actual = self.actual(explanation).unwrap_or_else(|| format!("none: {}", summary(explanation)));
        Some(Difference { field, expected, actual })
    }

    fn is_met(&self, explanation: &Explanation) -> bool {
        match self {
            Self::Outcome(outcome) => explanation.outcome == *outcome,
            Self::Route(route) => {
                explanation.route.as_ref().is_some_and(|actual| route.matches(actual, None))
            }
            Self::Rule(rule) => explanation.rule.as_ref().is_some_and(|actual| names_rule(rule, actual)),
            Self::Backends(backends) => {
                is_forwarded(explanation) && has_expected_backends(backends, explanation)
            }
            Self::BackendHost(host) => {
                is_forwarded(explanation)
                    && backends_with_share(explanation).all(|backend| backend.host == *host)
            }
            Self::BackendPath(path) => {
                is_forwarded(explanation)
                    && backends_with_share(explanation).all(|backend| backend.path == *path)
            }
            Self::Redirect(location) => explanation.location.as_ref() == Some(location),
            Self::Status(status) => local_status(explanation) == Some(*status),
            Self::GrpcStatus(status) => local_grpc_status(explanation) == Some(*status),
            Self::ProtectedBy(expected) => explanation
                .protected_by
                .as_ref()
                .is_some_and(|protections| has_expected_protections(expected, protections)),
        }
    }

    /// The field's name and the expected value.
    fn describe(&self) -> (&'static str, String) {
        let backend = |ExpectedBackend { reference, share }: &ExpectedBackend| match share {
            Some(share) => format!("{reference} ({}%)", share.value),
            None => reference.to_string(),
        };
        match self {
            Self::Outcome(outcome) => ("outcome", outcome_name(*outcome).to_owned()),
            Self::Route(route) => ("route", route.to_string()),
            Self::Rule(rule) => ("rule", rule.clone()),
            Self::Backends(backends) => ("backends", join(backends.iter().map(backend))),
            Self::BackendHost(host) => ("backendHost", host.clone()),
            Self::BackendPath(path) => ("backendPath", path.clone()),
            Self::Redirect(location) => ("redirect", location.clone()),
            Self::Status(status) => ("status", status.to_string()),
            Self::GrpcStatus(status) => ("grpcStatus", status.to_string()),
            Self::ProtectedBy(protections) => {
                ("protectedBy", protection_list(protections.iter().map(Reference::to_string)))
            }
        }
    }

    /// The actual value, if the request has one.
    fn actual(&self, explanation: &Explanation) -> Option<String> {
        match self {
            Self::Outcome(_) => {
                Some(format!("{}: {}", outcome_name(explanation.outcome), summary(explanation)))
            }
            Self::Route(_) => explanation.route.as_ref().map(|route| Reference::to(route, None).to_string()),
            Self::Rule(_) => explanation.rule.as_ref().map(|rule| match &rule.name {
                Some(name) => format!("{} ({name})", rule.index),
                None => rule.index.to_string(),
            }),
            Self::Backends(_) => list_backends(explanation, describe_backend),
            Self::BackendHost(_) => list_backends(explanation, |backend| backend.host.clone()),
            Self::BackendPath(_) => list_backends(explanation, |backend| backend.path.clone()),
            Self::Redirect(_) => explanation.location.clone(),
            Self::Status(_) => local_status(explanation).map(|_| summary(explanation)),
            Self::GrpcStatus(_) => local_grpc_status(explanation).map(|_| summary(explanation)),
            Self::ProtectedBy(_) => explanation
                .protected_by
                .as_ref()
                .map(|protections| protection_list(protections.iter().map(Origin::to_string))),
        }
    }
}

/// Whether a rule has this index or name.
pub(super) fn names_rule(expected: &str, rule: &RuleView) -> bool {
    match expected.parse::<usize>() {
        Ok(index) => index == rule.index,
        Err(_) => rule.name.as_deref() == Some(expected),
    }
}

fn is_forwarded(explanation: &Explanation) -> bool {
    explanation.outcome == Outcome::Forward
}

/// Describes each backend that gets a share of the requests. `None` if the request is not forwarded.
fn list_backends(explanation: &Explanation, describe: fn(&BackendView) -> String) -> Option<String> {
    if !is_forwarded(explanation) {
        return None;
    }
    Some(join(backends_with_share(explanation).map(describe)))
}

/// The status of a response that the gateway makes by itself. The 503 for a backend without endpoints does not count,
/// because manifests seldom include the endpoints.
fn local_status(explanation: &Explanation) -> Option<u16> {
    if is_forwarded(explanation) { None } else { explanation.status }
}

/// The gRPC status of a response that the gateway makes by itself.
fn local_grpc_status(explanation: &Explanation) -> Option<u16> {
    local_status(explanation).and(explanation.grpc_status).map(u16::from)
}

/// What happens to the request, whatever the state of its endpoints.
fn summary(explanation: &Explanation) -> String {
    match explanation.outcome {
        Outcome::Forward => {
            format!(
                "forwarded to {}",
                join(
                    backends_with_share(explanation).map(|backend| Reference::to(
                        &backend.object,
                        backend.port
                    )
                    .to_string())
                )
            )
        }
        Outcome::Redirect | Outcome::Respond | Outcome::Reject | Outcome::Bypass => explanation.summary(),
    }
}

/// The backends that get a share of the requests.
fn backends_with_share(explanation: &Explanation) -> impl Iterator<Item = &BackendView> {
    explanation.backends.iter().filter(|backend| backend.share > 0.0)
}

/// Whether exactly the expected backends get the requests, each with its expected share.
fn has_expected_backends(expected: &[ExpectedBackend], explanation: &Explanation) -> bool {
    let are_all_served = expected.iter().all(|expected| expected.gets_its_share(explanation));
    let are_all_expected = backends_with_share(explanation)
        .all(|backend| expected.iter().any(|expected| expected.matches(backend)));
    are_all_served && are_all_expected
}

impl ExpectedBackend {
    /// Whether `backend` is this expected one. An invalid backend never is.
    fn matches(&self, backend: &BackendView) -> bool {
        !backend.is_invalid() && self.reference.matches(&backend.object, backend.port)
    }

    fn gets_its_share(&self, explanation: &Explanation) -> bool {
        // A rule may list a backend more than once.
        let share: f64 = backends_with_share(explanation)
            .filter(|backend| self.matches(backend))
            .map(|backend| backend.share)
            .sum();
        share > 0.0 && self.share.is_none_or(|percentage| percentage.matches(share))
    }
}

fn describe_backend(backend: &BackendView) -> String {
    let reference = Reference::to(&backend.object, backend.port);

    // The share is a percentage. Round it to three decimal places.
    let share = (backend.share * 1000.0).round() / 1000.0;
    match &backend.message {
        Some(message) if backend.is_invalid() => format!("{reference} ({share}%, invalid: {message})"),
        _ => format!("{reference} ({share}%)"),
    }
}

/// Whether exactly the expected objects protect the request.
fn has_expected_protections(expected: &[Reference], protections: &BTreeSet<Origin>) -> bool {
    let actual: Vec<Object> = protections.iter().map(Object::from_origin).collect();
    let are_all_present =
        expected.iter().all(|reference| actual.iter().any(|object| reference.matches(object, None)));
    let are_all_expected =
        actual.iter().all(|object| expected.iter().any(|reference| reference.matches(object, None)));
    are_all_present && are_all_expected
}

fn protection_list(protections: impl Iterator<Item = String>) -> String {
    let list = join(protections);
    if list.is_empty() { "[] (unprotected)".to_owned() } else { list }
}

fn outcome_name(outcome: Outcome) -> &'static str {
    OUTCOMES.iter().find(|(_, named)| *named == outcome).map_or("", |(name, _)| name)
}

fn join(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
