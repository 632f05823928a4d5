//! The right certificate for a server name in mixed case.
//!
//! Envoy ignores the case when it selects a filter chain, but not when it selects among that chain's certificates, and
//! then presents the first. So the names of certificates get chains of their own, in which the right one is first.

use std::cmp::Reverse;
use std::sync::Arc;

use portcullis_model::{Certificate, HostPattern, TlsServer};

use crate::routes::domain;

/// The most chains that one listener gets for the names of its certificates.
const MAX_HOSTS: usize = 64;

/// The certificate names that need a chain of their own. There are none if all certificates have the same names.
pub(super) fn hosts(server: &TlsServer) -> Vec<&HostPattern> {
    // The first certificate's names need none, because it is the one that Envoy presents by default.
    let Some((first, others)) = server.certificates.split_first() else { return Vec::new() };
    let other_names = others.iter().flat_map(|certificate| certificate.names());
    let mut hosts: Vec<_> =
        other_names.filter(|name| !first.names().contains(name)).take(MAX_HOSTS).collect();

    // They do need one where the chain of another certificate's wildcard would take their connections.
    let covered_by_wildcard = |name: &&HostPattern| name.covering().any(|pattern| hosts.contains(&&pattern));
    let covered: Vec<_> = first.names().iter().filter(covered_by_wildcard).collect();
    hosts.extend(covered);

    // A host with TLS settings of its own, from an Ingress, has a chain that may validate clients. No chain may bypass
    // that.
    hosts.retain(|name| !name.covering().any(|pattern| server.by_host.contains_key(&pattern)));
    hosts.truncate(MAX_HOSTS);
    hosts
}

/// A copy of `server` with its certificates in the order of `certificates_for_host`.
pub(super) fn for_host(server: &TlsServer, host: &HostPattern) -> TlsServer {
    let mut ordered = server.clone();
    sort_for_host(&mut ordered.certificates, host);
    ordered
}

/// The certificates of `server`, with those that name `host` most closely first.
pub(super) fn certificates_for_host(server: &TlsServer, host: &HostPattern) -> Vec<Arc<Certificate>> {
    let mut certificates = server.certificates.clone();
    sort_for_host(&mut certificates, host);
    certificates
}

fn sort_for_host(certificates: &mut [Arc<Certificate>], host: &HostPattern) {
    let name = domain(host).unwrap_or_default();
    certificates.sort_by_key(|certificate| Reverse(certificate.rank_for(&name)));
}
