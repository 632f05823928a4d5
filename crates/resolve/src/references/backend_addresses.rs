//! Parses the endpoint addresses in Envoy Gateway's `Backend` resource: an IP address, a DNS name or a Unix socket.

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_api::backend::BackendEndpoint;
use portcullis_model::EndpointAddress;

/// The address of a Backend's endpoint. `None` if its address or port is invalid.
pub(crate) fn address(endpoint: &BackendEndpoint) -> Option<EndpointAddress> {
    if let Some(ip) = &endpoint.ip {
        if ip.port == 0 {
            return None;
        }
        let address = ip.address.as_str().parse().ok()?;
        return Some(EndpointAddress::Socket(SocketAddr::new(address, ip.port)));
    }

    if let Some(fqdn) = &endpoint.fqdn {
        if fqdn.port == 0 {
            return None;
        }
        return EndpointAddress::from_dns_name(fqdn.hostname.as_str(), fqdn.port);
    }

    endpoint.unix.as_ref().map(|unix| EndpointAddress::Unix(Arc::clone(&unix.path)))
}
