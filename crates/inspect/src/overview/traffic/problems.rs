//! Symptoms as problems, with the tap that shows their requests.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::slice;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_api::{Diagnostic, FieldPath, Rule};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Origin, Reason};
use portcullis_resolve::Capability;
use portcullis_telemetry::{EndpointFault, Outcome};

use super::history::{Symptom, SymptomKind};
use super::thresholds::{FAILING_PERCENT, UNMATCHED_PERCENT, reaches};
use super::{Subject, TrafficMonitor, words};
use crate::lint::{
    CONNECTIONS_FAIL, ENDPOINT_SLOW, TRAFFIC_ERRORS, TRAFFIC_REFUSED, TRAFFIC_REJECTED, TRAFFIC_UNCHECKED,
    TRAFFIC_UNMATCHED, TRAFFIC_WAITING,
};
use crate::overview::configuration::Configuration;
use crate::overview::{BackendId, GatewaySummary, Health, Problem, services};
use crate::render::shell_word;

/// The codes of all traffic problems.
pub(crate) const CODES: RangeInclusive<&str> = TRAFFIC_ERRORS.code..=ENDPOINT_SLOW.code;

/// A problem that traffic shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrafficProblem {
    /// What it is. It is among the overview's problems too.
    pub problem: Problem,
    /// Its hint, without the command that shows its requests.
    pub advice: String,
    /// When it began, to within the time between two readings.
    pub since: Timestamp,
    /// The backend that is at fault, if one is.
    pub backend: Option<BackendId>,
    /// The parameters of `/tap` that select its requests. Empty if none do.
    pub tap_filter: Vec<(&'static str, String)>,
}

impl TrafficMonitor {
    /// The problems of what a configuration still has.
    pub(in crate::overview) fn problems(&self, configuration: &Configuration) -> Vec<TrafficProblem> {
        let mut problems = Vec::new();
        for (subject, symptoms) in self.symptoms() {
            if !is_configured(subject, configuration) {
                continue;
            }
            for symptom in symptoms {
                let symptom = self.with_all_requests(subject, symptom, configuration);
                let is_rare = !reaches(symptom.affected, symptom.requests, UNMATCHED_PERCENT);
                if symptom.kind != SymptomKind::Unmatched || !is_rare {
                    problems.push(self.problem(subject, &symptom, configuration));
                }
            }
        }
        problems.extend(self.slow_endpoints(configuration));
        problems
    }

    /// Marks the listeners whose connections have a problem.
    pub(in crate::overview) fn mark_listeners(&self, gateways: &mut Arc<[GatewaySummary]>) {
        for (subject, symptoms) in self.symptoms() {
            let Subject::Port { gateway: Some(gateway), port: Some(port), host } = subject else { continue };
            if symptoms.is_empty() {
                continue;
            }
            let gateways = Arc::make_mut(gateways).iter_mut().filter(|known| known.object == *gateway);
            for listener in
                gateways.flat_map(|gateway| &mut gateway.listeners).filter(|listener| listener.port == *port)
            {
                let names = listener.hostname.as_deref().zip(host.as_deref());
                if names.is_none_or(|(own, host)| HostPattern::parse(own).matches(host)) {
                    listener.health = listener.health.max(Health::Degraded);
                }
            }
        }
    }

    /// Adds the matched requests to an unmatched host's: those of the routes for its name. If the host is not known, it is
    /// all requests.
    fn with_all_requests(
        &self,
        subject: &Subject,
        symptom: &Symptom,
        configuration: &Configuration,
    ) -> Symptom {
        let Subject::Unmatched { host, .. } = subject else { return symptom.clone() };
        let since = symptom.counted_from;
        let Some(name) = host.as_deref() else {
            return Symptom { requests: self.requests_since(&Subject::All, since), ..symptom.clone() };
        };
        let mut requests = symptom.affected;
        for route in configuration.routes.iter() {
            let mut hostnames = route.hostnames.iter().chain(&route.inherited_hostnames).peekable();
            if hostnames.peek().is_none()
                || hostnames.any(|hostname| HostPattern::parse(hostname).matches(name))
            {
                let matched = self.requests_since(&Subject::Route(route.object.clone()), since);
                requests = requests.saturating_add(matched);
            }
        }
        Symptom { requests, ..symptom.clone() }
    }

