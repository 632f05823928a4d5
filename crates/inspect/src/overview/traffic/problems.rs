//! Turns *symptoms* into the problems that the overview shows.
//!
//! A symptom says that something is wrong with enough requests of a *subject*, such as a route or a port. It comes from
//! counters alone. This module adds what the configuration knows: whether the symptom matters, which object it is
//! about, and what to do. Where possible, the hint has a `portcullis tap` command that shows the affected requests
//! live.

use std::collections::{BTreeSet, HashSet};
use std::slice;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_api::{Diagnostic, FieldPath, Kind, Rule};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Origin, Reason};
use portcullis_resolve::Capability;
use portcullis_telemetry::{EndpointFault, Outcome, SeriesKey};

use super::history::{History, Symptom, SymptomKind};
use super::thresholds::{FAILING_PERCENT, UNMATCHED_PERCENT, reaches};
use super::{Subject, TrafficMonitor, words};
use crate::lint::{
    CHECK_FAILS_ALONE, CONNECTIONS_FAIL, ENDPOINT_SLOW, IN_MAINTENANCE, TRAFFIC_ERRORS, TRAFFIC_REFUSED,
    TRAFFIC_REJECTED, TRAFFIC_UNCHECKED, TRAFFIC_UNMATCHED, TRAFFIC_WAITING,
};
use crate::overview::aborts::AbortPurpose;
use crate::overview::configuration::Configuration;
use crate::overview::{
    BackendId, BackendSummary, GatewaySummary, Health, ListenerSummary, Problem, RouteSummary, RuleAction,
    backends, services,
};
use crate::render::shell_word;

/// The codes of all traffic problems.
pub(crate) const CODES: [&str; 10] = [
    TRAFFIC_ERRORS.code,
    TRAFFIC_REFUSED.code,
    TRAFFIC_WAITING.code,
    TRAFFIC_UNMATCHED.code,
    TRAFFIC_UNCHECKED.code,
    CONNECTIONS_FAIL.code,
    TRAFFIC_REJECTED.code,
    ENDPOINT_SLOW.code,
    IN_MAINTENANCE.code,
    CHECK_FAILS_ALONE.code,
];

const CHANGED_HOST_ADVICE: &str =
    "a route or listener was changed or removed within the last hour, so check whether that was meant";

/// A problem that traffic shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrafficProblem {
    /// The problem itself, which is among the overview's problems too.
    pub problem: Problem,
    /// The problem's hint, without the command that shows its requests.
    pub advice: String,
    /// When the problem began, to within the time between two readings.
    pub since: Timestamp,
    /// The backend that is at fault, if one is.
    pub backend: Option<BackendId>,
    /// The parameters of `/tap` that select the problem's requests. Empty if none do.
    pub tap_filter: Vec<(&'static str, String)>,
}

impl TrafficMonitor {
    /// The current problems of traffic. Routes and backends that the configuration no longer has are left out.
    pub(in crate::overview) fn problems(&self, configuration: &Configuration) -> Vec<TrafficProblem> {
        let mut problems = Vec::new();
        for (subject, symptoms) in self.symptoms() {
            if !is_configured(subject, configuration) {
                continue;
            }
            for symptom in symptoms {
                let symptom = self.with_all_requests(subject, symptom, configuration);
                if self.is_problem(subject, &symptom, configuration) {
                    problems.push(self.problem(subject, &symptom, configuration));
                }
            }
        }
        problems.extend(self.slow_endpoints(configuration));
        problems
    }

    /// Whether a symptom is worth reporting, given the configuration.
    fn is_problem(&self, subject: &Subject, symptom: &Symptom, configuration: &Configuration) -> bool {
        match subject {
            Subject::Unmatched { host, .. } => {
                self.is_unmatched_problem(host.as_deref(), symptom, configuration)
            }
            // If fault injection caused the errors and has since been removed from the route, they no longer matter.
            Subject::Route(route) if symptom.outcome() == Some(Reason::FaultAbort.into()) => {
                configuration.aborting_routes.contains_key(route)
            }
            // If the route no longer uses the backend, no success could ever end the outage, so do not report it.
            Subject::RouteBackend(route, backend) if symptom.outage.is_some() => {
                backends_of(route, configuration).contains(&backend.object)
            }
            _ => true,
        }
    }

