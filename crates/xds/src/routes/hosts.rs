//! Hostnames as the domains of Envoy's virtual hosts.
//!
//! Envoy selects the one virtual host with the most specific domain. If no route there matches, it does not try a
//! broader virtual host, although the Gateway API calls for that. So every hostname that may be routed differently
//! becomes a domain, and its virtual host also includes the rules of all broader hostnames ([`super::layout`]).

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;

use portcullis_model::{HostPattern, Listener};

/// The hostnames of the listeners that share a port.
pub(crate) type Hostnames<'m> = HashSet<&'m HostPattern>;

/// Envoy's domain for a hostname. `None` for an IP address, because a hostname that is an IP address matches no request.
pub(crate) fn domain(pattern: &HostPattern) -> Option<String> {
    match pattern {
        HostPattern::Any => Some("*".to_owned()),
        HostPattern::Suffix(name) => Some(format!("*.{}", name.as_str())),
        HostPattern::Exact(name) if name.as_str().parse::<IpAddr>().is_ok() => None,
        HostPattern::Exact(name) => Some(name.as_str().to_owned()),
    }
}

/// A domain with and without a trailing dot. `a.example.` is the same host as `a.example`. If only the plain form were
/// listed, a request for the dotted form would go to a listener with a broader hostname.
pub(super) fn with_trailing_dot(domain: String) -> Vec<String> {
    if domain == "*" {
        return vec![domain];
    }
    let dotted = format!("{domain}.");
    vec![domain, dotted]
}

/// The hostnames that a listener may route differently, sorted: its own and those of its routes, except those that
/// belong to a more specific listener in `port_hostnames`.
pub(crate) fn routable_hostnames<'m>(
    listener: &'m Listener,
    hostnames: impl Iterator<Item = &'m HostPattern>,
    port_hostnames: &Hostnames<'_>,
) -> BTreeSet<&'m HostPattern> {
    let listener_hostname = &listener.hostname;
    // `meet` is the intersection of two hostname patterns.
    let mut patterns: BTreeSet<_> =
        hostnames.filter_map(|hostname| hostname.meet(listener_hostname)).collect();
    patterns.insert(listener_hostname);

    if port_hostnames.len() > 1 {
        patterns.retain(|pattern| !has_narrower_listener(pattern, listener_hostname, port_hostnames));
    }
    patterns
}

/// Whether requests for `pattern` go to a listener whose hostname is more specific than `listener_hostname`.
fn has_narrower_listener(
    pattern: &HostPattern,
    listener_hostname: &HostPattern,
    port_hostnames: &Hostnames<'_>,
) -> bool {
    // `covering` goes from the pattern itself to ever broader ones.
    let mut narrower = pattern.covering().take_while(|covering| covering != listener_hostname);
    narrower.any(|covering| port_hostnames.contains(&covering))
}
