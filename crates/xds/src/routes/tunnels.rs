//! The routes for a rule's list of allowed upgrades, and for CONNECT.

use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::config::route::v3::route_action::UpgradeConfig;
use envoy_types::pb::envoy::config::route::v3::route_action::upgrade_config::ConnectConfig;
use envoy_types::pb::envoy::config::route::v3::route_match::{ConnectMatcher, PathSpecifier};
use portcullis_model::{Filter, PathMatch, Rule, Upgrade};

use super::matching::{header, header_regex, normalized_prefix, regex_escape, with_header_match};
use super::proto::{Action, Route};
use super::tree::{HostMatches, authority_regex};
use super::{RuleContext, rule};
use crate::ambiguous_paths;
use crate::filters::{body_limits, chain};
use crate::listeners::upgrades::{ORIGINAL_UPGRADE_HEADER, WEBSOCKET};
use crate::values::exact;

/// The upgrades that a rule allows. `None` means every protocol, but not CONNECT.
fn allowed(rule: &Rule) -> Option<&[Upgrade]> {
    // The buffer filter would wait forever for the end of an upgraded request.
    let buffers = || rule.filters.iter().any(|filter| matches!(filter, Filter::RequestBuffer(_)));
    let listed = rule.options.as_ref().and_then(|options| options.upgrades.as_deref());
    listed.or_else(|| buffers().then_some(&[][..]))
}

/// The route that responds 403 to the upgrades that a rule does not allow. It has the match of `base`.
pub(super) fn denied_upgrades(rule: &Rule, base: &Route) -> Option<Route> {
    let protocols = allowed(rule)?.iter().filter_map(|upgrade| match upgrade {
        Upgrade::Protocol(name) => Some(regex_escape(name)),
        Upgrade::Connect { .. } => None,
    });
    let is_allowed =
        header_regex(ORIGINAL_UPGRADE_HEADER, format!("(?i)(?:{})", protocols.collect::<Vec<_>>().join("|")));
    let is_denied = HeaderMatcher { invert_match: true, treat_missing_header_as_empty: true, ..is_allowed };
    let route =
        rule::direct_response(Route { typed_per_filter_config: chain::disabled(), ..base.clone() }, 403);
    // Every upgrade passes the connection manager as a WebSocket upgrade.
    Some(with_header_match(with_header_match(route, &header("upgrade", exact(WEBSOCKET))), &is_denied))
}

/// The routes for CONNECT requests, which match no other route because they have no path. They are matched as
/// requests for `/`. `misdirected` is the 421 route of a TLS listener. It does not allow CONNECT, so Envoy responds 403.
pub(super) fn connect_routes(
    misdirected: Option<&Route>,
    hosts: &[HostMatches<'_>],
    context: &RuleContext<'_>,
) -> Vec<Route> {
    let mut routes = Vec::new();
    for (host, ranked) in hosts.iter().flat_map(|host| host.http.iter().map(move |ranked| (host, ranked))) {
        let Some(config) = connect_config(ranked.rule).filter(|_| matches_root(&ranked.matched.path)) else {
            continue;
        };
        for mut route in rule::routes(ranked, context) {
            if let Some(Action::Route(action)) = &mut route.action {
                action.upgrade_configs = vec![config.clone()];
            }
            if !host.covers_all {
                route = with_header_match(route, &header_regex(":authority", authority_regex(host.hostname)));
            }
            routes.push(route);
        }
    }
    let misdirected = misdirected.filter(|_| !routes.is_empty()).cloned();
    misdirected.into_iter().chain(routes).map(|route| for_connect(route, context)).collect()
}

fn connect_config(rule: &Rule) -> Option<UpgradeConfig> {
    rule.options.as_ref()?.upgrades.iter().flatten().find_map(|upgrade| match upgrade {
        Upgrade::Protocol(_) => None,
        Upgrade::Connect { terminate } => Some(UpgradeConfig {
            upgrade_type: "CONNECT".to_owned(),
            connect_config: terminate.then(ConnectConfig::default),
            enabled: None,
        }),
    })
}

fn matches_root(path: &PathMatch) -> bool {
    match path {
        PathMatch::Exact(path) => &**path == "/",
        PathMatch::Prefix(path) => normalized_prefix(path).is_empty(),
        PathMatch::Regex(pattern) => pattern.matches(b"/"),
        PathMatch::Call(_) => false,
    }
}

/// Makes a route match CONNECT requests in place of its path.
fn for_connect(mut route: Route, context: &RuleContext<'_>) -> Route {
    if let Some(matched) = &mut route.r#match {
        matched.path_specifier = Some(PathSpecifier::ConnectMatcher(ConnectMatcher {}));
    }
    route.typed_per_filter_config.extend([ambiguous_paths::disabled(context.listener)]);
    body_limits::without_limit(route)
}