    /// Whether the requests for a host that match no rule are a problem.
    /// `host` is `None` if the proxy does not report it.
    fn is_unmatched_problem(
        &self,
        host: Option<&str>,
        symptom: &Symptom,
        configuration: &Configuration,
    ) -> bool {
        // Bots ask for hosts that were never served, and those requests are not a problem.
        let is_or_was_served = self.changed_hosts.includes(host)
            || host.is_some_and(|name| is_meant_to_be_served(name, configuration));
        if !is_or_was_served {
            return false;
        }

        // The history of an unmatched host only has its unmatched requests, so it always looks as if nothing succeeds.
        // The outage is only real if no route at all serves the host.
        if symptom.outage.is_some() {
            return host.is_some_and(|name| routes_for(name, configuration).next().is_none());
        }
        reaches(symptom.affected, symptom.requests, UNMATCHED_PERCENT)
    }

    /// Marks the listeners whose connections have a problem.
    pub(in crate::overview) fn mark_listeners(
        &self,
        gateways: &mut Arc<[GatewaySummary]>,
        configuration: &Configuration,
    ) {
        for (subject, symptoms) in self.symptoms() {
            let Subject::Port { host, .. } = subject else { continue };
            let healths = symptoms.iter().map(|symptom| self.health(subject, symptom, configuration));
            let Some(health) = healths.max() else { continue };

            let listeners = Arc::make_mut(gateways).iter_mut().flat_map(|gateway| &mut gateway.listeners);
            for listener in listeners.filter(|listener| takes_connections(listener, subject, configuration)) {
                // If only one of a listener's hosts is affected, the listener is just degraded.
                let is_whole_listener = host.is_none() || *host == listener.hostname;
                let health = if is_whole_listener { health } else { Health::Degraded };
                listener.health = listener.health.max(health);
            }
        }
    }

    /// The backends, as an object and a port, whose recent requests have succeeded.
    fn succeeding_backends(&self) -> HashSet<(&Origin, Option<u16>)> {
        let mut succeeding = HashSet::new();
        for (subject, history) in &self.histories {
            if let Subject::Backend(backend) = subject
                && history.is_succeeding()
            {
                // Traffic to a Backend object may be counted with a port, while its summary has none. So insert both
                // forms.
                succeeding.extend([(&backend.object, backend.port), (&backend.object, None)]);
            }
        }

        // An unreachable endpoint overrides earlier successes: the application may have stopped since its last request.
        for (key, fault) in &self.endpoints {
            if let (Some((object, port)), EndpointFault::Unreachable { .. }) = (&key.backend, fault) {
                succeeding.remove(&(object, *port));
            }
        }
        succeeding
    }

    /// A problem for each backend whose endpoints all fail their health check, while its requests succeed. That points
    /// to a wrong health check. The endpoints still get requests because, with all of them unhealthy, the proxy ignores
    /// their health (panic mode).
    pub(in crate::overview) fn misleading_checks(
        &self,
        summaries: &[BackendSummary],
        configuration: &Configuration,
    ) -> Vec<TrafficProblem> {
        let succeeding = self.succeeding_backends();
        let (serving, down): (Vec<_>, Vec<_>) =
            summaries.iter().filter(|backend| backend.health == Health::Failing).partition(|backend| {
                backends::fails_only_checks(backend)
                    && succeeding.contains(&(&backend.id.object, backend.id.port))
            });

        // This problem replaces every "backend is down" problem of the same Service, whatever the port. So it must not
        // be reported if another port of that Service really is down.
        let down_objects: HashSet<&Origin> = down.iter().map(|backend| &backend.id.object).collect();
        let causes = backends::causes(&self.endpoints);

        let mut problems = Vec::new();
        for BackendSummary { id, .. } in
            serving.into_iter().filter(|backend| !down_objects.contains(&backend.id.object))
        {
            let cause = causes.get(id).map_or_default(|cause| format!("; {}", cause.words));
            let message =
                format!("no endpoint of {id} passes its health check, but its requests succeed{cause}");
            let problem = problem_about(&CHECK_FAILS_ALONE, Some(&id.object), message, configuration);
            let key = SeriesKey { backend: Some((id.object.clone(), id.port)), ..SeriesKey::default() };
            problems.push(TrafficProblem {
                advice: problem.hint.clone(),
                problem,
                since: self.faults_since.get(&key).copied().unwrap_or_else(Timestamp::now),
                backend: Some(id.clone()),
                tap_filter: Vec::new(),
            });
        }
        problems
    }

