//! Problems, their order, and the health of objects that follows from them.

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

/// Resolution's warning about a Gateway without a GatewayClass of this controller.
const CLASS_MISSING: &str = "PC0303";

impl Problem {
    pub(super) fn from_diagnostic(diagnostic: &Diagnostic) -> Problem {
        // An expired certificate is only a warning for `check`, since it is still served, but clients reject it.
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

/// Makes a Gateway's missing class a failure. That is only right when running from files, where no other controller can serve
/// the Gateway.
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

        // The lint has reported an ACME certificate on the owner already.
        if !is_automatic(object) {
            problems.push(Problem { object: Some(listener.owner.clone()), ..problem.clone() });
        }
        if listener.gateway != listener.owner {
            problems.push(Problem { object: Some(listener.gateway.clone()), ..problem });
        }
    }
    problems
}

/// A backend whose requests succeed is not down, whatever its health check says.
pub(super) fn clear_serving_backends(overview: &mut Overview, traffic: &[TrafficProblem]) {
    let serving = traffic.iter().filter(|found| found.problem.code == CHECK_FAILS_ALONE.code);
    for object in serving.filter_map(|found| found.problem.object.as_ref()) {
        overview
            .problems
            .retain(|problem| problem.code != BACKEND_DOWN.code || problem.object.as_ref() != Some(object));
        for backend in overview.backends.iter_mut().filter(|backend| backend.id.object == *object) {
            backend.health = backend.health.min(Health::Degraded);
        }
    }
}

/// Where a backend is down for no known cause, the reason of its failing requests tells more than the general hint.
pub(super) fn refine_hints(problems: &mut [Problem], traffic: &[TrafficProblem]) {
    let errors = traffic.iter().filter(|found| found.problem.code == TRAFFIC_ERRORS.code);
    // A problem names only its object, so the advice for all of that object's ports must agree.
    let mut advice: HashMap<&Origin, Option<&String>> = HashMap::new();
    for found in errors {
        let Some(backend) = &found.backend else { continue };
        let known = advice.entry(&backend.object).or_insert(Some(&found.advice));
        if *known != Some(&found.advice) {
            *known = None;
        }
    }

    for problem in problems
        .iter_mut()
        .filter(|problem| problem.code == BACKEND_DOWN.code && problem.hint == BACKEND_DOWN.hint)
    {
        if let Some(advice) = problem.object.as_ref().and_then(|backend| *advice.get(backend)?) {
            problem.hint.clone_from(advice);
        }
    }
}

/// Worst first. Outages that began without an edit come before errors in the configuration, which may be many and old.
pub(super) fn sorted(problems: impl Iterator<Item = Problem>) -> Vec<Problem> {
    let mut problems: Vec<Problem> = problems.collect();
    let is_outage = |problem: &Problem| {
        [BACKEND_DOWN.code, CERTIFICATE_EXPIRED.code].contains(&problem.code)
            || traffic::CODES.contains(&problem.code)
    };
    problems.sort_by_key(|problem| (Reverse(problem.health), !is_outage(problem), problem.code));
    problems
}

/// The objects that have a problem, or depend on something that is not healthy.
pub(super) fn unhealthy_objects(overview: &Overview) -> HashMap<Origin, Health> {
    let by_problems =
        overview.problems.iter().filter_map(|problem| Some((problem.object.as_ref()?, problem.health)));
    let listeners = overview.gateways.iter().flat_map(|gateway| &gateway.listeners);
    let by_listeners = listeners.flat_map(|listener| {
        [(&listener.id.gateway, listener.health), (&listener.id.owner, listener.health)]
    });
    let by_rules = overview.routes.iter().flat_map(|route| {
        route.rules.iter().map(move |rule| (&route.object, action_health(&rule.action, overview)))
    });
    let by_services = overview
        .routes
        .iter()
        .filter_map(|route| Some((&route.object, services::worst(&route.object, overview)?.0)));
    // An engine that does not count by route reports on the backend.
    let by_backend_traffic = overview.traffic_problems.iter().flat_map(|found| {
        let own =
            found.backend.as_ref().filter(|backend| found.problem.object.as_ref() == Some(&backend.object));
        let routes =
            own.and_then(|backend| overview.backend(backend)).map_or(&[][..], |backend| &backend.routes);
        routes.iter().map(|route| (route, Health::Degraded))
    });
    let mut unhealthy: HashMap<Origin, Health> = HashMap::new();
    for (object, health) in
        by_problems.chain(by_listeners).chain(by_rules).chain(by_services).chain(by_backend_traffic)
    {
        if health != Health::Healthy {
            unhealthy.entry(object.clone()).and_modify(|known| *known = health.max(*known)).or_insert(health);
        }
    }
    unhealthy
}

