//! What older proxies are sent for listeners that *restrict peers*: they trust the PROXY header only from the networks
//! in `proxy_protocol_peers`.
//!
//! The PROXY protocol's header tells a listener the client's address. An older proxy trusts that header from all peers,
//! so any peer could claim an allowed address. If a rule, route or listener has access control, such a proxy is
//! therefore sent a version that refuses all traffic. Traffic without access control is served as it was before the
//! controller was upgraded.

use portcullis_ads::ProxyFeature::ProxyProtocolPeers;
use portcullis_ads::ProxySupport;
use portcullis_model::{ClientOptions, ListenerFilters, Rule};

use crate::body::{ListenerBody, RouteBody};
use crate::unsupported::{failing_rule, failure};

/// Whether a listener with these options trusts the PROXY header only from listed networks.
pub(crate) fn restricts_peers(options: &ClientOptions) -> bool {
    options.proxy_protocol_peers.is_some()
}

/// Like [`super::downgrade_rule`], for a rule with access control on a listener that restricts peers.
pub(crate) fn downgrade_rule(rule: &Rule, proxy: ProxySupport) -> Option<Rule> {
    if proxy.has(ProxyProtocolPeers) {
        return super::downgrade_rule(rule, proxy);
    }
    let route = &rule.id.route;
    let index = rule.id.index;
    tracing::warn!(%route, index, "a proxy trusts every PROXY header, so it responds 500 for this rule; upgrade it");
    Some(failing_rule(rule.id.clone(), rule.matches.clone()))
}

/// Like [`super::downgrade_route`], for an L4 route with authorization rules on a listener that restricts peers. Such a
/// route has its backends in `authorized`, so removing that field makes the proxy close the route's connections.
pub(crate) fn downgrade_route(route: &RouteBody, proxy: ProxySupport) -> Option<RouteBody> {
    if proxy.has(ProxyProtocolPeers) {
        return super::downgrade_route(route, proxy);
    }
    tracing::warn!(route = %route.origin, "a proxy trusts every PROXY header, so it closes this route's connections; upgrade it");
    Some(RouteBody { authorized: None, ..route.clone() })
}

/// Like [`super::downgrade_listener`], for any listener. One that restricts peers and has ExternalAuth filters refuses
/// its traffic on an older proxy, because an authorization service may decide by the client's address.
pub(crate) fn downgrade_listener(listener: &ListenerBody, proxy: ProxySupport) -> Option<ListenerBody> {
    let downgraded = super::downgrade_listener(listener, proxy);
    let has_auth = matches!(&listener.filters, ListenerFilters::Ask(auths) if !auths.is_empty());
    let is_restricted = listener.client.as_deref().is_some_and(restricts_peers);
    if proxy.has(ProxyProtocolPeers) || !has_auth || !is_restricted {
        return downgraded;
    }
    tracing::warn!(listener = %listener.id(), "a proxy trusts every PROXY header, so it refuses this listener's traffic; upgrade it");
    let mut downgraded = downgraded.unwrap_or_else(|| listener.clone());
    downgraded.filters = ListenerFilters::Fail(failure());
    Some(downgraded)
}
