//! The endpoints of a Service, from its EndpointSlices or cluster IPs.

use std::net::{IpAddr, SocketAddr};

use portcullis_api::intern::intern;
use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::api::discovery::v1::{EndpointConditions, EndpointSlice};
use portcullis_api::service::cluster_ips;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Endpoint, EndpointAddress, EndpointState, EndpointsKey, Transport};

use super::hints::Distribution;
use super::routing::Routing;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::service_ports::{find_port, uses_transport};

/// The `addressType` of an EndpointSlice with DNS names.
const FQDN: &str = "FQDN";

/// Whether backends are allowed at this address. A DNS name always passes here: the proxy checks the addresses that the
/// name resolves to.
pub(crate) fn is_address_allowed(view: &View<'_>, address: &EndpointAddress) -> bool {
    let scope = &view.engine().upstreams;
    match address {
        EndpointAddress::Socket(address) => scope.admits(address.ip()),
        EndpointAddress::Name { .. } | EndpointAddress::AbsoluteName { .. } => true,
        EndpointAddress::Unix(_) => scope.admits_unix(),
    }
}

/// The endpoints in the Service's EndpointSlices, whether or not it is headless or has a selector. With
/// `Routing::ClusterIp` (`routingType: Service`), its cluster IPs instead, if it has any.
pub(crate) fn service_endpoints(
    view: &View<'_>,
    key: &ObjectKey,
    endpoints: &EndpointsKey,
    routing: Routing,
) -> Vec<Endpoint> {
    let Some(service) = view.service(key) else { return Vec::new() };
    let EndpointsKey { port, transport, .. } = *endpoints;
    if routing == Routing::ClusterIp {
        let cluster_endpoints = cluster_ip_endpoints(&service, port, transport);
        if !cluster_endpoints.is_empty() {
            return cluster_endpoints;
        }
    }

    // A slice is attached to its Service by the label `kubernetes.io/service-name`.
    let slices = view.attached(Kind::EndpointSlice, key);
    let slices = slices.iter().filter_map(|slice| view.endpoint_slice(slice));
    slices.flat_map(|slice| slice_endpoints(&slice, &service, port, transport)).collect()
}

/// The cluster IPs of a Service at a port. There are none if the Service is headless, or lacks that port.
fn cluster_ip_endpoints(service: &Service, port: u16, transport: Transport) -> Vec<Endpoint> {
    if find_port(service, port, transport).is_none() {
        return Vec::new();
    }
    cluster_ips(service)
        .map(|ip| Endpoint::ready(EndpointAddress::Socket(SocketAddr::new(ip, port))))
        .collect()
}

/// The endpoints that one slice has for a Service's `port`. A slice's port is matched to the Service's port by name, which
/// may be empty on both.
fn slice_endpoints(
    slice: &EndpointSlice,
    service: &Service,
    port: u16,
    transport: Transport,
) -> Vec<Endpoint> {
    let Some(service_port) = find_port(service, port, transport) else { return Vec::new() };
    let name = service_port.name.as_deref().unwrap_or_default();
    let ports = slice.ports.iter().flatten();
    let mut port_numbers = ports
        .filter(|port| port.name.as_deref().unwrap_or_default() == name)
        .filter(|port| uses_transport(port.protocol.as_deref(), transport))
        .filter_map(|port| u16::try_from(port.port?).ok().filter(|port| *port != 0));
    port_numbers.next().map_or_else(Vec::new, |number| slice_endpoints_at(slice, service, number))
}

/// The addresses in a Service's EndpointSlices, all at one port, whichever ports the slices list.
pub(super) fn endpoints_at_port(view: &View<'_>, key: &ObjectKey, port: u16) -> Vec<Endpoint> {
    let Some(service) = view.service(key) else { return Vec::new() };
    let slices = view.attached(Kind::EndpointSlice, key);
    let slices = slices.iter().filter_map(|slice| view.endpoint_slice(slice));
    slices.flat_map(|slice| slice_endpoints_at(&slice, &service, port)).collect()
}

/// The addresses in a slice that can get traffic, each with the port `number`.
fn slice_endpoints_at(slice: &EndpointSlice, service: &Service, number: u16) -> Vec<Endpoint> {
    let distribution = Distribution::for_service(service);
    let mut endpoints = Vec::new();
    for endpoint in slice.endpoints.iter().flatten() {
        let Some(state) = state(endpoint.conditions.as_ref()) else { continue };
        let hints = distribution.hints(endpoint);
        let addresses = endpoint.addresses.iter().filter_map(|address| slice_address(slice, address, number));
        endpoints.extend(addresses.map(|address| Endpoint {
            address,
            state,
            hints: hints.clone(),
            zone: endpoint.zone.as_deref().filter(|zone| !zone.is_empty()).map(intern),
            hostname: None,
        }));
    }
    endpoints
}

/// Parses an address of a slice. An IP address is treated as one even in a slice of type FQDN, so that it is checked
/// against the allowed networks.
fn slice_address(slice: &EndpointSlice, address: &str, port: u16) -> Option<EndpointAddress> {
    match address.parse::<IpAddr>() {
        Ok(ip) => Some(EndpointAddress::Socket(SocketAddr::new(ip, port))),
        Err(_) if slice.address_type == FQDN => EndpointAddress::from_dns_name(address, port),
        Err(_) => None,
    }
}

/// Query: whether a Service has an EndpointSlice of type FQDN. It is a separate query, so that other endpoint
/// changes do not invalidate routes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct HasFqdnSlice {
    pub(super) service: ObjectKey,
}

impl Query for HasFqdnSlice {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        let slices = view.attached(Kind::EndpointSlice, &self.service);
        slices.iter().filter_map(|slice| view.endpoint_slice(slice)).any(|slice| slice.address_type == FQDN)
    }
}

/// The state of an endpoint with these conditions. `None` if it gets no traffic.
///
/// Source: `EndpointConditions` field documentation: unset `ready` and `serving` count as true, unset `terminating`
/// as false. An endpoint that is neither ready nor terminating gets no traffic, regardless of `serving`.
fn state(conditions: Option<&EndpointConditions>) -> Option<EndpointState> {
    let Some(conditions) = conditions else { return Some(EndpointState::Ready) };
    if conditions.ready.unwrap_or(true) {
        Some(EndpointState::Ready)
    } else if conditions.serving.unwrap_or(true) && conditions.terminating == Some(true) {
        Some(EndpointState::Draining)
    } else {
        None
    }
}
