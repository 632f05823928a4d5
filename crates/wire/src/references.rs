//! Lists the clusters that listeners and routes refer to.
//!
//! Both ends of the connection need this. The controller sends only the clusters that are referred to, and a proxy
//! keeps only those in its model.

use std::sync::Arc;

use portcullis_model::{ClusterKey, HostPattern, L4Route, Listener, Origin, Route, Rule};

/// A route of any kind.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum AnyRoute {
    Http(Arc<Route>),
    Grpc(Arc<Route>),
    L4(Arc<L4Route>),
}

/// An owned [`Route::key`].
pub(crate) type RouteKey = (Origin, Option<HostPattern>);

impl AnyRoute {
    pub(crate) fn key(&self) -> RouteKey {
        let (origin, host) = match self {
            AnyRoute::Http(route) | AnyRoute::Grpc(route) => route.key(),
            AnyRoute::L4(route) => (&route.origin, None),
        };
        (origin.clone(), host.cloned())
    }

    pub(crate) fn rules(&self) -> &[Arc<Rule>] {
        match self {
            AnyRoute::Http(route) | AnyRoute::Grpc(route) => &route.rules,
            AnyRoute::L4(_) => &[],
        }
    }

    /// The clusters that the route uses, possibly with duplicates.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        let l4_clusters = self.as_l4().into_iter().flat_map(|route| route.clusters());
        self.rules().iter().flat_map(|rule| rule.clusters()).chain(l4_clusters)
    }

    pub(crate) fn as_http(&self) -> Option<&Arc<Route>> {
        if let AnyRoute::Http(route) = self { Some(route) } else { None }
    }

    pub(crate) fn as_grpc(&self) -> Option<&Arc<Route>> {
        if let AnyRoute::Grpc(route) = self { Some(route) } else { None }
    }

    pub(crate) fn as_l4(&self) -> Option<&Arc<L4Route>> {
        if let AnyRoute::L4(route) = self { Some(route) } else { None }
    }
}

/// The clusters that a listener uses apart from its routes: ExternalAuth services and telemetry collectors.
pub(crate) fn listener_clusters(listener: &Listener) -> impl Iterator<Item = &ClusterKey> {
    listener.filters.clusters().chain(listener.tuning.collectors(&listener.access_logs))
}
