//! Resolves a route of any kind, independently of where it attaches.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{ClusterKey, HostPattern, L4Route, Origin, Route};

use super::RouteBlock;
use crate::attachment::ingress::{self, IngressRoutes};
use crate::attachment::{grpc_routes, http_routes, l4_routes};
use crate::base::causes::Cause;
use crate::base::finding::{Finding, messages};
use crate::base::memo::Query;
use crate::base::route_kinds::RouteKind;
use crate::base::view::View;

/// Query: resolves a route. `None` if it does not exist or the engine does not support its kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ResolvedRouteOf {
    pub(crate) route: ObjectKey,
}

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
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => http_routes::clusters(route).collect(),
            ServedRoute::Ingress(ingress) => {
                let of_l4 = ingress.passthrough.iter().flat_map(|route| route.clusters().cloned());
                ingress.routes().flat_map(|route| http_routes::clusters(route)).chain(of_l4).collect()
            }
            ServedRoute::L4(route) => route.clusters().cloned().collect(),
            ServedRoute::Tls { terminated, passthrough } => {
                terminated.clusters().chain(passthrough.clusters()).cloned().collect()
            }
        }
    }
}

impl Query for ResolvedRouteOf {
    type Value = Option<ResolvedRoute>;

    fn compute(&self, view: &View<'_>) -> Option<ResolvedRoute> {
        if !view.engine().capabilities.route_kinds.contains(&self.route.kind) {
            return None;
        }
        let read = match RouteKind::of(self.route.kind)? {
            RouteKind::Http => http_routes::read,
            RouteKind::Grpc => grpc_routes::read,
            RouteKind::Tls | RouteKind::Tcp | RouteKind::Udp => l4_routes::read,
            RouteKind::Ingress => return ingress::read(view, &self.route),
        };
        let blocked = RouteBlock::of(view, &self.route);
        let mut resolved_route = read(view, &self.route, blocked.as_deref())?;
        resolved_route.blocked = blocked;
        resolved_route.unresolved.sort_by_key(|finding| rank(finding.cause.reason));
        Some(resolved_route)
    }

    fn reuse(new: &mut Option<ResolvedRoute>, old: &Option<ResolvedRoute>) {
        if let (Some(new), Some(old)) = (new, old) {
            new.route.reuse(&old.route);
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

/// The precedence of reasons when several references do not resolve.
fn rank(reason: &str) -> usize {
    const ORDER: [&str; 5] =
        ["BackendNotFound", "InvalidKind", "RefNotPermitted", "UnsupportedProtocol", "UnsupportedValue"];
    ORDER.iter().position(|other| *other == reason).unwrap_or(ORDER.len())
}
