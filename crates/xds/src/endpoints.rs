//! Envoy ClusterLoadAssignments.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::socket_address;
use envoy_types::pb::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint as EnvoyEndpoint, LbEndpoint, LocalityLbEndpoints, lb_endpoint,
};
use portcullis_ads::Resource;
use portcullis_model::{EndpointAddress, Endpoints, Locality, Selection, Transport};

use crate::names;
use crate::values;
use crate::values::encode;

/// Whether any endpoint is a DNS name. EDS accepts only addresses.
pub(crate) fn has_dns_names(endpoints: &Endpoints) -> bool {
    endpoints.endpoints.iter().any(|endpoint| endpoint.address.dns_name().is_some())
}

/// The assignment for a proxy in this locality.
pub(crate) fn assignment(endpoints: &Endpoints, locality: &Locality) -> ClusterLoadAssignment {
    let lb_endpoints = selected(endpoints, locality);
    let group = LocalityLbEndpoints { lb_endpoints, ..LocalityLbEndpoints::default() };
    ClusterLoadAssignment {
        cluster_name: names::endpoints(&endpoints.key).to_string(),
        endpoints: if group.lb_endpoints.is_empty() { Vec::new() } else { vec![group] },
        ..ClusterLoadAssignment::default()
    }
}

/// The endpoints that a proxy in this locality uses.
pub(crate) fn selected(endpoints: &Endpoints, locality: &Locality) -> Vec<LbEndpoint> {
    let selection = Selection::of(endpoints, locality);
    let selected = endpoints.endpoints.iter().filter(|endpoint| selection.includes(endpoint, locality));
    selected.map(|endpoint| lb_endpoint(&endpoint.address, endpoints.key.transport)).collect()
}

/// A closed UDP port.
pub(crate) fn closed_port() -> LbEndpoint {
    let closed_address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    lb_endpoint(&EndpointAddress::Socket(closed_address), Transport::Udp)
}

fn lb_endpoint(address: &EndpointAddress, transport: Transport) -> LbEndpoint {
    let protocol = match transport {
        Transport::Tcp => socket_address::Protocol::Tcp,
        Transport::Udp => socket_address::Protocol::Udp,
    };
    let address = match address {
        EndpointAddress::Socket(address) => {
            values::host_port(address.ip().to_string(), address.port(), protocol)
        }
        EndpointAddress::Name { hostname, port } => {
            values::host_port(hostname.as_str().to_owned(), *port, protocol)
        }
        EndpointAddress::AbsoluteName { hostname, port } => {
            values::host_port(format!("{}.", hostname.as_str()), *port, protocol)
        }
        EndpointAddress::Unix(path) => values::unix(path),
    };
    let endpoint = EnvoyEndpoint { address: Some(address), ..EnvoyEndpoint::default() };
    LbEndpoint {
        host_identifier: Some(lb_endpoint::HostIdentifier::Endpoint(endpoint)),
        ..LbEndpoint::default()
    }
}

/// The resource of a backend's endpoints.
pub(crate) fn resource(endpoints: &Endpoints, locality: &Locality) -> Arc<Resource> {
    let origins = vec![endpoints.key.origin.clone()];
    Arc::new(encode(names::endpoints(&endpoints.key), &assignment(endpoints, locality), origins))
}
