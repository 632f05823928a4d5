//! Resolves a route of any kind, independently of where it attaches.

use portcullis_api::ObjectKey;

use crate::attachment::routes::{ResolvedRoute, RouteBlock};
use crate::attachment::{grpc_routes, http_routes, ingress, l4_routes};
use crate::base::memo::Query;
use crate::base::route_kinds::RouteKind;
use crate::base::view::View;

/// Query: resolves a route. `None` if it does not exist or the engine does not support its kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ResolvedRouteOf {
    pub(crate) route: ObjectKey,
}

impl Query for ResolvedRouteOf {
    type Value = Option<ResolvedRoute>;

    fn compute(&self, view: &View<'_>) -> Option<ResolvedRoute> {
        if !view.engine().capabilities.route_kinds.contains(&self.route.kind) {
            return None;
        }

        let read_route = match RouteKind::from_kind(self.route.kind)? {
            RouteKind::Http => http_routes::read,
            RouteKind::Grpc => grpc_routes::read,
            RouteKind::Tls | RouteKind::Tcp | RouteKind::Udp => l4_routes::read,
            RouteKind::Ingress => return ingress::read(view, &self.route),
        };

        let blocked = RouteBlock::for_route(view, &self.route);
        let mut resolved_route = read_route(view, &self.route, blocked.as_deref())?;
        resolved_route.blocked = blocked;
        resolved_route.unresolved.sort_by_key(|finding| reason_precedence(finding.cause.reason));
        Some(resolved_route)
    }

    /// Shares what is unchanged with the previous result. Engines then see by pointer which rules need no recompiling.
    fn reuse(new: &mut Option<ResolvedRoute>, old: &Option<ResolvedRoute>) {
        if let (Some(new), Some(old)) = (new, old) {
            new.route.reuse(&old.route);
        }
    }
}

/// Which reason the `ResolvedRefs` condition gives when several references do not resolve. The lowest number wins.
fn reason_precedence(reason: &str) -> usize {
    const ORDER: [&str; 5] =
        ["BackendNotFound", "InvalidKind", "RefNotPermitted", "UnsupportedProtocol", "UnsupportedValue"];
    ORDER.iter().position(|other| *other == reason).unwrap_or(ORDER.len())
}
