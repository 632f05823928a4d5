//! Resolves HTTPRoutes, independently of where they attach.

mod annotations;
mod backend_refs;
pub(crate) mod matches;
mod redirect_hosts;
mod rules;
mod widening;

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{PathMatch, Route};

use crate::attachment::route_attachment::CommonRouteSpec;
use crate::attachment::routes::{ResolvedRoute, RouteBlock, ServedRoute, summarize_rule_errors};
use crate::base::age::age;
use crate::base::finding::Finding;
use crate::base::origin::origin;
use crate::base::view::View;
use annotations::RouteAnnotations;
use rules::{ResolvedRule, RuleRef};

/// Resolves an HTTPRoute. `None` if it does not exist.
///
/// If `blocked` is given, rules of the route must respond with an error, and it says why: for example, because a
/// security policy for them is not in effect.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey, blocked: Option<&RouteBlock>) -> Option<ResolvedRoute> {
    let route = view.http_route(key)?;
    resolve(view, key, blocked, &route.spec.rules, ServedRoute::Http, |rule_ref, rule| {
        // The match of a rule that has no matches.
        let any_path = || PathMatch::Prefix("".into());
        let mut resolved = rule_ref.read(view, rule, &rule.matches, any_path, matches::read);
        resolved.notes.extend(matches::wildcard_warnings(&rule.matches, rule_ref.index));
        resolved
    })
}

/// Resolves an HTTPRoute or GRPCRoute. `None` if it does not exist.
///
/// `read_rule` resolves one of the `rules`. `into_served_route` is `ServedRoute::Http` or `ServedRoute::Grpc`.
pub(crate) fn resolve<R>(
    view: &View<'_>,
    key: &ObjectKey,
    blocked: Option<&RouteBlock>,
    rules: &[R],
    into_served_route: impl FnOnce(Arc<Route>) -> ServedRoute,
    read_rule: impl Fn(RuleRef<'_>, &R) -> ResolvedRule,
) -> Option<ResolvedRoute> {
    let common = CommonRouteSpec::read(view, key)?;
    let annotations = &RouteAnnotations::read(common.metadata);
    let rules: Vec<ResolvedRule> = rules
        .iter()
        .enumerate()
        .map(|(index, rule)| read_rule(RuleRef { route: key, index, blocked, annotations }, rule))
        .collect();

    let mut findings = annotations.findings.clone();
    let mut model_rules = Vec::with_capacity(rules.len());
    for rule in &rules {
        if let Some(model_rule) = &rule.rule {
            model_rules.push(Arc::clone(model_rule));
        }

        // An error in an annotation makes every rule invalid, so each rule has a copy of it. `findings` already holds that
        // error, so skip the copies.
        let own_errors = rule.invalid.iter().filter(|error| !annotations.findings.contains(error));
        findings.extend(own_errors.chain(&rule.unresolved).chain(&rule.notes).cloned());
    }

    let route = Route {
        origin: origin(key),
        age: age(common.metadata),
        hostnames: common.hostnames(),
        rules: model_rules,
    };
    let errors_by_rule: Vec<&[Finding]> = rules.iter().map(|rule| rule.invalid.as_slice()).collect();

    // If all rules are invalid, the route is rejected. If only some are, `dropped` is the status message that lists them.
    let (rejection, dropped) = summarize_rule_errors(&errors_by_rule);
    Some(ResolvedRoute {
        termination_error: None,
        route: into_served_route(Arc::new(route)),
        // The rules already reflect `blocked`. The caller in `route_resolution` fills in this field.
        blocked: None,
        rejection: rejection.map(Box::new),
        dropped,
        unresolved: rules.iter().flat_map(|rule| rule.unresolved.iter().cloned()).collect(),
        findings,
    })
}