    fn problem(&self, subject: &Subject, symptom: &Symptom, configuration: &Configuration) -> TrafficProblem {
        let since = symptom.since.strftime("%F %T UTC");
        let description = words::description(subject, symptom, &self.coverage);
        let cause = words::failing_services(&failing_services(subject, symptom, configuration));
        let message = format!("{description}{cause}, since about {since}");
        let mut problem = positioned(rule(subject, symptom.kind), object(subject), message, configuration);
        let advice = advice(symptom).map_or_else(|| problem.hint.clone(), str::to_owned);
        let tap_filter = tap_filter(subject, symptom);
        problem.hint = if !configuration.snapshot.engine.has(Capability::Tap) || tap_filter.is_empty() {
            advice.clone()
        } else {
            format!("{advice}; `{}` shows the requests", tap_command(&tap_filter, symptom))
        };
        // A slow response is still a response, and nobody may have meant to serve an unmatched host.
        let can_fail = !matches!(symptom.kind, SymptomKind::Slow | SymptomKind::Unmatched);
        if can_fail && self.is_failing(subject, symptom) {
            problem.health = Health::Failing;
        }
        let backend = backend(subject)
            .filter(|_| !matches!(symptom.kind, SymptomKind::Refusals | SymptomKind::Unchecked))
            .cloned();
        TrafficProblem { problem, advice, since: symptom.since, backend, tap_filter }
    }

    /// A route does not fail with a backend that gets little of its traffic.
    fn is_failing(&self, subject: &Subject, symptom: &Symptom) -> bool {
        let mut requests = symptom.requests;
        if let Subject::RouteBackend(route, _) = subject {
            requests =
                requests.max(self.requests_since(&Subject::Route(route.clone()), symptom.counted_from));
        }
        reaches(symptom.affected, requests, FAILING_PERCENT)
    }

    /// The slow endpoints of the backends that have had requests of late.
    fn slow_endpoints(&self, configuration: &Configuration) -> impl Iterator<Item = TrafficProblem> {
        self.endpoints.iter().filter_map(|(key, fault)| {
            let EndpointFault::Slow { address, own_millis, others_millis } = fault else { return None };
            let backend = key.backend.clone().map(|(object, port)| BackendId { object, port })?;
            if self.requests_since(&Subject::Backend(backend.clone()), Timestamp::MIN) == 0 {
                return None;
            }

            let others = format!("the other endpoints mostly under {others_millis} ms");
            let message = format!("{address} of {backend} takes over {own_millis} ms, and {others}");
            let problem = positioned(&ENDPOINT_SLOW, Some(&backend.object), message, configuration);
            Some(TrafficProblem {
                advice: problem.hint.clone(),
                problem,
                since: *self.endpoints_since.get(key)?,
                tap_filter: vec![("backend", backend.to_string())],
                backend: Some(backend),
            })
        })
    }
}

fn positioned(
    rule: &'static Rule,
    object: Option<&Origin>,
    message: String,
    configuration: &Configuration,
) -> Problem {
    let diagnostic =
        Diagnostic { object: object.and_then(object_key), ..Diagnostic::new(rule, FieldPath::ROOT, message) };
    Problem::of(&configuration.snapshot.sources.with_position(diagnostic))
}

/// The services of filters that can be the cause of a symptom.
fn failing_services<'c>(
    subject: &Subject,
    symptom: &Symptom,
    configuration: &'c Configuration,
) -> BTreeSet<&'c BackendId> {
    let Some(outcome) = symptom.outcome() else { return BTreeSet::new() };
    let routes = match subject {
        Subject::Route(route) | Subject::RouteBackend(route, _) => slice::from_ref(route),
        Subject::Backend(backend) => {
            configuration.backend_uses.get(backend).map_or(&[][..], |uses| &uses.routes)
        }
        _ => &[],
    };
    services::causing(outcome, routes, &configuration.needed_services)
}

