//! Who may say what the client's address is. Whoever may can get past every protection that goes by it.

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::{ProtectionCategory, Protections, rate_limits, snippets};
use crate::{ClientIpSource, ClientNetworks, ClientOptions, Filter};

/// The categories that go by the client's address on both sides, if more senders are trusted to name it.
pub(super) fn easier_to_forge(old: &Protections, new: &Protections) -> Vec<ProtectionCategory> {
    let Some((old_options, new_options)) = old.client.as_ref().zip(new.client.as_ref()) else {
        return Vec::new();
    };
    let old_source = source_in_effect(old, old_options);
    let new_source = source_in_effect(new, new_options);
    if !trusts_more_proxy_headers(old_options, new_options) && !trusts_more_headers(&old_source, &new_source)
    {
        return Vec::new();
    }
    let before: Vec<_> = categories_by_address(old).collect();
    categories_by_address(new).filter(|category| before.contains(category)).collect()
}

fn source_in_effect(protections: &Protections, options: &ClientOptions) -> ClientIpSource {
    match &protections.client_header {
        Some(header) => header.as_source(),
        None => options.client_ip.source.clone(),
    }
}

fn categories_by_address(protections: &Protections) -> impl Iterator<Item = ProtectionCategory> {
    let reads_address = |filter: &&Filter| match filter {
        Filter::Authorization(rules) | Filter::AddressFilter(rules) => rules.reads_client_address(),
        Filter::Directives(directives) => snippets::denies_by_address(directives),
        _ => rate_limits::goes_by_address(filter),
    };
    let skipped = protections.skipping.is_some().then_some(ProtectionCategory::Authentication);
    protections.filters.iter().filter(reads_address).filter_map(Filter::enforced_category).chain(skipped)
}

fn trusts_more_proxy_headers(old: &ClientOptions, new: &ClientOptions) -> bool {
    let peers = |options: &ClientOptions| match (options.socket.proxy_protocol, &options.proxy_protocol_peers)
    {
        (None, _) => Vec::new(),
        (Some(_), None) => everyone(),
        (Some(_), Some(peers)) => peers.as_slice().to_vec(),
    };
    !covers(&peers(old), &peers(new))
}

fn trusts_more_headers(old: &ClientIpSource, new: &ClientIpSource) -> bool {
    use ClientIpSource::{Header, TrustedCidrs, TrustedHeader, TrustedHops};
    if old == new {
        return false;
    }
    let trusts_more_entries = match (old, new) {
        (TrustedHops(old), TrustedHops(new)) => new > old,
        // If every address is a proxy's, the entry that the client wrote counts.
        (TrustedHops(_), TrustedCidrs(networks)) => networks.iter().any(|network| network.prefix_len() == 0),
        // The proxies in front may not replace a header that was not in use.
        (_, Header { .. } | TrustedHeader { .. }) if old.header_name() != new.header_name() => true,
        (Header { fail_closed: true, .. }, Header { fail_closed: false, .. }) => true,
        _ => false,
    };
    trusts_more_entries || !covers(&trusted_peers(old), &trusted_peers(new))
}

fn trusted_peers(source: &ClientIpSource) -> Vec<IpNet> {
    match source {
        ClientIpSource::Peer | ClientIpSource::TrustedHops(0) => Vec::new(),
        ClientIpSource::TrustedHops(_) | ClientIpSource::Header { .. } => everyone(),
        ClientIpSource::TrustedCidrs(networks) | ClientIpSource::TrustedHeader { networks, .. } => {
            networks.clone()
        }
    }
}

fn everyone() -> Vec<IpNet> {
    vec![Ipv4Net::default().into(), Ipv6Net::default().into()]
}

/// Whether every address of `inner` is in `outer`.
pub(super) fn covers(outer: &[IpNet], inner: &[IpNet]) -> bool {
    if inner.is_empty() || outer == inner {
        return true;
    }
    let merged = ClientNetworks::from(IpNet::aggregate(&outer.to_vec()));
    inner.iter().all(|network| merged.contains_network(network.trunc()))
}

impl ClientNetworks {
    /// Whether it is `0.0.0.0/0` and `::/0`.
    pub(super) fn is_everyone(&self) -> bool {
        matches!(self.as_slice(), [ipv4, ipv6] if ipv4.prefix_len() == 0 && ipv6.prefix_len() == 0)
    }
}
