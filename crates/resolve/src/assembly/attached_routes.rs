//! Brings together a route, the listeners that it attaches to, and the policies that apply to it there.
//!
//! A route has one *attachment* for each `parentRef`, which lists the listeners that accept the route. Policies can make
//! the route differ from listener to listener. What one listener serves is a *variant* of the route.
//!
//! [`variants`] computes the variants, and [`listener_routes`] collects the routes of each listener.

mod enforcement;
pub(crate) mod header_operators;
mod listener_routes;
mod mesh;
mod variants;

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::Cluster;

use crate::attachment::restrictions;
use crate::attachment::route_attachment::{Attachment, Attachments};
use crate::attachment::route_resolution::ResolvedRouteOf;
use crate::attachment::routes::{ResolvedRoute, ServedRoute};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::recent::Recent;
use crate::base::view::View;
use crate::references::backends::ClusterOf;
use variants::RouteVariants;

pub(crate) use listener_routes::{
    AttachedRoutes, IngressCertificates, ListenerRoutes, RouteCount, RoutedListeners,
};

/// Query (a memoized computation): a route with its attachments and policies. Both the route's status and its
/// listeners' lists of routes are made from this.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AttachedRouteOf {
    pub(crate) route: ObjectKey,
}

/// A route, where it attaches, and what is served there.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AttachedRoute {
    /// The route before any policy applies.
    pub(crate) resolved_route: Arc<Option<ResolvedRoute>>,
    pub(crate) attachments: Arc<[Attachment]>,
    /// What each listener serves in place of the resolved route. `None` if all serve the resolved route as it is.
    pub(crate) variants: Option<Box<RouteVariants>>,
}

impl Query for AttachedRouteOf {
    type Value = AttachedRoute;

    fn compute(&self, view: &View<'_>) -> AttachedRoute {
        let mut attached = AttachedRoute {
            resolved_route: view.get(&ResolvedRouteOf { route: self.route.clone() }),
            // `compute` is called directly instead of through `view.get`, which would cache the result separately. That
            // would cost memory for every route, and the only other readers of attachments are policies.
            attachments: intern(Attachments { route: self.route.clone() }.compute(view)),
            variants: None,
        };
        if let Some(route) = attached.served() {
            attached.variants = RouteVariants::compute(view, &self.route, route, &attached.attachments);
        }
        attached
    }

    fn reuse(new: &mut AttachedRoute, old: &AttachedRoute) {
        if let (Some(new), Some(old)) = (&mut new.variants, &old.variants) {
            new.reuse(old);
        }
    }
}

/// Saves memory by sharing the allocation of an equal list that was computed recently. Most routes of one parent have
/// equal attachments.
fn intern(attachments: Vec<Attachment>) -> Arc<[Attachment]> {
    thread_local! {
        static RECENT: Recent<[Attachment]> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(attachments.into()))
}

impl AttachedRoute {
    fn resolved(&self) -> Option<&ResolvedRoute> {
        Option::as_ref(&self.resolved_route)
    }

    /// Whether the route is accepted, and so counts in the `attachedRoutes` of a listener's status.
    fn is_accepted(&self) -> bool {
        self.resolved().is_some_and(ResolvedRoute::is_accepted)
    }

    /// The route as it is served. `None` if it is attached to no listener, or is invalid and has no rule left.
    ///
    /// An invalid route that still has rules is served, and responds with errors. If it were dropped, its requests would
    /// fall through to a broader route.
    pub(crate) fn served(&self) -> Option<&ServedRoute> {
        let resolved_route = self.resolved()?;
        if let ServedRoute::Http(route) | ServedRoute::Grpc(route) = &resolved_route.route
            && route.rules.is_empty()
            && !resolved_route.is_accepted()
        {
            return None;
        }

        let is_attached = self.attachments.iter().any(|attachment| attachment.listeners.is_ok());
        is_attached.then_some(&resolved_route.route)
    }

    /// The findings about rules that are blocked on the listeners of one attachment. A rule is blocked if it violates a
    /// restriction, for example by lacking a protection that the Gateway requires.
    pub(crate) fn violations<'a>(
        &'a self,
        attachment: &'a Attachment,
    ) -> impl Iterator<Item = &'a Finding> + Clone {
        let violations = self.variants.as_ref().map_or_default(|variants| &*variants.violations);
        violations
            .iter()
            .filter(|violation| violation.attachment_index == attachment.index)
            .map(|violation| &violation.finding)
    }

    /// The `violations` of all attachments, without duplicates. If the route's own `require` annotation is invalid, that
    /// finding comes first. It is reported even if it has not blocked any rule yet.
    pub(crate) fn restriction_findings(&self, view: &View<'_>, key: &ObjectKey) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Some(Err(invalid_annotation)) = restrictions::requirements(view, key) {
            findings.push(invalid_annotation);
        }
        for finding in self.attachments.iter().flat_map(|attachment| self.violations(attachment)) {
            if !findings.contains(finding) {
                findings.push(finding.clone());
            }
        }
        findings
    }

    /// The names of the listeners of `parent` that serve the route, possibly with duplicates.
    fn listeners(&self, parent: &ObjectKey) -> impl Iterator<Item = &Arc<str>> {
        let attachments: &[Attachment] = if self.served().is_some() { &self.attachments } else { &[] };
        attachments
            .iter()
            .filter(move |attachment| attachment.parent.key() == parent)
            .filter_map(|attachment| attachment.listeners.as_ref().ok())
            .flatten()
    }
}

/// The clusters that a route uses, sorted by key. Empty if the route is attached to no listener.
pub(crate) fn clusters(view: &View<'_>, route: &ObjectKey) -> Box<[Arc<Cluster>]> {
    let attached_route = view.get(&AttachedRouteOf { route: route.clone() });
    if let Some(variants) = &attached_route.variants {
        return variants.clusters.clone();
    }

    let Some(served) = attached_route.served() else { return Box::default() };
    let mut keys = served.clusters();
    keys.sort();
    keys.dedup();
    keys.iter().map(|key| Arc::clone(&*view.get(&ClusterOf { key: key.clone() }))).collect()
}
