//! Turns diagnostics into the *problems* of an overview, orders them, and derives each object's health from them.
//!
//! Health also spreads along dependencies: a route is unhealthy if its backends are, and a Gateway if its listeners
//! are.

use std::cmp::Reverse;
use std::collections::HashMap;

use portcullis_api::{Diagnostic, FieldPath, Severity};
use portcullis_model::Origin;

use super::{
    BackendId, BackendShare, BackendSummary, CertificateSummary, Health, Overview, Problem, RouteSummary,
    RuleAction, TrafficProblem, services, traffic,
};
use crate::lint::{
    BACKEND_DOWN, CERTIFICATE_EXPIRED, CERTIFICATE_EXPIRES_SOON, CHECK_FAILS_ALONE, TRAFFIC_ERRORS,
    is_automatic,
};
use crate::origin::origin;

/// The code of the warning that a Gateway has no GatewayClass of this controller.
const CLASS_MISSING: &str = "PC0303";

impl Problem {
    pub(super) fn from_diagnostic(diagnostic: &Diagnostic) -> Problem {
        // An expired certificate is only a warning in `check`, because it is still served. But clients reject it, so
        // here it fails.
        let is_failing = diagnostic.is_error() || *diagnostic.rule == CERTIFICATE_EXPIRED;
        Problem {
            health: if is_failing { Health::Failing } else { Health::Degraded },
            code: diagnostic.rule.code,
            summary: diagnostic.rule.summary,
            message: diagnostic.message.clone(),
            hint: diagnostic.hint().to_owned(),
            object: diagnostic.object.as_ref().map(origin),
            field: if diagnostic.path.is_root() { None } else { Some(diagnostic.path.to_string()) },
            position: diagnostic.position.as_ref().map(ToString::to_string),
        }
    }
}

/// The errors and warnings as problems. Notes are left out, because they need no action.
pub(super) fn from_diagnostics(diagnostics: &[Diagnostic]) -> Vec<Problem> {
    diagnostics
        .iter()
        .filter(|diagnostic| diagnostic.severity() > Severity::Info)
        .map(Problem::from_diagnostic)
        .collect()
}

/// Makes a Gateway's missing class a failure. That is only right when running from files,
/// where no other controller can serve the Gateway.
pub(super) fn mark_missing_classes(problems: &mut [Problem]) {
    for problem in problems.iter_mut().filter(|problem| problem.code == CLASS_MISSING) {
        problem.health = Health::Failing;
    }
}

/// A certificate's expiry, as a problem of each Gateway and ListenerSet that serves it.
pub(super) fn for_certificate_users(certificate: &CertificateSummary) -> Vec<Problem> {
    let CertificateSummary { object, not_after, health, listeners, .. } = certificate;
    let (rule, verb) = match health {
        Health::Healthy => return Vec::new(),
        Health::Degraded => (&CERTIFICATE_EXPIRES_SOON, "expires"),
        Health::Failing => (&CERTIFICATE_EXPIRED, "expired"),
    };

    let mut problems = Vec::new();
    for listener in listeners {
        let message = format!("listener {} serves {object}, which {verb} at {not_after}", listener.name);
        let problem = Problem::from_diagnostic(&Diagnostic::new(rule, FieldPath::ROOT, message));

        // The expiry of an automatic (ACME) certificate is already reported on the listener's owner, so do not repeat
        // it there.
        if !is_automatic(object) {
            problems.push(Problem { object: Some(listener.owner.clone()), ..problem.clone() });
        }
        if listener.gateway != listener.owner {
            problems.push(Problem { object: Some(listener.gateway.clone()), ..problem });
        }
    }
    problems
}

/// Removes the "down" problem of each backend whose requests succeed although its health check fails, and makes the
/// backend no worse than degraded.
pub(super) fn downgrade_serving_backends(overview: &mut Overview, traffic: &[TrafficProblem]) {
    let serving =
        traffic.iter().filter(|traffic_problem| traffic_problem.problem.code == CHECK_FAILS_ALONE.code);
    for object in serving.filter_map(|traffic_problem| traffic_problem.problem.object.as_ref()) {
        overview
            .problems
            .retain(|problem| problem.code != BACKEND_DOWN.code || problem.object.as_ref() != Some(object));
        for backend in overview.backends.iter_mut().filter(|backend| backend.id.object == *object) {
            backend.health = backend.health.min(Health::Degraded);
        }
    }
}

