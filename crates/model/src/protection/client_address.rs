//! Detects changes that make it easier for a client to forge its IP address.
//!
//! We may trust a peer to report the client's address, in a PROXY protocol header or a request header. Whoever is trusted
//! in that way can get past every protection that depends on the address, such as an allow list. So trusting more peers
//! weakens those protections, even though they have not changed themselves.

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::{ProtectionCategory, Protections, rate_limits, snippets};
use crate::{ClientIpSource, ClientNetworks, ClientOptions, Filter};

/// The categories of protection that have become easier to evade with a forged address. Empty unless more senders are
/// now trusted to report the address. Otherwise, these are the categories that depend on the address in both versions.
pub(super) fn easier_to_forge(old: &Protections, new: &Protections) -> Vec<ProtectionCategory> {
    // Without the listener's options on both sides, there is nothing to compare.
    let (Some(old_options), Some(new_options)) = (&old.client, &new.client) else { return Vec::new() };
    let old_source = source_in_effect(old, old_options);
    let new_source = source_in_effect(new, new_options);
    let trusts_more = trusts_more_proxy_protocol_peers(old_options, new_options)
        || is_source_easier_to_forge(&old_source, &new_source);
    if !trusts_more {
        return Vec::new();
    }

    let old_categories: Vec<_> = address_dependent_categories(old).collect();
    address_dependent_categories(new).filter(|category| old_categories.contains(category)).collect()
}

/// Where the client's address is read from: the rule's own header if it has one, or else the listener's setting.
fn source_in_effect(protections: &Protections, options: &ClientOptions) -> ClientIpSource {
    match &protections.client_header {
        Some(header) => header.as_source(),
        None => options.client_ip.source.clone(),
    }
}

/// The categories of the enforced protections that depend on the client's address.
fn address_dependent_categories(protections: &Protections) -> impl Iterator<Item = ProtectionCategory> {
    let filters = protections.filters.iter().filter(|filter| reads_address(filter));
    // Authentication depends on the address if the clients of some networks skip it.
    let skippable = protections.skipping.is_some().then_some(ProtectionCategory::Authentication);
    filters.filter_map(Filter::enforced_category).chain(skippable)
}

/// Whether a filter's decision depends on the client's address.
fn reads_address(filter: &Filter) -> bool {
    match filter {
        Filter::Authorization(rules) | Filter::AddressFilter(rules) => rules.reads_client_address(),
        Filter::Directives(directives) => snippets::denies_by_address(directives),
        _ => rate_limits::depends_on_address(filter),
    }
}

/// Whether the PROXY header of some peer is trusted that was not before.
fn trusts_more_proxy_protocol_peers(old: &ClientOptions, new: &ClientOptions) -> bool {
    !covers(&proxy_protocol_peers(old), &proxy_protocol_peers(new))
}

/// The peers whose PROXY header is trusted.
fn proxy_protocol_peers(options: &ClientOptions) -> Vec<IpNet> {
    if options.socket.proxy_protocol.is_none() {
        return Vec::new();
    }
    match &options.proxy_protocol_peers {
        Some(peers) => peers.as_slice().to_vec(),
        None => everyone(),
    }
}

/// Whether the new source is easier to forge: it takes the address from more peers or from a place that a client is more
/// likely to control, or it no longer rejects requests that lack the header.
fn is_source_easier_to_forge(old: &ClientIpSource, new: &ClientIpSource) -> bool {
    use ClientIpSource::{Header, TrustedCidrs, TrustedHeader, TrustedHops};
    if old == new {
        return false;
    }

    let reads_header_less_safely = match (old, new) {
        (TrustedHops(old), TrustedHops(new)) => new > old,
        // A `/0` network makes every address a trusted proxy. The leftmost entry of `X-Forwarded-For` is then used, and
        // the client can write that entry itself.
        (TrustedHops(_), TrustedCidrs(networks)) => networks.iter().any(|network| network.prefix_len() == 0),
        // The address now comes from a different header. The proxies in front of us may not overwrite that header, and
        // so may pass on a value that the client sent.
        (_, Header { .. } | TrustedHeader { .. }) if old.header_name() != new.header_name() => true,
        // A request without the header used to be rejected, and now passes.
        (Header { fail_closed: true, .. }, Header { fail_closed: false, .. }) => true,
        _ => false,
    };
    reads_header_less_safely || !covers(&trusted_peers(old), &trusted_peers(new))
}

/// The peers that may name the client's address in a header.
fn trusted_peers(source: &ClientIpSource) -> Vec<IpNet> {
    match source {
        ClientIpSource::Peer | ClientIpSource::TrustedHops(0) => Vec::new(),
        ClientIpSource::TrustedHops(_) | ClientIpSource::Header { .. } => everyone(),
        ClientIpSource::TrustedCidrs(networks) | ClientIpSource::TrustedHeader { networks, .. } => {
            networks.clone()
        }
    }
}

/// All of IPv4 and IPv6.
fn everyone() -> Vec<IpNet> {
    vec![Ipv4Net::default().into(), Ipv6Net::default().into()]
}

/// Whether every address of `inner` is in `outer`.
pub(super) fn covers(outer: &[IpNet], inner: &[IpNet]) -> bool {
    if inner.is_empty() || outer == inner {
        return true;
    }

    // Adjacent networks are merged first, because several of them may cover one of `inner` together.
    let merged = ClientNetworks::from(IpNet::aggregate(&outer.to_vec()));
    inner.iter().all(|network| merged.contains_network(network.trunc()))
}

impl ClientNetworks {
    /// Whether the networks are `0.0.0.0/0` and `::/0`.
    pub(super) fn is_everyone(&self) -> bool {
        matches!(self.as_slice(), [ipv4, ipv6] if ipv4.prefix_len() == 0 && ipv6.prefix_len() == 0)
    }
}
