//! `recomputeRoute`: routes are matched again after a filter has set headers.
//!
//! Envoy runs a chain once. If such a filter itself cleared the route cache, the new route's earlier filters would never
//! run, its protections among them. So a virtual host's chain has two parts:
//!
//! 1. The *routing filters* of the rule that matches first, after which routes are matched again.
//! 2. All filters of the rule that matches then, except its [`routing_oidc`]. Those that recompute routes run a second
//!    time, and may set other headers than the routing filters did. So each is followed by a [`guard`].

use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use portcullis_model::{Action, Filter, FilterKind, FilterOrder, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use super::{https_login, jwt, translator};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, json_struct, text};

const MATCH_AGAIN: &str = include_str!("recompute/match_again.lua");
const GUARD: &str = include_str!("recompute/guard.lua");

/// Whether any of a rule's filters recomputes routes. A rule that fails runs none.
pub(crate) fn is_requested(rule: &Rule) -> bool {
    rule.filters.iter().any(Filter::recomputes_route) && !matches!(rule.action, Action::Fail(_))
}

/// A rule's OIDC filter, if it is a routing filter. It decrypts the cookies that JWT authentication may read, and so cannot
/// run a second time.
pub(super) fn routing_oidc<'r>(rule: &'r Rule, order: &FilterOrder) -> Option<&'r Filter> {
    let find = |kind| rule.filters.iter().find(|filter| filter.kind() == kind);
    let precedes_jwt = || order.position(FilterKind::Oidc) < order.position(FilterKind::Jwt);
    find(FilterKind::Oidc)
        .filter(|_| find(FilterKind::Jwt).is_some_and(Filter::recomputes_route) && precedes_jwt())
}

/// The routing filters of a rule, each with its position in the first part of the chain.
pub(super) fn routing_filters(rule: &Rule, context: &RuleContext<'_>) -> Vec<(usize, EnvoyFilter)> {
    if !is_requested(rule) {
        return Vec::new();
    }
    let order = FilterOrder::new(&context.listener.tuning.filter_order);
    let oidc = routing_oidc(rule, &order);
    let copies =
        rule.filters.iter().filter(|filter| filter.recomputes_route()).chain(oidc).flat_map(|filter| {
            let position = order.position(filter.kind());
            let copy = move |original: EnvoyFilter| {
                (position, EnvoyFilter { name: format!("routing/{}", original.name), ..original })
            };
            let originals = match filter {
                Filter::Jwt(authentication) => jwt::routing_filters(authentication, context),
                _ => translator(filter).http_filters(0, rule, context),
            };
            https_login::around("rule", filter.kind(), originals, context).into_iter().map(copy)
        });
    copies.chain([(usize::MAX, script("routing/match_again".to_owned(), MATCH_AGAIN, oidc))]).collect()
}

/// Responds 500 if the request would now match another rule, or has not passed the rule's [`routing_oidc`]. Its name
/// sorts after those of the filters of this kind.
pub(super) fn guard(kind: FilterKind, oidc: Option<&Filter>) -> EnvoyFilter {
    script(format!("rule/verify_route/{kind}"), GUARD, oidc)
}

/// A filter that runs a script on the routes that enable it. The script's context has the digest of `oidc`, or "".
pub(super) fn script(name: String, source: &str, oidc: Option<&Filter>) -> EnvoyFilter {
    const SCRIPT: &str = "script";
    let lua = Lua { source_codes: [(SCRIPT.to_owned(), text(source.to_owned()))].into(), ..Lua::default() };
    let context = [("oidc".to_owned(), oidc.map(names::digest).unwrap_or_default().into())];
    let on = LuaPerRoute {
        r#override: Some(Override::Name(SCRIPT.to_owned())),
        filter_context: Some(json_struct(&context.into_iter().collect())),
        ..LuaPerRoute::default()
    };
    let config = SwitchedConfig { config: any(&lua), per_route: Some(any(&on)), per_host: None };
    EnvoyFilter { name, scope: Scope::VirtualHost, config }
}
