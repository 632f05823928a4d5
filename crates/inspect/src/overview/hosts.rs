//! The overview of a gateway, arranged by hostname: what serves each host, what protects it, and how healthy it is.
//!
//! Operators think in sites, while the configuration is arranged by Gateways and routes. This module does the
//! regrouping.
//!
//! A host belongs to each listener on which a route, or the listener itself, names that host. The rules for one
//! hostname on one listener are called a *group*. A host gets its own group first. Requests that match none of those
//! rules fall through to the groups of broader hostnames, such as `*.example.com`.
//!
//! Read in this order: `index` (which hosts there are), then `rules`, `protections` and `certificate` (what each host
//! has), and then `health`.

mod certificate;
mod health;
mod index;
mod protections;
mod rules;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{HostPattern, ListenerId, Origin, Transport};

use super::{BackendId, BackendShare, Health, Overview};
pub use certificate::HostCertificate;
pub use health::HostFault;
pub(super) use index::HostIndex;
pub use protections::{HostProtection, ProtectionExtent};
pub use rules::LocalResponse;
use rules::RuleGroup;

/// Identifies a host by what its clients ask for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostName {
    /// A hostname, or a wildcard such as `*.example.com`.
    Name(String),
    /// All hosts on this Gateway that no listener or route names.
    Any(Origin),
    /// A TCP or UDP port, which has no hostnames.
    Port {
        /// The Gateway.
        gateway: Origin,
        /// TCP or UDP.
        transport: Transport,
        /// The port, without the port offset.
        port: u16,
    },
}

/// A listener of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostListener {
    /// The listener as its owner declares it.
    pub id: ListenerId,
    /// The protocol, as written.
    pub protocol: String,
    /// The port, without the port offset.
    pub port: u16,
    /// Whether the listener can take requests.
    pub is_served: bool,
    /// The index in the owner's `spec.listeners`.
    index: usize,
    /// The listener's health by its status conditions alone.
    health: Health,
}

/// The parts of a host that stay the same until the configuration changes.
#[derive(Debug, Default)]
struct Host {
    listeners: Vec<HostListener>,
    /// The host's groups of rules, by their positions in [`HostIndex::groups`].
    groups: BTreeMap<usize, GroupRole>,
    /// The routes that name the host, and that no listener serves.
    unserved_routes: Vec<Origin>,
    certificate: HostCertificate,
}

/// Which requests of a host a group of rules gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GroupRole {
    /// The group of the most specific hostname, which sees every request first.
    First,
    /// The group gets only the requests that no rule of a more specific hostname matches.
    Fallback,
}

/// A host at one moment.
#[non_exhaustive]
pub struct HostSummary<'o> {
    /// Which host it is.
    pub name: &'o HostName,
    /// The worst thing that is wrong with the host. `None` for a healthy one.
    pub fault: Option<HostFault<'o>>,
    host: &'o Host,
    index: &'o HostIndex,
}

/// The other hosts whose traffic is included in a host's statistics. Proxies count requests by route and backend, and
/// not by host, so the statistics of hosts that share a route and a backend cannot be separated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedWith<'o> {
    /// No other host: the traffic is the host's own.
    Nobody,
    /// Exactly one other host.
    One(&'o HostName),
    /// More than one other host.
    Several,
}

impl<'o> SharedWith<'o> {
    /// The hosts that are in either value.
    #[must_use]
    pub fn union(self, other: SharedWith<'o>) -> SharedWith<'o> {
        match (self, other) {
            (SharedWith::Nobody, hosts) | (hosts, SharedWith::Nobody) => hosts,
            (one, other) if one == other => one,
            _ => SharedWith::Several,
        }
    }
}

impl Overview {
    /// The hosts of all Gateways: the least healthy first, then by name.
    #[doc(hidden)]
    pub fn hosts(&self) -> Vec<HostSummary<'_>> {
        let index = self.configuration.hosts.get_or_init(|| HostIndex::new(self));
        let faults = health::FaultFinder::new(self, index);

        let mut hosts = Vec::new();
        for (name, host) in &index.hosts {
            hosts.push(HostSummary { name, fault: faults.worst(name, host), host, index });
        }
        hosts.sort_by_key(|host| Reverse(host.health()));
        hosts
    }
}

impl HostName {
    fn new(pattern: &HostPattern, gateway: &Origin) -> HostName {
        match pattern {
            HostPattern::Any => HostName::Any(gateway.clone()),
            named => HostName::Name(named.to_string()),
        }
    }

    fn is(&self, hostname: &str) -> bool {
        matches!(self, HostName::Name(name) if name == hostname)
    }

    fn pattern(&self) -> HostPattern {
        match self {
            HostName::Name(name) => HostPattern::parse(name),
            HostName::Any(_) | HostName::Port { .. } => HostPattern::Any,
        }
    }
}

impl<'o> HostSummary<'o> {
    /// The health of the host's worst part.
    pub fn health(&self) -> Health {
        self.fault.as_ref().map_or(Health::Healthy, |fault| fault.health)
    }

    /// The host's listeners. Empty if its routes are attached to none.
    pub fn listeners(&self) -> &'o [HostListener] {
        &self.host.listeners
    }

    /// The certificate that the host's clients get. If its listeners present several, this is the worst.
    pub fn certificate(&self) -> &'o HostCertificate {
        &self.host.certificate
    }

    /// The routes that can get the host's traffic.
    pub fn routes(&self) -> BTreeSet<&'o Origin> {
        self.groups().flat_map(|group| &group.routes).collect()
    }

    /// The routes that name the host, and that no listener serves.
    pub fn unserved_routes(&self) -> &'o [Origin] {
        &self.host.unserved_routes
    }

    /// Which other hosts are included in the request statistics of this route and backend. `None` if this host's own
    /// requests cannot be among those statistics.
    pub fn shared_with(&self, route: &Origin, backend: Option<&BackendId>) -> Option<SharedWith<'o>> {
        // A source is a route and a backend, the unit for which proxies count requests.
        let source = self.index.source(route, backend);
        if !self.groups().any(|group| group.sources.contains(&source)) {
            return None;
        }

        let mut shared_with = SharedWith::Nobody;
        for name in self.index.hosts_by_source.get(&source)? {
            if name != self.name {
                shared_with = shared_with.union(SharedWith::One(name));
            }
        }
        Some(shared_with)
    }

    /// One reference to each backend that gets the host's traffic.
    pub fn backends(&self) -> Vec<&'o BackendShare> {
        let shares = self.groups().flat_map(RuleGroup::backends);
        let by_backend: BTreeMap<_, _> = shares.map(|share| (&share.backend, share)).collect();
        by_backend.into_values().collect()
    }

    /// The address of a backend that has only one address, as the manifest writes it. Always `None` unless the gateway runs
    /// from files.
    pub fn address(&self, backend: &BackendId) -> Option<&'o str> {
        self.index.addresses.get(backend).map(String::as_str)
    }

    /// The responses that the proxy itself gives for this host, in place of a backend.
    pub fn local_responses(&self) -> BTreeSet<&'o LocalResponse> {
        self.groups().flat_map(|group| &group.local_responses).collect()
    }

    /// What protects the host. `None` if no request gets any content, so that there is nothing to protect.
    pub fn protections(&self) -> Option<Vec<HostProtection>> {
        let rules: Vec<_> = self.groups().flat_map(|group| &group.protections).collect();
        protections::combined(&rules)
    }

    fn groups(&self) -> impl Iterator<Item = &'o RuleGroup> + use<'o> {
        let index = self.index;
        self.host.groups.keys().filter_map(move |position| index.groups.get(*position))
    }
}
