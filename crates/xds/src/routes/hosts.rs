//! Which hosts a port's listeners take, as Envoy's domains tell them apart.
//!
//! Envoy picks the one virtual host with the most specific domain and looks no further. So there is a virtual host for every
//! hostname under which something may differ, and each holds the rules of all broader hostnames too: where no rule of the
//! most specific hostname takes a request, those of less specific ones are tried. The cost is a copy of a rule for each
//! hostname that is narrower than its own on the same listener.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener};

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

/// Whether every host of `narrow` is one of `broad`.
fn covers(broad: &HostPattern, narrow: &HostPattern) -> bool {
    broad.intersects(narrow) && broad.rank() <= narrow.rank()
}

/// The hostnames under which a listener may answer differently, sorted: its own and those of its routes within it, without
/// those that a more specific one of `others` takes.
pub(crate) fn patterns<'m>(
    listener: &'m Listener,
    hostnames: impl Iterator<Item = &'m HostPattern>,
    others: &[&'m HostPattern],
) -> BTreeSet<&'m HostPattern> {
    let own = &listener.hostname;
    let narrower: Vec<_> =
        others.iter().filter(|other| other.rank() > own.rank() && covers(own, other)).collect();
    let mut patterns: BTreeSet<_> = hostnames.filter_map(|hostname| hostname.meet(own)).collect();
    patterns.insert(own);
    patterns.retain(|pattern| !narrower.iter().any(|other| covers(other, pattern)));
    patterns
}

/// The listeners' hostnames.
pub(crate) fn hostnames<'m>(listeners: &[&'m Arc<Listener>]) -> Vec<&'m HostPattern> {
    listeners.iter().map(|listener| &listener.hostname).collect()
}