    /// A copy of the symptom with a meaningful total of requests.
    ///
    /// The history of an unmatched host only has the unmatched requests, so its percentage would always be 100. This
    /// adds the requests of the routes that serve the host. If the proxy does not report hosts, the total is all
    /// requests.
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
        for route in routes_for(name, configuration) {
            let matched = self.requests_since(&Subject::Route(route.object.clone()), since);
            requests = requests.saturating_add(matched);
        }
        Symptom { requests, ..symptom.clone() }
    }

    fn problem(&self, subject: &Subject, symptom: &Symptom, configuration: &Configuration) -> TrafficProblem {
        let object = object(subject, configuration);
        let period = words::period(symptom);
        if is_maintenance(subject, symptom, configuration) {
            let message = format!("requests get the maintenance page, with the status 503, {period}");
            let problem = problem_about(&IN_MAINTENANCE, object, message, configuration);
            let advice = problem.hint.clone();
            return TrafficProblem {
                problem,
                advice,
                since: symptom.since,
                backend: None,
                tap_filter: Vec::new(),
            };
        }

        let description = words::description(subject, symptom, &self.coverage);
        let cause = words::failing_services(&failing_services(subject, symptom, configuration));
        let message = format!("{description}{cause}, {period}");
        let mut problem = problem_about(rule(subject, symptom.kind), object, message, configuration);
        problem.health = self.health(subject, symptom, configuration);

        let advice = self.advice(subject, symptom).map_or_else(|| problem.hint.clone(), str::to_owned);
        let tap_filter = tap_filter(subject, symptom);
        problem.hint = if !configuration.snapshot.engine.has(Capability::Tap) || tap_filter.is_empty() {
            advice.clone()
        } else {
            format!("{advice}; `{}` shows the requests", tap_command(&tap_filter, symptom))
        };

        // A limit or a skipped check is not the backend's fault.
        let may_blame_backend = !matches!(symptom.kind, SymptomKind::Refusals | SymptomKind::Unchecked);
        let backend = if may_blame_backend { backend(subject).cloned() } else { None };
        TrafficProblem { problem, advice, since: symptom.since, backend, tap_filter }
    }

    /// Advice that is more specific than the general hint of the problem's code, if there is any.
    fn advice(&self, subject: &Subject, symptom: &Symptom) -> Option<&'static str> {
        if let Subject::Unmatched { host, .. } = subject
            && self.changed_hosts.includes(host.as_deref())
        {
            return Some(CHANGED_HOST_ADVICE);
        }
        match (symptom.kind, symptom.outcome()?) {
            // The reason `ok` stands for the application's own 4xx responses. The general hint applies to those.
            (SymptomKind::Rejected, Outcome::Reason(Reason::Ok)) => None,
            (_, outcome) => Some(outcome.advice()),
        }
    }

    /// Whether a symptom makes its subject fail, or only degrades it.
    fn health(&self, subject: &Subject, symptom: &Symptom, configuration: &Configuration) -> Health {
        // A slow response is still a response, and an unmatched request may never have been meant to succeed.
        if matches!(symptom.kind, SymptomKind::Slow | SymptomKind::Unmatched) {
            return Health::Degraded;
        }

        let is_failing = match symptom.outage {
            Some(outage) => !outage.may_be_fixed && self.fails_by_outage(subject, configuration),
            None => self.fails_by_share(subject, symptom),
        };
        if is_failing { Health::Failing } else { Health::Degraded }
    }

    /// Whether an outage makes its subject fail. An outage of one of a route's backends does not, as long as the route
    /// succeeds with its other backends.
    fn fails_by_outage(&self, subject: &Subject, configuration: &Configuration) -> bool {
        let Subject::RouteBackend(route, _) = subject else { return true };
        let is_route_succeeding =
            self.histories.get(&Subject::Route(route.clone())).is_some_and(History::is_succeeding);
        backends_of(route, configuration).len() == 1 || !is_route_succeeding
    }

    /// Whether a symptom affects enough requests to make its subject fail. For one backend of a route, the percentage
    /// is taken of all the route's requests. A route then does not fail because of a backend that gets little of its
    /// traffic.
    fn fails_by_share(&self, subject: &Subject, symptom: &Symptom) -> bool {
        let mut requests = symptom.requests;
        if let Subject::RouteBackend(route, _) = subject {
            requests =
                requests.max(self.requests_since(&Subject::Route(route.clone()), symptom.counted_from));
        }
        reaches(symptom.affected, requests, FAILING_PERCENT)
    }

    /// A problem for each slow endpoint of the backends that have had requests recently.
    fn slow_endpoints(&self, configuration: &Configuration) -> Vec<TrafficProblem> {
        let mut problems = Vec::new();
        for (key, fault) in &self.endpoints {
            let EndpointFault::Slow { address, own_millis, others_millis } = fault else { continue };
            let Some((object, port)) = key.backend.clone() else { continue };
            let Some(&since) = self.faults_since.get(key) else { continue };

            let backend = BackendId { object, port };
            let has_recent_requests =
                self.requests_since(&Subject::Backend(backend.clone()), Timestamp::MIN) > 0;
            if !has_recent_requests {
                continue;
            }

            let others = format!("the other endpoints mostly under {others_millis} ms");
            let message = format!("{address} of {backend} takes over {own_millis} ms, and {others}");
            let problem = problem_about(&ENDPOINT_SLOW, Some(&backend.object), message, configuration);
            problems.push(TrafficProblem {
                advice: problem.hint.clone(),
                problem,
                since,
                tap_filter: vec![("backend", backend.to_string())],
                backend: Some(backend),
            });
        }
        problems
    }
}

