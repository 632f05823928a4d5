//! GRPCRoutes. Apart from matches, they resolve like HTTPRoutes.

mod matches;
mod rules;

use portcullis_api::ObjectKey;
use portcullis_model::{CallMatch, PathMatch};

use crate::attachment::http_routes;
use crate::attachment::routes::{ResolvedRoute, RouteBlock, ServedRoute};
use crate::base::view::View;

/// Resolves a GRPCRoute. `None` if it does not exist.
///
/// If `blocked` is given, rules of the route must respond with an error, and it says why. Each rule is converted to an
/// HTTPRoute rule and resolved by the code for HTTPRoutes. Only its matches are resolved by code for gRPC.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey, blocked: Option<&RouteBlock>) -> Option<ResolvedRoute> {
    let route = view.grpc_route(key)?;
    http_routes::resolve(view, key, blocked, &route.spec.rules, ServedRoute::Grpc, |rule_ref, rule| {
        // The match of a rule that has no matches.
        let any_method = || PathMatch::Call(CallMatch::default());
        rule_ref.read(view, &rules::as_http(rule), &rule.matches, any_method, matches::read)
    })
}