/// Replaces the general hint for a backend that is down by more specific advice, based on why its requests fail.
pub(super) fn refine_hints(problems: &mut [Problem], traffic: &[TrafficProblem]) {
    // A problem names a Service but not its port, so the advice is only used if it is the same for all ports of the
    // Service. An entry of `None` means that the ports disagree.
    let mut advice_by_backend: HashMap<&Origin, Option<&String>> = HashMap::new();
    for TrafficProblem { problem, backend, advice, .. } in traffic {
        if problem.code != TRAFFIC_ERRORS.code {
            continue;
        }
        let Some(backend) = backend else { continue };
        let agreed = advice_by_backend.entry(&backend.object).or_insert(Some(advice));
        if *agreed != Some(advice) {
            *agreed = None;
        }
    }

    for problem in problems {
        let has_general_hint = problem.code == BACKEND_DOWN.code && problem.hint == BACKEND_DOWN.hint;
        if has_general_hint
            && let Some(backend) = &problem.object
            && let Some(Some(advice)) = advice_by_backend.get(backend)
        {
            problem.hint.clone_from(advice);
        }
    }
}

/// Sorts problems worst first. Among equally bad problems, outages come first, so that they are not buried under
/// configuration errors, which may be many and old.
pub(super) fn sorted(problems: impl Iterator<Item = Problem>) -> Vec<Problem> {
    let mut problems: Vec<Problem> = problems.collect();
    problems.sort_by_key(|problem| (Reverse(problem.health), !is_outage(problem), problem.code));
    problems
}

/// Whether a problem is an *outage*: one of a kind that can begin by itself, without a change to the configuration.
fn is_outage(problem: &Problem) -> bool {
    [BACKEND_DOWN.code, CERTIFICATE_EXPIRED.code].contains(&problem.code)
        || traffic::CODES.contains(&problem.code)
}

/// The objects that have a problem, or depend on something that is not healthy, each with its worst health.
pub(super) fn unhealthy_objects(overview: &Overview) -> HashMap<Origin, Health> {
    let mut unhealthy = HashMap::new();
    for problem in &overview.problems {
        if let Some(object) = &problem.object {
            record_health(&mut unhealthy, object, problem.health);
        }
    }

    for listener in overview.gateways.iter().flat_map(|gateway| &gateway.listeners) {
        record_health(&mut unhealthy, &listener.id.gateway, listener.health);
        record_health(&mut unhealthy, &listener.id.owner, listener.health);
    }

    for route in overview.routes.iter() {
        for rule in &route.rules {
            record_health(&mut unhealthy, &route.object, action_health(&rule.action, overview));
        }
        if let Some((health, _)) = services::worst(&route.object, overview) {
            record_health(&mut unhealthy, &route.object, health);
        }
    }

    // If the proxy does not count requests by route, a traffic problem names only the backend. It is then unknown which
    // routes are affected, so every route that uses the backend is degraded.
    for TrafficProblem { problem, backend, .. } in &overview.traffic_problems {
        let Some(id) = backend else { continue };
        let is_about_backend = problem.object.as_ref() == Some(&id.object);
        if is_about_backend && let Some(backend) = overview.backend(id) {
            for route in backend.routes.iter() {
                record_health(&mut unhealthy, route, Health::Degraded);
            }
        }
    }
    unhealthy
}

/// Records an object's health, if that is worse than what is known.
fn record_health(unhealthy: &mut HashMap<Origin, Health>, object: &Origin, health: Health) {
    if health != Health::Healthy {
        let worst = unhealthy.entry(object.clone()).or_insert(health);
        *worst = health.max(*worst);
    }
}

