//! The result of resolving a route of any kind.

use std::sync::Arc;

use portcullis_model::{ClusterKey, HostPattern, L4Route, Origin, Route};

use super::{IngressRoutes, RouteBlock};
use crate::base::causes::Cause;
use crate::base::finding::{Finding, messages};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvedRoute {
    pub(crate) route: ServedRoute,
    /// What blocks its traffic, if anything.
    pub(crate) blocked: Option<Box<RouteBlock>>,
    /// Why the route is not accepted: all of its rules are invalid. They keep their matches and respond with 500.
    pub(crate) rejection: Option<Box<RouteRejection>>,
    /// Describes the invalid rules, if other rules are valid.
    pub(crate) dropped: Option<Arc<str>>,
    /// References that do not resolve, the most severe first.
    pub(crate) unresolved: Vec<Finding>,
    /// All findings, including the above.
    pub(crate) findings: Vec<Finding>,
    /// A reference that does not resolve on listeners that terminate TLS, but does on others. Not among the above.
    pub(crate) termination_error: Option<Box<Finding>>,
}

pub(crate) type RouteRejection = (&'static Cause, Arc<str>);

/// A route in the model, by the traffic that it carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServedRoute {
    /// HTTP requests.
    Http(Arc<Route>),
    /// gRPC calls.
    Grpc(Arc<Route>),
    /// TLS connections. There are two forms, because backend TLS applies only if TLS is terminated.
    Tls { terminated: Arc<L4Route>, passthrough: Arc<L4Route> },
    /// Connections or datagrams.
    L4(Arc<L4Route>),
    /// HTTP requests, with a route for each host.
    Ingress(Arc<IngressRoutes>),
}

impl ResolvedRoute {
    /// An accepted route without invalid rules.
    pub(crate) fn accepted(
        route: ServedRoute,
        unresolved: Vec<Finding>,
        findings: Vec<Finding>,
    ) -> ResolvedRoute {
        ResolvedRoute {
            route,
            blocked: None,
            rejection: None,
            dropped: None,
            unresolved,
            findings,
            termination_error: None,
        }
    }

    /// Whether it counts in `attachedRoutes`.
    pub(crate) fn is_accepted(&self) -> bool {
        self.rejection.is_none() && self.blocked.as_ref().is_none_or(|blocked| blocked.rejection.is_none())
    }
}

impl ServedRoute {
    /// The route object.
    pub(crate) fn origin(&self) -> &Origin {
        match self {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => &route.origin,
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => &route.origin,
            ServedRoute::Ingress(ingress) => &ingress.origin,
        }
    }

    /// The route, if it carries connections or datagrams.
    pub(crate) fn l4(&self) -> Option<&Arc<L4Route>> {
        match self {
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => Some(route),
            ServedRoute::Http(_) | ServedRoute::Grpc(_) | ServedRoute::Ingress(_) => None,
        }
    }

    /// The route, if it carries passed-through TLS connections.
    pub(crate) fn passthrough(&self) -> Option<&Arc<L4Route>> {
        match self {
            ServedRoute::Tls { passthrough, .. } => Some(passthrough),
            ServedRoute::Ingress(ingress) => ingress.passthrough.as_ref(),
            ServedRoute::Http(_) | ServedRoute::Grpc(_) | ServedRoute::L4(_) => None,
        }
    }

    /// Its own hostnames. Those of an Ingress belong to its routes.
    pub(crate) fn hostnames(&self) -> &[HostPattern] {
        match self {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => &route.hostnames,
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => &route.hostnames,
            ServedRoute::Ingress(_) => &[],
        }
    }

    /// Shares the allocation of an equal earlier route, or those of its equal rules. Engines compare pointers to detect
    /// that a route or rule is unchanged.
    pub(crate) fn reuse(&mut self, old: &ServedRoute) {
        use ServedRoute::{Grpc, Http};
        if self == old {
            return self.clone_from(old);
        }
        let (Http(new) | Grpc(new), Http(old) | Grpc(old)) = (self, old) else { return };
        for rule in &mut Arc::make_mut(new).rules {
            if let Some(same) = old.rules.iter().find(|old| old.id.index == rule.id.index && *old == rule) {
                *rule = Arc::clone(same);
            }
        }
    }

    /// The clusters that it uses, possibly with duplicates.
    pub(crate) fn clusters(&self) -> Vec<ClusterKey> {
        match self {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => clusters_of(route).collect(),
            ServedRoute::Ingress(ingress) => {
                let of_l4 = ingress.passthrough.iter().flat_map(|route| route.clusters().cloned());
                ingress.routes().flat_map(|route| clusters_of(route)).chain(of_l4).collect()
            }
            ServedRoute::L4(route) => route.clusters().cloned().collect(),
            ServedRoute::Tls { terminated, passthrough } => {
                terminated.clusters().chain(passthrough.clusters()).cloned().collect()
            }
        }
    }
}

/// Given the errors of each rule: rejects the route if all rules are invalid, or else lists the dropped ones.
///
/// Source: `RouteConditionPartiallyInvalid`, whose message must begin with "Dropped Rule".
pub(crate) fn summarize_rule_errors(rules: &[&[Finding]]) -> (Option<RouteRejection>, Option<Arc<str>>) {
    let invalid: Vec<(usize, &Finding)> = rules
        .iter()
        .enumerate()
        .flat_map(|(index, invalid)| invalid.iter().map(move |finding| (index, finding)))
        .collect();
    let Some((_, first)) = invalid.first() else { return (None, None) };
    if rules.iter().all(|invalid| !invalid.is_empty()) {
        return (Some((first.cause, messages(invalid.iter().map(|(_, finding)| *finding)).into())), None);
    }
    let texts: Vec<String> =
        invalid.iter().map(|(index, finding)| format!("Dropped Rule {index}: {}", finding.message)).collect();
    (None, Some(texts.join("; ").into()))
}

/// The clusters that a route uses. May contain duplicates.
fn clusters_of(route: &Route) -> impl Iterator<Item = ClusterKey> {
    route.rules.iter().flat_map(|rule| rule.clusters()).cloned()
}
