//! Which hosts a port's listeners take, as Envoy's domains tell them apart.
//!
//! Envoy picks the one virtual host with the most specific domain and looks no further. So every hostname under which something
//! may differ is a domain, and its virtual host holds the rules of all broader hostnames too ([`super::layout`]).

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;

use portcullis_model::{HostPattern, Listener};

/// The hostnames of the listeners that share a port.
pub(crate) type Hostnames<'m> = HashSet<&'m HostPattern>;

/// The domain by which Envoy finds a hostname; none for an IP address, which as a hostname matches nothing.
pub(crate) fn domain(pattern: &HostPattern) -> Option<String> {
    match pattern {
        HostPattern::Any => Some("*".to_owned()),
        HostPattern::Suffix(name) => Some(format!("*.{}", name.as_str())),
        HostPattern::Exact(name) if name.as_str().parse::<IpAddr>().is_ok() => None,
        HostPattern::Exact(name) => Some(name.as_str().to_owned()),
    }
}

/// A domain as `Host` may have it: a dot at the end is the same host, and would else be one of a broader listener.
pub(super) fn spellings(domain: String) -> Vec<String> {
    let rooted = (domain != "*").then(|| format!("{domain}."));
    std::iter::once(domain).chain(rooted).collect()
}

/// The hostnames under which a listener may answer differently, sorted: its own and those of its routes within it, without
/// those that a more specific one of `others` takes.
pub(crate) fn patterns<'m>(
    listener: &'m Listener,
    hostnames: impl Iterator<Item = &'m HostPattern>,
    others: &Hostnames<'_>,
) -> BTreeSet<&'m HostPattern> {
    let own = &listener.hostname;
    let mut patterns: BTreeSet<_> = hostnames.filter_map(|hostname| hostname.meet(own)).collect();
    patterns.insert(own);
    if others.len() > 1 {
        let is_taken = |pattern: &HostPattern| {
            pattern.covering().take_while(|broader| broader != own).any(|broader| others.contains(&broader))
        };
        patterns.retain(|pattern| !is_taken(pattern));
    }
    patterns
}
