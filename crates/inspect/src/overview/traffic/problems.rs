//! Symptoms as problems: their words, the tap that shows their requests, and the form in which `status` gets them.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;
use portcullis_api::diagnostic::with_separators;
use portcullis_api::{Diagnostic, FieldPath, Rule};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Origin, Reason};
use portcullis_telemetry::MissingFigure;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::history::{Symptom, SymptomKind};
use super::thresholds::{FAILING_PERCENT, UNMATCHED_PERCENT, reaches};
use super::{Subject, TrafficMonitor};
use crate::RunningView;
use crate::lint::{TRAFFIC_ERRORS, TRAFFIC_REFUSED, TRAFFIC_UNMATCHED, TRAFFIC_WAITING};
use crate::origin::parse_origin;
use crate::overview::configuration::Configuration;
use crate::overview::{BackendId, Health, Problem};
use crate::render::shell_word;

/// The codes of all traffic problems.
pub(crate) const CODES: RangeInclusive<&str> = TRAFFIC_ERRORS.code..=TRAFFIC_UNMATCHED.code;
const RULES: [&Rule; 4] = [&TRAFFIC_ERRORS, &TRAFFIC_REFUSED, &TRAFFIC_WAITING, &TRAFFIC_UNMATCHED];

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
    /// The parameters of `/tap` that select its requests.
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
        problems
    }

    /// Adds the matched requests to an unmatched host's: those of the routes for its name. Scanners send addresses and
    /// random names, so for those it is all requests.
    fn with_all_requests(
        &self,
        subject: &Subject,
        symptom: &Symptom,
        configuration: &Configuration,
    ) -> Symptom {
        let Subject::Unmatched { host, .. } = subject else { return symptom.clone() };
        let since = symptom.counted_from;
        let Some(name) = host.as_deref().filter(|host| !is_address(host)) else {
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
        let message = format!("{}, since about {since}", self.description(subject, symptom));
        let object = object(subject).and_then(object_key);
        let diagnostic =
            Diagnostic { object, ..Diagnostic::new(rule(symptom.kind), FieldPath::ROOT, message) };
        let mut problem = Problem::of(&configuration.snapshot.sources.with_position(diagnostic));
        let advice = advice(symptom).map_or_else(|| problem.hint.clone(), str::to_owned);
        let tap_filter = tap_filter(subject, symptom);
        problem.hint = if configuration.snapshot.engine.is_envoy() {
            advice.clone()
        } else {
            format!("{advice}; `{}` shows the requests", tap_command(&tap_filter, symptom))
        };
        // A slow response is still a response, and nobody may have meant to serve an unmatched host.
        let can_fail = !matches!(symptom.kind, SymptomKind::Slow | SymptomKind::Unmatched);
        if can_fail && self.is_failing(subject, symptom) {
            problem.health = Health::Failing;
        }
        let backend = backend(subject).filter(|_| symptom.kind != SymptomKind::Refusals).cloned();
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

    fn description(&self, subject: &Subject, symptom: &Symptom) -> String {
        let scope = scope(subject);
        let affected = count(symptom.affected);
        let percent = u128::from(symptom.affected) * 100 / u128::from(symptom.requests.max(1));
        let share = format!("{percent}% of the requests{scope} ({affected} of {})", count(symptom.requests));
        let reason = self.reason(symptom);
        match symptom.kind {
            SymptomKind::Errors => format!("{share} fail{reason}"),
            SymptomKind::Refusals => format!("{share} are refused by a limit{reason}"),
            SymptomKind::Abandoned => format!("{share} get no response before their clients leave{reason}"),
            SymptomKind::Unmatched => format!("{share} match no listener or rule{reason}"),
            SymptomKind::Hanging => {
                let longest = symptom.duration.as_secs();
                format!("{affected} requests{scope} are waiting for a response, the oldest for {longest} s")
            }
            SymptomKind::Slow => {
                let usual = duration(symptom.usual.unwrap_or_default());
                format!("the requests{scope} take {}, and usually {usual}", duration(symptom.duration))
            }
        }
    }

    fn reason(&self, symptom: &Symptom) -> String {
        match symptom.reason.as_deref() {
            None => String::new(),
            Some(reason) if reason != Reason::Ok.as_str() => format!(", mostly with the reason {reason}"),
            // The engine's own errors may be among them.
            Some(_) if self.coverage.missing.contains(&MissingFigure::Reasons) => {
                " with a 5xx status".to_owned()
            }
            Some(_) => ", mostly with a 5xx status from the backend itself".to_owned(),
        }
    }
}

fn is_configured(subject: &Subject, configuration: &Configuration) -> bool {
    match subject {
        Subject::Route(route) | Subject::RouteBackend(route, _) => {
            configuration.routes.binary_search_by(|known| known.object.cmp(route)).is_ok()
        }
        Subject::Backend(backend) => configuration.backend_uses.contains_key(backend),
        Subject::All | Subject::Listeners(_) | Subject::Overflow | Subject::Unmatched { .. } => true,
    }
}

fn is_address(host: &str) -> bool {
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

fn rule(kind: SymptomKind) -> &'static Rule {
    match kind {
        SymptomKind::Errors => &TRAFFIC_ERRORS,
        SymptomKind::Refusals => &TRAFFIC_REFUSED,
        SymptomKind::Hanging | SymptomKind::Abandoned | SymptomKind::Slow => &TRAFFIC_WAITING,
        SymptomKind::Unmatched => &TRAFFIC_UNMATCHED,
    }
}

/// What is more to the point than the hint of its code.
fn advice(symptom: &Symptom) -> Option<&'static str> {
    let is_own = symptom.reason.as_deref() == Some(Reason::Ok.as_str());
    is_own.then_some("look at the application's log, and at what was last deployed")
}

