//! The ways by which requests reach a backend, for `diff` and the lints: hosts, rewrites, and who has access.

mod path_mapping;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use portcullis_model::{EndpointAddress, HostPattern, Listener, Origin, ProtectionComparer, Protections};

use crate::samples;
use crate::trace::RequestQuery;
pub(crate) use path_mapping::PathMapping;

/// An endpoint's address, with all spellings of this machine as one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ApplicationAddress<'m> {
    LocalPort(u16),
    Other(&'m EndpointAddress),
}

impl ApplicationAddress<'_> {
    /// `None` for a name that never resolves (RFC 6761). A Backend that is only assumed to exist has such a name.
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

/// A host of a listener.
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
        let hosts = hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname));
        hosts.map(|host| VirtualHost { gateway: &listener.id.gateway, port, has_tls, host }).collect()
    }

    /// A URL that reaches this host. A wildcard is replaced by a sample name.
    pub(crate) fn url(&self, path: &str) -> String {
        let (scheme, default_port) = if self.has_tls { ("https", 443) } else { ("http", 80) };
        let host = samples::host_among(self.host, &BTreeMap::<_, ()>::new());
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

/// Whether clearly more clients have access under the `new` protections than under the `old` ones. One kind of
/// protection in place of another does not count.
pub(crate) fn is_wider(comparer: &mut ProtectionComparer, old: &Protections, new: &Protections) -> bool {
    // A lower level of access is less restrictive.
    if new.access() != old.access() {
        return new.access() < old.access();
    }

    let loss = comparer.compare(old, new);
    let weakens_access_control = loss.weakened.iter().any(|category| category.decides_access());
    let loses_access_control = loss.lost.iter().any(|category| category.decides_access());
    let gains_access_control =
        new.categories().difference(&old.categories()).any(|category| category.decides_access());
    weakens_access_control || (loses_access_control && !gains_access_control)
}
