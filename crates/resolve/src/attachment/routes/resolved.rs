//! The result of resolving a route of any kind.

use std::sync::Arc;

use portcullis_model::{ClusterKey, HostPattern, L4Route, Origin, Route};

use super::{IngressRoutes, RouteBlock};
use crate::base::causes::Cause;
use crate::base::finding::{Finding, messages};

/// A route in the model, with the findings about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvedRoute {
    pub(crate) route: ServedRoute,
    /// What blocks the route's traffic, if anything.
    pub(crate) blocked: Option<Box<RouteBlock>>,
    /// Why the route is not accepted: all of its rules are invalid. They keep their valid matches and respond with 500.
    pub(crate) rejection: Option<Box<RouteRejection>>,
    /// The message for the `PartiallyInvalid` condition, if some rules are invalid and others are valid. The Gateway API
    /// calls the invalid rules "dropped", but they too keep their valid matches and respond with 500.
    pub(crate) dropped: Option<Arc<str>>,
    /// References that do not resolve, the most severe first.
    pub(crate) unresolved: Vec<Finding>,
    /// All findings about the route, including its invalid rules and `unresolved`.
    pub(crate) findings: Vec<Finding>,
    /// A reference of a TLSRoute that does not resolve on listeners that terminate TLS, but does on passthrough listeners.
    /// It is neither in `unresolved` nor in `findings`.
    pub(crate) termination_error: Option<Box<Finding>>,
}

/// The cause and the message of a route's rejection.
pub(crate) type RouteRejection = (&'static Cause, Arc<str>);

/// A route in the model, by the traffic that it carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServedRoute {
    /// HTTP requests.
    Http(Arc<Route>),
    /// gRPC calls.
    Grpc(Arc<Route>),
    /// TLS connections, with one route for listeners that terminate TLS and one for those that pass it through. They differ
    /// because backend TLS applies only if TLS is terminated.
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

    /// Whether the route counts in `attachedRoutes`. It does unless all of its rules are invalid, or the whole object failed
    /// validation. A route that a policy blocks still counts.
    pub(crate) fn is_accepted(&self) -> bool {
        self.rejection.is_none() && self.blocked.as_ref().is_none_or(|blocked| blocked.rejection.is_none())
    }
}

impl ServedRoute {
    /// The Kubernetes object that the route comes from.
    pub(crate) fn origin(&self) -> &Origin {
        match self {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => &route.origin,
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => &route.origin,
            ServedRoute::Ingress(ingress) => &ingress.origin,
        }
    }

    /// The route, if it carries connections or datagrams. For a TLSRoute, this is the form that terminates TLS.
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

    /// The route's hostnames. An Ingress has none here, because they belong to the routes of its hosts.
    pub(crate) fn hostnames(&self) -> &[HostPattern] {
        match self {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => &route.hostnames,
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => &route.hostnames,
            ServedRoute::Ingress(_) => &[],
        }
    }

    /// If this route equals `old`, makes it share the allocation of `old`. Otherwise does the same for each rule that is
    /// unchanged. The proxy compares pointers to detect that a route or rule has not changed.
    pub(crate) fn reuse(&mut self, old: &ServedRoute) {
        use ServedRoute::{Grpc, Http};
        if self == old {
            self.clone_from(old);
            return;
        }

        let (Http(new_route) | Grpc(new_route), Http(old_route) | Grpc(old_route)) = (self, old) else {
            return;
        };
        for rule in &mut Arc::make_mut(new_route).rules {
            // The `==` on rules covers the index too. Comparing the index first only makes most comparisons cheap.
            let unchanged = old_route
                .rules
                .iter()
                .find(|old_rule| old_rule.id.index == rule.id.index && *old_rule == rule);
            if let Some(unchanged) = unchanged {
                *rule = Arc::clone(unchanged);
            }
        }
    }

    /// The clusters that the route uses, possibly with duplicates.
    pub(crate) fn clusters(&self) -> Vec<ClusterKey> {
        match self {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => clusters_of(route).collect(),
            ServedRoute::Ingress(ingress) => {
                let mut clusters: Vec<ClusterKey> =
                    ingress.routes().flat_map(|route| clusters_of(route)).collect();
                if let Some(passthrough) = &ingress.passthrough {
                    clusters.extend(passthrough.clusters().cloned());
                }
                clusters
            }
            ServedRoute::L4(route) => route.clusters().cloned().collect(),
            ServedRoute::Tls { terminated, passthrough } => {
                terminated.clusters().chain(passthrough.clusters()).cloned().collect()
            }
        }
    }
}

/// Summarizes the errors of a route's rules, given those of each rule. If all rules are invalid, the first result is the
/// route's rejection. If only some are, the second result is the message that lists them.
///
/// Source: `RouteConditionPartiallyInvalid`, whose message must begin with "Dropped Rule".
pub(crate) fn summarize_rule_errors(rules: &[&[Finding]]) -> (Option<RouteRejection>, Option<Arc<str>>) {
    let all_errors = rules.iter().flat_map(|errors| errors.iter());
    let Some(first_error) = all_errors.clone().next() else { return (None, None) };
    if rules.iter().all(|errors| !errors.is_empty()) {
        let rejection = (first_error.cause, messages(all_errors).into());
        return (Some(rejection), None);
    }

    let mut texts = Vec::new();
    for (index, errors) in rules.iter().enumerate() {
        for error in *errors {
            texts.push(format!("Dropped Rule {index}: {}", error.message));
        }
    }
    (None, Some(texts.join("; ").into()))
}

/// The clusters that a route uses. May contain duplicates.
fn clusters_of(route: &Route) -> impl Iterator<Item = ClusterKey> {
    route.rules.iter().flat_map(|rule| rule.clusters()).cloned()
}