/// The backends that problems of traffic name. One route of several does not make a backend fail.
pub(super) fn backends_by_traffic(overview: &Overview) -> HashMap<BackendId, Health> {
    let mut unhealthy: HashMap<BackendId, Health> = HashMap::new();
    for TrafficProblem { problem, backend, .. } in &overview.traffic_problems {
        let Some(backend) = backend.as_ref().and_then(|id| overview.backend(id)) else { continue };
        let is_all_traffic = backend.routes.len() == 1 || problem.object.as_ref() == Some(&backend.id.object);
        let known = unhealthy.entry(backend.id.clone()).or_insert(Health::Degraded);
        if is_all_traffic {
            *known = problem.health.max(*known);
        }
    }
    unhealthy
}

/// The health of a route's worst rule, and the reason in words. `None` if every rule is healthy.
pub(super) fn worst_rule(route: &RouteSummary, overview: &Overview) -> Option<(Health, String)> {
    let rules = route.rules.iter().map(|rule| (action_health(&rule.action, overview), rule));
    let (health, rule) = rules.min_by_key(|(health, _)| Reverse(*health))?;
    if let Some((by_service, service)) =
        services::worst(&route.object, overview).filter(|(worst, _)| *worst > health)
    {
        return Some((by_service, format!("its filters call {service}, which is not healthy")));
    }
    let reason = match &rule.action {
        _ if health == Health::Healthy => return None,
        RuleAction::Fail { status, message } => format!("responds with {status}: {message}"),
        RuleAction::Forward(shares) => {
            let shares = shares.iter().filter(|share| share.weight > 0);
            let shares = shares.map(|share| (share_health(share, overview), &share.backend));
            match shares.min_by_key(|(health, _)| Reverse(*health)) {
                Some((_, pool)) if picker_health(pool, overview) == Health::Failing => {
                    format!("forwards to {pool}, whose endpoint picker is down")
                }
                Some((Health::Failing, backend)) => format!("forwards to {backend}, which is down"),
                Some((_, backend)) if overview.backend(backend).is_some_and(BackendSummary::is_unknown) => {
                    format!("forwards to {backend}, whose state is unknown")
                }
                Some((_, backend)) => format!("forwards to {backend}, which has failing endpoints"),
                None => "has no backend that takes traffic".to_owned(),
            }
        }
        RuleAction::Redirect { .. } | RuleAction::Respond { .. } => return None,
    };
    Some((health, format!("rule {} {reason}", rule.index)))
}

fn share_health(share: &BackendShare, overview: &Overview) -> Health {
    let backend = overview.backend(&share.backend).filter(|_| share.error.is_none());
    backend.map_or(Health::Failing, |backend| backend.health.max(picker_health(&backend.id, overview)))
}

/// Healthy unless the backend is a pool that needs its picker.
fn picker_health(backend: &BackendId, overview: &Overview) -> Health {
    let picker = overview.configuration.required_pickers.get(backend);
    picker.and_then(|picker| overview.backend(picker)).map_or(Health::Healthy, |picker| picker.health)
}

/// A rule fails if all of its traffic does.
pub(super) fn action_health(action: &RuleAction, overview: &Overview) -> Health {
    let shares = match action {
        RuleAction::Forward(shares) => shares,
        RuleAction::Redirect { .. } | RuleAction::Respond { .. } => return Health::Healthy,
        RuleAction::Fail { .. } => return Health::Failing,
    };
    let healths =
        || shares.iter().filter(|share| share.weight > 0).map(|share| share_health(share, overview));
    match (healths().min(), healths().max()) {
        (Some(Health::Healthy), Some(Health::Healthy)) => Health::Healthy,
        (Some(Health::Failing) | None, _) => Health::Failing,
        _ => Health::Degraded,
    }
}