/// The health of the backends that traffic problems name. A backend only fails if the problem covers all its traffic.
/// If the problem is with one of several routes that use the backend, the backend is just degraded.
pub(super) fn backends_by_traffic(overview: &Overview) -> HashMap<BackendId, Health> {
    let mut unhealthy: HashMap<BackendId, Health> = HashMap::new();
    for TrafficProblem { problem, backend, .. } in &overview.traffic_problems {
        let Some(backend) = backend.as_ref().and_then(|id| overview.backend(id)) else { continue };
        let covers_all_traffic =
            backend.routes.len() == 1 || problem.object.as_ref() == Some(&backend.id.object);
        let worst = unhealthy.entry(backend.id.clone()).or_insert(Health::Degraded);
        if covers_all_traffic {
            *worst = problem.health.max(*worst);
        }
    }
    unhealthy
}

/// The health of a route's worst rule or service, and the reason in words. `None` if all are healthy.
pub(super) fn worst_rule(route: &RouteSummary, overview: &Overview) -> Option<(Health, String)> {
    let rules = route.rules.iter().map(|rule| (action_health(&rule.action, overview), rule));
    // `min_by_key` with `Reverse` finds the worst rule, and the first of several equally bad ones. `max_by_key` would
    // return the last of them.
    let (health, rule) = rules.min_by_key(|(health, _)| Reverse(*health))?;

    if let Some((service_health, service)) = services::worst(&route.object, overview)
        && service_health > health
    {
        return Some((service_health, format!("its filters call {service}, which is not healthy")));
    }
    if health == Health::Healthy {
        return None;
    }

    let reason = match &rule.action {
        RuleAction::Fail { status, message } => format!("responds with {status}: {message}"),
        RuleAction::Forward(shares) => describe_worst_backend(shares, overview),
        RuleAction::Redirect { .. } | RuleAction::Respond { .. } => return None,
    };
    Some((health, format!("rule {} {reason}", rule.index)))
}

/// Says what is wrong with the first of a rule's least healthy backends.
fn describe_worst_backend(shares: &[BackendShare], overview: &Overview) -> String {
    let with_weight = shares.iter().filter(|share| share.weight > 0);
    let healths = with_weight.map(|share| (share_health(share, overview), &share.backend));
    let Some((health, backend)) = healths.min_by_key(|(health, _)| Reverse(*health)) else {
        return "has no backend that takes traffic".to_owned();
    };

    if picker_health(backend, overview) == Health::Failing {
        format!("forwards to {backend}, whose endpoint picker is down")
    } else if health == Health::Failing {
        format!("forwards to {backend}, which is down")
    } else if overview.backend(backend).is_some_and(BackendSummary::is_unknown) {
        format!("forwards to {backend}, whose state is unknown")
    } else {
        format!("forwards to {backend}, which has failing endpoints")
    }
}

/// The health of a rule's reference to a backend, including the endpoint picker that the backend may need.
fn share_health(share: &BackendShare, overview: &Overview) -> Health {
    if share.error.is_some() {
        return Health::Failing;
    }
    let Some(backend) = overview.backend(&share.backend) else { return Health::Failing };
    backend.health.max(picker_health(&backend.id, overview))
}

/// The health of an InferencePool's endpoint picker, if the pool's requests fail without it. Healthy for any other
/// backend.
fn picker_health(backend: &BackendId, overview: &Overview) -> Health {
    let picker = overview.configuration.required_pickers.get(backend);
    picker.and_then(|picker| overview.backend(picker)).map_or(Health::Healthy, |picker| picker.health)
}

/// The health of a rule's action. It is failing if all of the rule's traffic fails,
/// and degraded if any backend is not healthy.
pub(super) fn action_health(action: &RuleAction, overview: &Overview) -> Health {
    let shares = match action {
        RuleAction::Forward(shares) => shares,
        RuleAction::Redirect { .. } | RuleAction::Respond { .. } => return Health::Healthy,
        RuleAction::Fail { .. } => return Health::Failing,
    };

    let healths =
        || shares.iter().filter(|share| share.weight > 0).map(|share| share_health(share, overview));
    // `all` is also true if no backend has a weight, and such a rule does fail.
    if healths().all(|health| health == Health::Failing) {
        Health::Failing
    } else if healths().all(|health| health == Health::Healthy) {
        Health::Healthy
    } else {
        Health::Degraded
    }
}