fn object(subject: &Subject) -> Option<&Origin> {
    match subject {
        Subject::Route(object) | Subject::RouteBackend(object, _) | Subject::Listeners(object) => {
            Some(object)
        }
        Subject::Backend(backend) => Some(&backend.object),
        Subject::Unmatched { gateway, .. } => gateway.as_ref(),
        Subject::All | Subject::Overflow => None,
    }
}

fn backend(subject: &Subject) -> Option<&BackendId> {
    match subject {
        Subject::RouteBackend(_, backend) | Subject::Backend(backend) => Some(backend),
        _ => None,
    }
}

/// What follows "the requests", beyond the object of the problem.
fn scope(subject: &Subject) -> String {
    match subject {
        Subject::RouteBackend(_, backend) | Subject::Backend(backend) => format!(" to {backend}"),
        Subject::Listeners(_) => " in the filters of its listeners".to_owned(),
        Subject::Overflow => " of the routes beyond --limit metric-series".to_owned(),
        Subject::Unmatched { host: Some(host), .. } if is_address(host) => format!(", all for {host},"),
        Subject::Unmatched { host: Some(host), .. } => format!(" for {host}"),
        Subject::All | Subject::Route(_) | Subject::Unmatched { host: None, .. } => String::new(),
    }
}

fn tap_filter(subject: &Subject, symptom: &Symptom) -> Vec<(&'static str, String)> {
    let mut filter = Vec::new();
    match subject {
        Subject::Route(route) | Subject::RouteBackend(route, _) => {
            filter.push(("route", route.qualified_name().to_string()));
        }
        Subject::Unmatched { host: Some(host), .. } => filter.push(("host", host.clone())),
        _ => {}
    }
    filter.extend(backend(subject).map(|backend| ("backend", backend.to_string())));
    match (symptom.kind, &symptom.reason) {
        (SymptomKind::Errors, Some(reason)) if reason == Reason::Ok.as_str() => {
            filter.push(("status", "5xx".to_owned()));
        }
        (SymptomKind::Unmatched, _) => {
            filter.push(("reason", [Reason::NoRule, Reason::NoListener].map(Reason::as_str).join(",")));
        }
        (_, Some(reason)) => filter.push(("reason", reason.clone())),
        (_, None) => {}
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

fn count(number: u64) -> String {
    with_separators(usize::try_from(number).unwrap_or(usize::MAX))
}

fn duration(time: Duration) -> String {
    if time >= Duration::from_secs(1) {
        format!("{:.1} s", time.as_secs_f64())
    } else {
        format!("{:.1} ms", time.as_secs_f64() * 1e3)
    }
}

/// A problem in the body of [`RunningView::TRAFFIC_FORMAT`], which is a list.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReportedProblem {
    code: String,
    failing: bool,
    /// As `KIND/NAMESPACE/NAME`.
    object: Option<String>,
    message: String,
    hint: String,
    since: Timestamp,
}

pub(crate) fn json(problems: &[TrafficProblem]) -> Value {
    let reported = problems.iter().map(|TrafficProblem { problem, since, .. }| ReportedProblem {
        code: problem.code.to_owned(),
        failing: problem.health == Health::Failing,
        object: problem.object.as_ref().map(ToString::to_string),
        message: problem.message.clone(),
        hint: problem.hint.clone(),
        since: *since,
    });
    serde_json::to_value(Vec::from_iter(reported)).unwrap_or_default()
}

/// Those of the process with this admin address. An earlier release has none, and neither has one without a dashboard.
pub(crate) fn fetch(admin: SocketAddr) -> Vec<TrafficProblem> {
    let body =
        RunningView::Status.fetch(admin, &[("format", RunningView::TRAFFIC_FORMAT)]).unwrap_or_default();
    let reported: Vec<ReportedProblem> = serde_json::from_value(body).unwrap_or_default();
    reported.into_iter().filter_map(ReportedProblem::into_problem).collect()
}

impl ReportedProblem {
    fn into_problem(self) -> Option<TrafficProblem> {
        let rule = rule_with_code(&self.code)?;
        let problem = Problem {
            health: if self.failing { Health::Failing } else { Health::Degraded },
            object: self.object.as_deref().and_then(parse_origin),
            hint: self.hint,
            ..Problem::of(&Diagnostic::new(rule, FieldPath::ROOT, self.message))
        };
        let advice = problem.hint.clone();
        Some(TrafficProblem { problem, advice, since: self.since, backend: None, tap_filter: Vec::new() })
    }
}

/// Those of the process with this admin address, for output that has no health.
pub(crate) fn diagnostics(admin: SocketAddr) -> Vec<Diagnostic> {
    let problems = fetch(admin).into_iter();
    let diagnostics = problems.filter_map(|TrafficProblem { problem, .. }| {
        let diagnostic = Diagnostic::new(rule_with_code(problem.code)?, FieldPath::ROOT, problem.message);
        let object = problem.object.as_ref().and_then(object_key);
        Some(Diagnostic { object, ..diagnostic.with_hint(problem.hint) })
    });
    diagnostics.collect()
}

fn rule_with_code(code: &str) -> Option<&'static Rule> {
    RULES.into_iter().find(|rule| rule.code == code)
}
