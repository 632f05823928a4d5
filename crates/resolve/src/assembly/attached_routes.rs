//! A resolved route together with its attachments. [`variants`] applies each policy kind to it, and [`listener_routes`]
//! collects the routes of each listener.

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

pub(crate) use listener_routes::{IngressCertificates, ListenerRoutes, RouteCount, RoutedListeners};

/// Query: the input of both the route's status and its listeners' route lists.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AttachedRouteOf {
    pub(crate) route: ObjectKey,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AttachedRoute {
    pub(crate) resolved_route: Arc<Option<ResolvedRoute>>,
    pub(crate) attachments: Arc<[Attachment]>,
    /// What each listener serves in place of the resolved route, if a policy governs it on any.
    pub(crate) variants: Option<Box<RouteVariants>>,
}

impl Query for AttachedRouteOf {
    type Value = AttachedRoute;

    fn compute(&self, view: &View<'_>) -> AttachedRoute {
        let mut attached = AttachedRoute {
            resolved_route: view.get(&ResolvedRouteOf { route: self.route.clone() }),
            // Computed inline: only policies query attachments separately, and a memo node would cost memory for
            // every route.
            attachments: intern(Attachments { route: self.route.clone() }.compute(view)),
            variants: None,
        };
        attached.variants = attached
            .served()
            .and_then(|route| RouteVariants::of(view, &self.route, route, &attached.attachments));
        attached
    }

    fn reuse(new: &mut AttachedRoute, old: &AttachedRoute) {
        if let (Some(new), Some(old)) = (&mut new.variants, &old.variants) {
            new.reuse(old);
        }
    }
}

/// The routes of one parent mostly attach in the same way.
fn intern(attachments: Vec<Attachment>) -> Arc<[Attachment]> {
    thread_local! {
        static RECENT: Recent<[Attachment]> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(attachments.into()))
}

impl AttachedRoute {
    /// Whether the route counts in `attachedRoutes`.
    fn is_accepted(&self) -> bool {
        self.resolved_route.as_ref().as_ref().is_some_and(ResolvedRoute::is_accepted)
    }

    /// The route, if it is attached to any listener. An invalid route is served too, unless it has no rule left: it
    /// keeps its matches, so that its requests do not fall through to a broader route.
    pub(crate) fn served(&self) -> Option<&ServedRoute> {
        let resolved_route = self.resolved_route.as_ref().as_ref()?;
        if let ServedRoute::Http(route) | ServedRoute::Grpc(route) = &resolved_route.route
            && route.rules.is_empty()
            && !resolved_route.is_accepted()
        {
            return None;
        }
        self.attachments
            .iter()
            .any(|attachment| attachment.listeners.is_ok())
            .then_some(&resolved_route.route)
    }

    /// Why restrictions block its rules on the listeners of one attachment.
    pub(crate) fn violations<'a>(
        &'a self,
        attachment: &'a Attachment,
    ) -> impl Iterator<Item = &'a Finding> + Clone {
        let all = self.variants.iter().flat_map(|variants| &variants.violations);
        all.filter(|(index, _)| *index == attachment.index).map(|(_, finding)| finding)
    }

    /// Those of all attachments, and a mistake in its own annotation, which need not block anything yet.
    pub(crate) fn restriction_findings(&self, view: &View<'_>, key: &ObjectKey) -> Vec<Finding> {
        let mut findings = Vec::from_iter(restrictions::requirements(view, key).and_then(Result::err));
        for finding in self.attachments.iter().flat_map(|attachment| self.violations(attachment)) {
            if !findings.contains(finding) {
                findings.push(finding.clone());
            }
        }
        findings
    }

    /// The listeners of `parent` that serve the route. May contain duplicates.
    fn listeners(&self, parent: &ObjectKey) -> impl Iterator<Item = &Arc<str>> {
        let attachments = self.served().map_or(&[][..], |_| &self.attachments);
        let to_parent = attachments.iter().filter(move |attachment| attachment.parent.key() == parent);
        to_parent.flat_map(|attachment| attachment.listeners.iter().flatten())
    }
}

/// The clusters that a route uses, if it is attached to any listener.
pub(crate) fn clusters(view: &View<'_>, route: &ObjectKey) -> Box<[Arc<Cluster>]> {
    let attached_route = view.get(&AttachedRouteOf { route: route.clone() });
    if let Some(variants) = &attached_route.variants {
        return variants.clusters.clone();
    }
    let Some(served) = attached_route.served() else { return Box::default() };
    let mut clusters = served.clusters();
    clusters.sort();
    clusters.dedup();
    clusters.iter().map(|key| Arc::clone(&*view.get(&ClusterOf { key: key.clone() }))).collect()
}
