//! The routes for tunnels: a route that denies the protocol upgrades that a rule does not allow, and the routes for CONNECT.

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
fn allowed_upgrades(rule: &Rule) -> Option<&[Upgrade]> {
    if let Some(listed) = rule.options.as_ref().and_then(|options| options.upgrades.as_deref()) {
        return Some(listed);
    }

    // The buffer filter would wait forever for the end of an upgraded request, so a rule that has it allows none.
    let buffers_requests = rule.filters.iter().any(|filter| matches!(filter, Filter::RequestBuffer(_)));
    if buffers_requests { Some(&[]) } else { None }
}

/// The route that responds 403 to the upgrades that a rule does not allow. It has the match of `base`. `None` if the
/// rule allows every protocol.
pub(super) fn denied_upgrades(rule: &Rule, base: &Route) -> Option<Route> {
    let protocols = allowed_upgrades(rule)?.iter().filter_map(|upgrade| match upgrade {
        Upgrade::Protocol(name) => Some(regex_escape(name)),
        Upgrade::Connect { .. } => None,
    });
    let is_allowed =
        header_regex(ORIGINAL_UPGRADE_HEADER, format!("(?i)(?:{})", protocols.collect::<Vec<_>>().join("|")));
    let is_denied = HeaderMatcher { invert_match: true, treat_missing_header_as_empty: true, ..is_allowed };
    // Our listeners save the client's `Upgrade` value in `ORIGINAL_UPGRADE_HEADER`, and replace it with `websocket`. So this
    // matches every upgrade, whatever its protocol.
    let is_upgrade = header("upgrade", exact(WEBSOCKET));

    let forbidden =
        rule::direct_response(Route { typed_per_filter_config: chain::disabled(), ..base.clone() }, 403);
    Some(with_header_match(with_header_match(forbidden, &is_upgrade), &is_denied))
}

/// The routes for CONNECT requests. Empty if no rule allows CONNECT.
///
/// A CONNECT request has no path, so it matches no ordinary route. We treat it as a request for `/`: each match that accepts
/// `/` gets a copy of its routes for CONNECT.
///
/// `misdirected` is a TLS listener's route for requests on another listener's connection. Its copy comes first. It normally
/// responds 421, but it does not allow CONNECT, so Envoy responds 403 on it.
pub(super) fn connect_routes(
    misdirected: Option<&Route>,
    hosts: &[HostMatches<'_>],
    context: &RuleContext<'_>,
) -> Vec<Route> {
    let mut routes = Vec::new();
    for host in hosts {
        for ranked in &host.http {
            let Some(config) = connect_config(ranked.rule) else { continue };
            if !matches_root(&ranked.matched.path) {
                continue;
            }

            for mut route in rule::routes(ranked, context) {
                if let Some(Action::Route(action)) = &mut route.action {
                    action.upgrade_configs = vec![config.clone()];
                }
                // These routes are one list for the whole virtual host, so each must test its own hostname.
                if !host.covers_all {
                    route =
                        with_header_match(route, &header_regex(":authority", authority_regex(host.hostname)));
                }
                routes.push(route);
            }
        }
    }

    if !routes.is_empty()
        && let Some(misdirected) = misdirected
    {
        routes.insert(0, misdirected.clone());
    }
    routes.into_iter().map(|route| for_connect(route, context)).collect()
}

/// The setting that allows CONNECT on a rule's routes. `None` if the rule does not allow it.
fn connect_config(rule: &Rule) -> Option<UpgradeConfig> {
    let upgrades = rule.options.as_ref()?.upgrades.as_ref()?;
    upgrades.iter().find_map(|upgrade| match upgrade {
        Upgrade::Protocol(_) => None,
        Upgrade::Connect { terminate } => Some(UpgradeConfig {
            upgrade_type: "CONNECT".to_owned(),
            // With this, Envoy sends the backend only the tunnel's data. Without it, Envoy forwards the CONNECT
            // request.
            connect_config: terminate.then(ConnectConfig::default),
            enabled: None,
        }),
    })
}

/// Whether a path match accepts the path `/`.
fn matches_root(path: &PathMatch) -> bool {
    match path {
        PathMatch::Exact(path) => &**path == "/",
        PathMatch::Prefix(path) => normalized_prefix(path).is_empty(),
        PathMatch::Regex(pattern) => pattern.matches(b"/"),
        PathMatch::Call(_) => false,
    }
}

/// Makes a route match CONNECT requests in place of its path. Also turns off two filters that do not apply to a tunnel: the
/// check for ambiguous paths, and the limit on the body's size.
fn for_connect(mut route: Route, context: &RuleContext<'_>) -> Route {
    if let Some(conditions) = &mut route.r#match {
        conditions.path_specifier = Some(PathSpecifier::ConnectMatcher(ConnectMatcher {}));
    }
    route.typed_per_filter_config.extend([ambiguous_paths::disabled(context.listener)]);
    body_limits::without_limit(route)
}
