//! `recomputeRoute`: routes are matched again after a filter has set headers.
//!
//! Envoy runs a request's filter chain only once. Suppose that such a filter simply cleared the route cache. The new
//! route's filters that come earlier in the chain would then never run, and they may include its authentication. So a
//! virtual host's chain has two parts:
//!
//! 1. The *routing filters* of the rule that matches first: copies of its filters that recompute routes. After them,
//!    routes are matched again.
//! 2. All filters of the rule that matches then, except its [`routing_oidc`]. A filter that recomputes routes thus runs a
//!    second time, and may set other headers than it did the first time. So each such filter is followed by a
//!    [`guard`], which checks that the route stays the same.

use envoy_types::pb::envoy::extensions::filters::http::lua::v3::Lua;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use portcullis_model::{Action, Filter, FilterKind, FilterOrder, Rule};

use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use super::lua_context::{LuaPerRoute, json_struct};
use super::{https_login, jwt, translator};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, text};

const MATCH_AGAIN_SCRIPT: &str = include_str!("recompute/match_again.lua");
const GUARD_SCRIPT: &str = include_str!("recompute/guard.lua");

/// Whether any of a rule's filters recomputes routes. Always `false` for a rule that fails all its requests, because such
/// a rule runs no filters.
pub(crate) fn is_requested(rule: &Rule) -> bool {
    rule.filters.iter().any(Filter::recomputes_route) && !matches!(rule.action, Action::Fail(_))
}

/// A rule's OIDC filter, if it has to be a routing filter. That is the case if it precedes a JWT filter that recomputes
/// routes, because the JWT filter may read cookies that the OIDC filter decrypts. The OIDC filter then cannot run a
/// second time, because the cookies are already decrypted.
pub(super) fn routing_oidc<'r>(rule: &'r Rule, order: &FilterOrder) -> Option<&'r Filter> {
    let find = |kind| rule.filters.iter().find(|filter| filter.kind() == kind);
    let oidc = find(FilterKind::Oidc)?;
    let jwt = find(FilterKind::Jwt)?;
    if jwt.recomputes_route() && order.position(FilterKind::Oidc) < order.position(FilterKind::Jwt) {
        Some(oidc)
    } else {
        None
    }
}

/// The routing filters of a rule, each with its position in the first part of the chain. The last one matches routes
/// again.
pub(super) fn routing_filters(rule: &Rule, context: &RuleContext<'_>) -> Vec<(usize, EnvoyFilter)> {
    if !is_requested(rule) {
        return Vec::new();
    }

    let order = FilterOrder::new(&context.listener.tuning.filter_order);
    let oidc = routing_oidc(rule, &order);
    let recomputing = rule.filters.iter().filter(|filter| filter.recomputes_route());

    let mut positioned = Vec::new();
    for filter in recomputing.chain(oidc) {
        let position = order.position(filter.kind());
        let originals = match filter {
            Filter::Jwt(authentication) => jwt::routing_filters(authentication, context),
            _ => {
                let index_within_kind = 0;
                translator(filter).http_filters(index_within_kind, rule, context)
            }
        };
        // The copies need other names than the same filters in the second part of the chain.
        for original in https_login::around("rule", filter.kind(), originals, context) {
            positioned
                .push((position, EnvoyFilter { name: format!("routing/{}", original.name), ..original }));
        }
    }

    positioned.push((usize::MAX, script("routing/match_again".to_owned(), MATCH_AGAIN_SCRIPT, oidc)));
    positioned
}

/// The filter that responds 500 if the request would now match another rule, or has not passed the rule's
/// [`routing_oidc`].
///
/// The guard must run after the filters of this `kind`. Filters of one kind run in the order of their names, and
/// `rule/verify_route` sorts after their names.
pub(super) fn guard(kind: FilterKind, oidc: Option<&Filter>) -> EnvoyFilter {
    script(format!("rule/verify_route/{kind}"), GUARD_SCRIPT, oidc)
}

/// A filter that runs a script on the routes that enable it. The script's context has the digest of `oidc`, with which a
/// guard can tell whether the request has passed this very OIDC filter. Without `oidc`, it has an empty string.
pub(super) fn script(name: String, source: &str, oidc: Option<&Filter>) -> EnvoyFilter {
    const SCRIPT: &str = "script";
    let lua = Lua { source_codes: [(SCRIPT.to_owned(), text(source.to_owned()))].into(), ..Lua::default() };

    let mut script_context = serde_json::Map::new();
    script_context.insert("oidc".to_owned(), oidc.map_or_default(names::digest).into());
    let enabled = LuaPerRoute {
        script: Some(Override::Name(SCRIPT.to_owned())),
        filter_context: Some(json_struct(&script_context)),
    };

    let config = SwitchedConfig { config: any(&lua), per_route: Some(any(&enabled)), per_host: None };
    EnvoyFilter { name, scope: Scope::VirtualHost, config }
}
