//! HTTPRoutes: what they mean, wherever they attach.

mod filters;
pub(crate) mod matches;
mod rules;
mod widening;

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{ClusterKey, Route};

use crate::age::age;
use crate::finding::Finding;
use crate::origin::origin;
use crate::routes::{Closed, Common, RouteMeaning, ServedRoute, verdict};
use crate::view::View;
pub(crate) use filters::auth;
use rules::{RuleMeaning, RuleOf};

/// What an HTTPRoute means. Nothing if it does not exist.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey, closed: Option<&Closed>) -> Option<RouteMeaning> {
    let route = view.http_route(key)?;
    meaning(view, key, closed, route.spec.rules.len(), ServedRoute::Http)
}

/// What a route of this many rules means.
pub(crate) fn meaning(
    view: &View<'_>,
    key: &ObjectKey,
    closed: Option<&Closed>,
    rules: usize,
    served: impl FnOnce(Arc<Route>) -> ServedRoute,
) -> Option<RouteMeaning> {
    let common = Common::read(view, key)?;
    let rules: Vec<RuleMeaning> =
        (0..rules).map(|index| RuleOf { route: key, index, closed }.read(view)).collect();
    let mut findings: Vec<Finding> = Vec::new();
    let mut understood = Vec::with_capacity(rules.len());
    for rule in &rules {
        understood.extend(rule.rule.clone());
        findings.extend(rule.invalid.iter().chain(&rule.unresolved).chain(&rule.notes).cloned());
    }
    let route = Route {
        origin: origin(key),
        age: age(common.metadata),
        hostnames: common.hostnames(),
        rules: understood,
    };
    let invalid: Vec<&[Finding]> = rules.iter().map(|rule| rule.invalid.as_slice()).collect();
    let (refusal, dropped) = verdict(&invalid);
    Some(RouteMeaning {
        route: served(Arc::new(route)),
        closed: None,
        refusal,
        dropped,
        unresolved: rules.iter().flat_map(|rule| rule.unresolved.iter().cloned()).collect(),
        findings,
    })
}

/// The clusters that a route leads to, some of them more than once.
pub(crate) fn clusters(route: &Route) -> impl Iterator<Item = ClusterKey> {
    route.rules.iter().flat_map(|rule| rule.clusters()).cloned()
}