fn is_configured(subject: &Subject, configuration: &Configuration) -> bool {
    match subject {
        Subject::Route(route) | Subject::RouteBackend(route, _) | Subject::L4Route(route) => {
            configuration.routes.binary_search_by(|known| known.object.cmp(route)).is_ok()
        }
        Subject::Backend(backend) => configuration.backend_uses.contains_key(backend),
        Subject::All
        | Subject::Listeners(_)
        | Subject::Overflow
        | Subject::Unmatched { .. }
        | Subject::Unrouted(_)
        | Subject::Port { .. } => true,
    }
}

fn rule(subject: &Subject, kind: SymptomKind) -> &'static Rule {
    match kind {
        SymptomKind::Errors | SymptomKind::Refusals if subject.has_connections() => &CONNECTIONS_FAIL,
        SymptomKind::Errors => &TRAFFIC_ERRORS,
        SymptomKind::Refusals => &TRAFFIC_REFUSED,
        SymptomKind::Hanging | SymptomKind::Abandoned | SymptomKind::Slow | SymptomKind::Stalled => {
            &TRAFFIC_WAITING
        }
        SymptomKind::Unchecked => &TRAFFIC_UNCHECKED,
        SymptomKind::Rejected => &TRAFFIC_REJECTED,
        SymptomKind::Unmatched => &TRAFFIC_UNMATCHED,
    }
}

/// What is more to the point than the hint of its code.
fn advice(symptom: &Symptom) -> Option<&'static str> {
    match (symptom.kind, symptom.outcome()?) {
        (SymptomKind::Rejected, Outcome::Reason(Reason::Ok)) => None,
        (_, outcome) => Some(outcome.advice()),
    }
}

fn object(subject: &Subject) -> Option<&Origin> {
    match subject {
        Subject::Route(object)
        | Subject::RouteBackend(object, _)
        | Subject::Listeners(object)
        | Subject::L4Route(object) => Some(object),
        Subject::Backend(backend) => Some(&backend.object),
        Subject::Unmatched { gateway, .. } | Subject::Unrouted(gateway) | Subject::Port { gateway, .. } => {
            gateway.as_ref()
        }
        Subject::All | Subject::Overflow => None,
    }
}

fn backend(subject: &Subject) -> Option<&BackendId> {
    match subject {
        Subject::RouteBackend(_, backend) | Subject::Backend(backend) => Some(backend),
        _ => None,
    }
}

/// Empty for connections, which the tap does not show.
fn tap_filter(subject: &Subject, symptom: &Symptom) -> Vec<(&'static str, String)> {
    let mut filter = Vec::new();
    if subject.has_connections() {
        return filter;
    }
    match subject {
        Subject::Route(route) | Subject::RouteBackend(route, _) => {
            filter.push(("route", route.qualified_name().to_string()));
        }
        Subject::Unmatched { host: Some(host), .. } => filter.push(("host", host.clone())),
        _ => {}
    }
    filter.extend(backend(subject).map(|backend| ("backend", backend.to_string())));
    match (symptom.kind, symptom.outcome()) {
        (SymptomKind::Errors, Some(Outcome::Reason(Reason::Ok))) => filter.push(("status", "5xx".to_owned())),
        (SymptomKind::Rejected, Some(Outcome::Reason(Reason::Ok))) => {
            filter.push(("status", "4xx".to_owned()));
        }
        (SymptomKind::Unmatched, _) => {
            filter.push(("reason", [Reason::NoRule, Reason::NoListener].map(Reason::as_str).join(",")));
        }
        (_, Some(Outcome::Reason(reason))) => filter.push(("reason", reason.as_str().to_owned())),
        _ => {}
    }
    filter
}

fn tap_command(filter: &[(&'static str, String)], symptom: &Symptom) -> String {
    let mut words = vec!["portcullis tap".to_owned()];
    if symptom.kind == SymptomKind::Hanging {
        words.push("--waiting".to_owned());
    }
    words.extend(filter.iter().map(|(name, value)| format!("--{name} {}", shell_word(value))));
    words.join(" ")
}
