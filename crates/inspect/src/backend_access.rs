//! Describes how requests reach a backend: through which hosts, with which path rewrites, and under which protections
//! (authentication, IP restrictions and the like).
//!
//! `diff` and the lints use this to notice that one way to a backend is less protected than another way to the same
//! backend.

mod path_mapping;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use portcullis_model::{EndpointAddress, HostPattern, Listener, Origin, ProtectionComparer, Protections};

use crate::samples;
use crate::trace::RequestQuery;
pub(crate) use path_mapping::PathMapping;

/// An endpoint's address, normalized so that two backends can be recognized as the same application: `localhost`,
/// `127.0.0.1` and `::1` with the same port are equal.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ApplicationAddress<'m> {
    LocalPort(u16),
    Other(&'m EndpointAddress),
}

impl ApplicationAddress<'_> {
    /// `None` for a name under `.invalid`, which never resolves (RFC 6761). Such a name is the placeholder address of a
    /// Backend that is missing from the input and assumed to exist, so it identifies no application.
    pub(crate) fn new(address: &EndpointAddress) -> Option<ApplicationAddress<'_>> {
        match address {
            EndpointAddress::Socket(socket)
                if socket.ip() == Ipv4Addr::LOCALHOST || socket.ip() == Ipv6Addr::LOCALHOST =>
            {
                Some(ApplicationAddress::LocalPort(socket.port()))
            }
            EndpointAddress::Name { hostname, port } if hostname.as_str() == "localhost" => {
                Some(ApplicationAddress::LocalPort(*port))
            }
            EndpointAddress::Name { hostname, .. } if hostname.as_str().ends_with(".invalid") => None,
            _ => Some(ApplicationAddress::Other(address)),
        }
    }
}

/// A hostname or wildcard that a Gateway serves on one port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VirtualHost<'m> {
    pub(crate) gateway: &'m Origin,
    port: u16,
    has_tls: bool,
    pub(crate) host: &'m HostPattern,
}

impl<'m> VirtualHost<'m> {
    /// The virtual hosts on which a listener serves a route with these hostnames.
    pub(crate) fn all(
        listener: &'m Listener,
        port: u16,
        hostnames: &'m [HostPattern],
    ) -> Vec<VirtualHost<'m>> {
        let has_tls = listener.protocol.tls().is_some();

        // `meet` intersects two patterns: it yields the narrower pattern, or `None` if they have no host in common.
        let hosts = hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname));
        hosts.map(|host| VirtualHost { gateway: &listener.id.gateway, port, has_tls, host }).collect()
    }

    /// A URL that reaches this host. If the host is a wildcard, a name that matches it is made up.
    pub(crate) fn url(&self, path: &str) -> String {
        let (scheme, default_port) = if self.has_tls { ("https", 443) } else { ("http", 80) };
        let no_other_hosts = BTreeMap::<_, ()>::new();
        let host = samples::host_among(self.host, &no_other_hosts);
        let port = if self.port == default_port { String::new() } else { format!(":{}", self.port) };
        format!("{scheme}://{host}{port}{path}")
    }

    /// A request to trace through this host's Gateway. `None` if the method or the URL is invalid.
    pub(crate) fn query(&self, method: &str, path: &str) -> Option<RequestQuery> {
        let mut query = RequestQuery::new(method, &self.url(path), &[]).ok()?;
        query.gateway = Some((self.gateway.namespace.to_string(), self.gateway.name.to_string()));
        Some(query)
    }
}

/// Whether clearly more clients have access under the `new` protections than under the `old` ones. If one kind of
/// access control is replaced by another kind, the two cannot be compared, and the result is `false`.
pub(crate) fn is_wider(comparer: &mut ProtectionComparer, old: &Protections, new: &Protections) -> bool {
    // `access()` is a coarse level, ordered from the least restrictive to the most. If the levels differ, they decide.
    if new.access() != old.access() {
        return new.access() < old.access();
    }

    // The levels are equal, so compare the individual protections.
    let loss = comparer.compare(old, new);
    let weakens_access_control = loss.weakened.iter().any(|category| category.decides_access());
    let loses_access_control = loss.lost.iter().any(|category| category.decides_access());
    let gains_access_control =
        new.categories().difference(&old.categories()).any(|category| category.decides_access());
    weakens_access_control || (loses_access_control && !gains_access_control)
}