/// A problem about an object, with the position of that object in its file.
fn problem_about(
    rule: &'static Rule,
    object: Option<&Origin>,
    message: String,
    configuration: &Configuration,
) -> Problem {
    let diagnostic =
        Diagnostic { object: object.and_then(object_key), ..Diagnostic::new(rule, FieldPath::ROOT, message) };
    Problem::from_diagnostic(&configuration.snapshot.sources.with_position(diagnostic))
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

/// Whether the configuration still has the subject's route or backend.
fn is_configured(subject: &Subject, configuration: &Configuration) -> bool {
    match subject {
        Subject::Route(route) | Subject::RouteBackend(route, _) | Subject::L4Route(route) => {
            configuration.routes.binary_search_by(|summary| summary.object.cmp(route)).is_ok()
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

/// The diagnostic rule under which a symptom is reported.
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

fn is_maintenance(subject: &Subject, symptom: &Symptom, configuration: &Configuration) -> bool {
    let Subject::Route(route) = subject else { return false };
    symptom.outcome() == Some(Reason::FaultAbort.into())
        && configuration.aborting_routes.get(route) == Some(&AbortPurpose::Maintenance)
}

/// The routes that may take requests for a host.
fn routes_for<'c>(name: &'c str, configuration: &'c Configuration) -> impl Iterator<Item = &'c RouteSummary> {
    let kinds_without_hosts = [Kind::TcpRoute, Kind::UdpRoute].map(Kind::as_str);
    let routes =
        configuration.routes.iter().filter(move |route| !kinds_without_hosts.contains(&&*route.object.kind));
    routes.filter(move |route| {
        let mut hostnames = route.hostnames.iter().chain(&route.inherited_hostnames).peekable();
        hostnames.peek().is_none() || hostnames.any(|hostname| HostPattern::parse(hostname).matches(name))
    })
}

/// Whether a hostname of a route covers a host.
fn has_route(name: &str, configuration: &Configuration) -> bool {
    let routes = configuration.routes.iter();
    let mut hostnames = routes.flat_map(|route| route.hostnames.iter().chain(&route.inherited_hostnames));
    hostnames.any(|hostname| HostPattern::parse(hostname).matches(name))
}

/// Whether the user intends to serve a host: a route's hostname covers it, or a listener or a certificate has exactly
/// its name.
fn is_meant_to_be_served(name: &str, configuration: &Configuration) -> bool {
    let mut listeners = configuration.gateways.iter().flat_map(|gateway| &gateway.listeners);
    let mut certificate_names = configuration.certificates.iter().flat_map(|certificate| &certificate.names);
    has_route(name, configuration)
        || listeners.any(|listener| listener.hostname.as_deref() == Some(name))
        || certificate_names.any(|certificate_name| certificate_name == name)
}

/// The objects to which a route forwards.
fn backends_of<'c>(route: &Origin, configuration: &'c Configuration) -> BTreeSet<&'c Origin> {
    let index = configuration.routes.binary_search_by(|summary| summary.object.cmp(route)).ok();
    let Some(summary) = index.and_then(|index| configuration.routes.get(index)) else {
        return BTreeSet::new();
    };

    let mut objects = BTreeSet::new();
    for rule in &summary.rules {
        if let RuleAction::Forward(shares) = &rule.action {
            objects.extend(shares.iter().filter(|share| share.weight > 0).map(|share| &share.backend.object));
        }
    }
    objects
}

/// Whether the connections of a port's subject can be for this listener.
fn takes_connections(listener: &ListenerSummary, subject: &Subject, configuration: &Configuration) -> bool {
    let Subject::Port { gateway, port: Some(port), host } = subject else { return false };
    let is_same_port = listener.port.checked_add(configuration.snapshot.port_offset) == Some(*port);
    let may_be_same_gateway = gateway.as_ref().is_none_or(|gateway| *gateway == listener.id.gateway);
    let may_serve_host = match (&listener.hostname, host) {
        (Some(hostname), Some(host)) => HostPattern::parse(hostname).matches(host),
        _ => true,
    };
    is_same_port && may_be_same_gateway && may_serve_host
}

/// The object that a subject's problems are about, if there is one.
fn object<'a>(subject: &'a Subject, configuration: &'a Configuration) -> Option<&'a Origin> {
    match subject {
        Subject::Route(object)
        | Subject::RouteBackend(object, _)
        | Subject::Listeners(object)
        | Subject::L4Route(object) => Some(object),
        Subject::Backend(backend) => Some(&backend.object),
        // Envoy counts connections only by port. That identifies the Gateway, unless several Gateways share the port.
        Subject::Port { gateway: None, .. } => {
            let mut gateways = configuration.gateways.iter().filter(|gateway| {
                gateway.listeners.iter().any(|listener| takes_connections(listener, subject, configuration))
            });
            match (gateways.next(), gateways.next()) {
                (Some(only), None) => Some(&only.object),
                _ => None,
            }
        }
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

/// The parameters of the tap that select a symptom's requests. Empty for connections, which the tap does not show.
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

    // The tap can only filter by what the access log has. Some outcomes are not reason codes of the log, so they are
    // selected by their status, or by the reason that the log records for them.
    match (symptom.kind, symptom.outcome()) {
        (SymptomKind::Errors, Some(Outcome::Reason(Reason::Ok))) => filter.push(("status", "5xx".to_owned())),
        (SymptomKind::Rejected, Some(Outcome::Reason(Reason::Ok))) => {
            filter.push(("status", "4xx".to_owned()));
        }
        (_, Some(Outcome::BackendBadRequest)) => filter.push(("status", "400".to_owned())),
        (_, Some(Outcome::BackendNotFound)) => filter.push(("status", "404".to_owned())),
        (_, Some(Outcome::RedirectLoop)) => filter.push(("status", "3xx".to_owned())),
        (_, Some(Outcome::AuthUnexpectedStatus)) => {
            filter.push(("reason", Reason::AuthDenied.as_str().to_owned()));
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
