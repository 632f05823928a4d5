//! What a case can expect, and how each expectation is compared with the explanation of its request.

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
    /// Everything that controls access; nothing for a request that is to be unprotected.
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
    /// Parses `10`, `0.5` or `10%`.
    pub(super) fn parse(text: &str) -> Option<Percentage> {
        let digits = text.strip_suffix('%').unwrap_or(text);
        let decimals = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let is_decimal = decimals <= 9 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.'));
        let value: f64 = digits.parse().ok().filter(|_| is_decimal)?;
        (value > 0.0 && value <= 100.0).then_some(Percentage { value, decimals })
    }

    fn matches(self, share: f64) -> bool {
        (share - self.value).abs() <= 0.5 / 10_f64.powi(self.decimals as i32)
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
    /// Whether something that the trace could not evaluate may change what it compares.
    pub(super) fn depends_on(&self, unjudged: &Unjudged) -> bool {
        let compared = match self {
            Self::Route(_) | Self::Rule(_) => Scope::Rule,
            Self::ProtectedBy(_) => Scope::Protections,
            // An error page turns a redirect into another response, or the reverse.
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

    /// How what happens to the request differs, if it does. An expectation that cannot be judged is never met.
    pub(super) fn difference(&self, got: &Explanation) -> Option<Difference> {
        if let Some(unjudged) = got.unjudged.iter().find(|unjudged| self.depends_on(unjudged)) {
            let (field, expected) = self.describe();
            return Some(Difference {
                field,
                expected,
                actual: format!("cannot be judged: {}", unjudged.message),
            });
        }
        if self.is_met(got) {
            return None;
        }
        let (field, expected) = self.describe();
        let actual = self.actual(got).unwrap_or_else(|| format!("none: {}", summary(got)));
        Some(Difference { field, expected, actual })
    }

    fn is_met(&self, got: &Explanation) -> bool {
        let all_receive = |is_received: &dyn Fn(&BackendView) -> bool| {
            got.outcome == Outcome::Forward && serving(got).all(is_received)
        };
        match self {
            Self::Outcome(outcome) => got.outcome == *outcome,
            Self::Route(route) => got.route.as_ref().is_some_and(|actual| route.matches(actual, None)),
            Self::Rule(rule) => got.rule.as_ref().is_some_and(|actual| names_rule(rule, actual)),
            Self::Backends(backends) => got.outcome == Outcome::Forward && are_backends(backends, got),
            Self::BackendHost(host) => all_receive(&|backend| backend.host == *host),
            Self::BackendPath(path) => all_receive(&|backend| backend.path == *path),
            Self::Redirect(location) => got.location.as_ref() == Some(location),
            Self::Status(status) => own_status(got) == Some(*status),
            Self::GrpcStatus(status) => own_grpc_status(got) == Some(*status),
            Self::ProtectedBy(expected) => {
                got.protected_by.as_ref().is_some_and(|protections| are_protections(expected, protections))
            }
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
    fn actual(&self, got: &Explanation) -> Option<String> {
        let of_backends = |describe: fn(&BackendView) -> String| {
            (got.outcome == Outcome::Forward).then(|| join(serving(got).map(describe)))
        };
        match self {
            Self::Outcome(_) => Some(format!("{}: {}", outcome_name(got.outcome), summary(got))),
            Self::Route(_) => got.route.as_ref().map(|route| Reference::to(route, None).to_string()),
            Self::Rule(_) => got.rule.as_ref().map(|rule| match &rule.name {
                Some(name) => format!("{} ({name})", rule.index),
                None => rule.index.to_string(),
            }),
            Self::Backends(_) => of_backends(describe_backend),
            Self::BackendHost(_) => of_backends(|backend| backend.host.clone()),
            Self::BackendPath(_) => of_backends(|backend| backend.path.clone()),
            Self::Redirect(_) => got.location.clone(),
            Self::Status(_) => own_status(got).map(|_| summary(got)),
            Self::GrpcStatus(_) => own_grpc_status(got).map(|_| summary(got)),
            Self::ProtectedBy(_) => got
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

/// The status of a response that the gateway makes by itself. The 503 of a backend without endpoints is not one:
/// manifests seldom hold the endpoints.
fn own_status(got: &Explanation) -> Option<u16> {
    got.status.filter(|_| got.outcome != Outcome::Forward)
}

fn own_grpc_status(got: &Explanation) -> Option<u16> {
    own_status(got).and(got.grpc_status).map(u16::from)
}

/// What happens to the request, whatever the state of its endpoints.
fn summary(got: &Explanation) -> String {
    match got.outcome {
        Outcome::Forward => {
            format!(
                "forwarded to {}",
                join(serving(got).map(|one| Reference::to(&one.object, one.port).to_string()))
            )
        }
        Outcome::Redirect | Outcome::Respond | Outcome::Reject | Outcome::Bypass => got.summary(),
    }
}

/// The backends that get a share of the requests.
fn serving(got: &Explanation) -> impl Iterator<Item = &BackendView> {
    got.backends.iter().filter(|backend| backend.share > 0.0)
}

fn are_backends(expected: &[ExpectedBackend], got: &Explanation) -> bool {
    let is = |expected: &ExpectedBackend, backend: &BackendView| {
        !backend.is_invalid() && expected.reference.matches(&backend.object, backend.port)
    };
    // A rule may list a backend more than once.
    let is_served = |expected: &ExpectedBackend| {
        let share: f64 =
            serving(got).filter(|backend| is(expected, backend)).map(|backend| backend.share).sum();
        share > 0.0 && expected.share.is_none_or(|percentage| percentage.matches(share))
    };
    expected.iter().all(is_served) && serving(got).all(|backend| expected.iter().any(|one| is(one, backend)))
}

fn describe_backend(backend: &BackendView) -> String {
    let reference = Reference::to(&backend.object, backend.port);
    let share = (backend.share * 1000.0).round() / 1000.0;
    match backend.message.as_ref().filter(|_| backend.is_invalid()) {
        Some(message) => format!("{reference} ({share}%, invalid: {message})"),
        None => format!("{reference} ({share}%)"),
    }
}

fn are_protections(expected: &[Reference], protections: &BTreeSet<Origin>) -> bool {
    let is = |expected: &Reference, protection: &Origin| expected.matches(&Object::of(protection), None);
    expected.iter().all(|one| protections.iter().any(|protection| is(one, protection)))
        && protections.iter().all(|protection| expected.iter().any(|one| is(one, protection)))
}

fn protection_list(protections: impl Iterator<Item = String>) -> String {
    Some(join(protections)).filter(|list| !list.is_empty()).unwrap_or_else(|| "[] (unprotected)".to_owned())
}

fn outcome_name(outcome: Outcome) -> &'static str {
    OUTCOMES.iter().find(|(_, known)| *known == outcome).map_or("", |(name, _)| name)
}

fn join(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
