//! The authorization rules of a TCP or TLS route, as filter chains that match the client's address.
//!
//! Envoy's network `rbac` filter does not fit, because it decides only when the client first sends data. By then
//! `tcp_proxy` has connected, and a denied client has received the greeting of a server that speaks first, such as SSH or
//! MySQL.

use std::collections::BTreeSet;

use envoy_types::pb::envoy::config::listener::v3::{FilterChain, FilterChainMatch};
use ipnet::IpNet;
use portcullis_model::{AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks, L4Route};

use crate::filters::authorization::predicate::all_networks;
use crate::values::cidr_range;

/// Splits a route's chain into one for allowed clients, and one without filters, which closes the connections of denied
/// clients. A route without authorization keeps its one chain.
pub(super) fn split_by_client(chain: FilterChain, route: Option<&L4Route>) -> Vec<FilterChain> {
    let Some(config) = route.and_then(|route| route.authorization.as_deref()) else { return vec![chain] };

    // The networks that the rules name, and those that cover all other clients.
    let named = config.rules.iter().flat_map(|rule| &rule.client_networks).flat_map(ClientNetworks::as_slice);
    let networks: BTreeSet<IpNet> = named.copied().chain(all_networks()).collect();
    let (allowed, denied): (Vec<IpNet>, Vec<IpNet>) =
        networks.into_iter().partition(|network| action(config, *network) == AuthorizationAction::Allow);

    let closing = FilterChain {
        name: format!("{}/denied", chain.name),
        filter_chain_match: chain.filter_chain_match.clone(),
        ..FilterChain::default()
    };
    let mut chains = Vec::new();
    if !allowed.is_empty() {
        chains.push(for_clients(chain, &allowed));
    }
    if !denied.is_empty() {
        chains.push(for_clients(closing, &denied));
    }
    chains
}

/// The action for the clients whose longest matching network is `network`.
///
/// Envoy selects a chain by the longest matching network, whereas authorization uses the first matching rule. The two can
/// be reconciled because any other listed network that has one of these clients is wider, and so contains all of
/// `network`. A rule therefore matches either all of these clients or none, and the first rule that contains `network`
/// decides for them all.
fn action(config: &AuthorizationRules, network: IpNet) -> AuthorizationAction {
    let matches = |rule: &&AuthorizationRule| {
        rule.client_networks.as_ref().is_none_or(|clients| clients.contains_network(network))
    };
    config.rules.iter().find(matches).map_or(config.default_action, |rule| rule.action)
}

/// Restricts a chain to the clients in these networks.
fn for_clients(chain: FilterChain, networks: &[IpNet]) -> FilterChain {
    let source_prefix_ranges = networks.iter().map(cidr_range).collect();
    let chain_match =
        FilterChainMatch { source_prefix_ranges, ..chain.filter_chain_match.clone().unwrap_or_default() };
    FilterChain { filter_chain_match: Some(chain_match), ..chain }
}
