//! GRPCRoutes. Apart from matches, they resolve like HTTPRoutes.

mod matches;
mod rules;

use portcullis_api::ObjectKey;

use crate::http_routes;
use crate::routes::{ResolvedRoute, RouteBlock, ServedRoute};
use crate::view::View;
pub(crate) use matches::read as read_match;
pub(crate) use rules::as_http;

/// Resolves a GRPCRoute. `None` if it does not exist.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey, blocked: Option<&RouteBlock>) -> Option<ResolvedRoute> {
    let route = view.grpc_route(key)?;
    http_routes::resolve(view, key, blocked, route.spec.rules.len(), ServedRoute::Grpc)
}
