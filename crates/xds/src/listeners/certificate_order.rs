//! The right certificate for a server name in mixed case.
//!
//! Envoy ignores the case when it selects a filter chain, but not when it selects among that chain's certificates, and then
//! presents the first. So the names of certificates get chains of their own, in which the right one is first.

use std::cmp::Reverse;

use portcullis_model::{HostPattern, TlsServer};

use crate::routes::domain;

/// The most chains that one listener gets for this.
const MAX_HOSTS: usize = 64;

/// The names that need a chain: none if all certificates have the same.
pub(super) fn hosts(server: &TlsServer) -> Vec<&HostPattern> {
    let Some((first, others)) = server.certificates.split_first() else { return Vec::new() };
    let of_others =
        others.iter().flat_map(|other| other.names()).filter(|name| !first.names().contains(name));
    let mut hosts: Vec<_> = of_others.take(MAX_HOSTS).collect();

    // The chain of another certificate's wildcard would take these.
    let is_covered = |name: &&HostPattern| name.covering().any(|pattern| hosts.contains(&&pattern));
    let covered: Vec<_> = first.names().iter().filter(is_covered).collect();
    hosts.extend(covered);

    // The chain of an Ingress's host may validate clients.
    hosts.retain(|name| !name.covering().any(|pattern| server.by_host.contains_key(&pattern)));
    hosts.truncate(MAX_HOSTS);
    hosts
}

/// The same settings, with the certificates that name a host most closely first.
pub(super) fn for_host(server: &TlsServer, host: &HostPattern) -> TlsServer {
    let name = domain(host).unwrap_or_default();
    let mut ordered = server.clone();
    ordered.certificates.sort_by_key(|certificate| Reverse(certificate.rank_for(&name)));
    ordered
}
