//! Makes Envoy present the right certificate to a client that sends its server name (SNI) in mixed case.
//!
//! Envoy ignores letter case when it selects a filter chain, but not when it selects among that chain's certificates. If
//! no certificate matches exactly, it presents the first. So the names of a listener's certificates get filter chains of
//! their own, and in each of them the right certificate is first.

use std::cmp::Reverse;
use std::sync::Arc;

use portcullis_model::{Certificate, HostPattern, TlsServer};

use crate::routes::domain;

/// The most chains that one listener gets for the names of its certificates.
const MAX_HOSTS: usize = 64;

/// The certificate names that need a chain of their own. There are none if all certificates have the same names.
pub(super) fn hosts(server: &TlsServer) -> Vec<&HostPattern> {
    // The first certificate's names need no chain, because Envoy presents that certificate by default.
    let Some((first, others)) = server.certificates.split_first() else { return Vec::new() };
    let other_names = others.iter().flat_map(|certificate| certificate.names());
    let mut hosts: Vec<_> =
        other_names.filter(|name| !first.names().contains(name)).take(MAX_HOSTS).collect();

    // The exception is a name of the first certificate that another certificate's wildcard covers. The wildcard's chain
    // would get that name's connections, so the name needs a chain too.
    let covered_by_wildcard = |name: &&HostPattern| name.covering().any(|pattern| hosts.contains(&&pattern));
    let covered: Vec<_> = first.names().iter().filter(covered_by_wildcard).collect();
    hosts.extend(covered);

    // An Ingress may give a host TLS settings of its own (`by_host`). That host's chain may validate client certificates. A
    // more specific chain for a name under that host would bypass the validation, so such names get no chain.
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

/// The certificates of `server`, sorted by how closely their names match `host`, with the closest first.
pub(super) fn certificates_for_host(server: &TlsServer, host: &HostPattern) -> Vec<Arc<Certificate>> {
    let mut certificates = server.certificates.clone();
    sort_for_host(&mut certificates, host);
    certificates
}

fn sort_for_host(certificates: &mut [Arc<Certificate>], host: &HostPattern) {
    let name = domain(host).unwrap_or_default();
    certificates.sort_by_key(|certificate| Reverse(certificate.rank_for(&name)));
}
