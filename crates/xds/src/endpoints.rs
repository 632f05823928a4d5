//! Translates the endpoints of backends into Envoy ClusterLoadAssignments.
//!
//! A proxy's *locality* (`Locality`) is its zone and node. Topology hints and zone-aware routing make the assignment depend
//! on it. An `EnvoyLocality` is something else: it labels a group of endpoints, here with their zone.

mod zones;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::{Locality as EnvoyLocality, socket_address};
use envoy_types::pb::envoy::config::endpoint::v3::endpoint::HealthCheckConfig;
use envoy_types::pb::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint as EnvoyEndpoint, LbEndpoint, LocalityLbEndpoints, lb_endpoint,
};
use portcullis_ads::Resource;
use portcullis_model::{
    Cluster, Endpoint, EndpointAddress, Endpoints, Locality, Probe, Selection, TrafficPolicy, Transport,
    ZoneAwareness,
};

use crate::names;
use crate::values::{self, encode, number};

/// Whether any endpoint is a DNS name. EDS accepts only addresses, so such endpoints must be listed in the cluster.
pub(crate) fn has_dns_names(endpoints: &Endpoints) -> bool {
    endpoints.endpoints.iter().any(|endpoint| endpoint.address.dns_name().is_some())
}

/// The parts of a traffic policy that Envoy reads from the endpoints instead of the cluster. A backend may have several
/// clusters. Those with the default layout share one EDS resource, and any other layout needs a resource of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndpointLayout<'p> {
    zones: Option<&'p ZoneAwareness>,
    health_check_port: Option<u16>,
    /// Whether the Host of a health check is the endpoint's name.
    checks_by_hostname: bool,
}

impl<'p> EndpointLayout<'p> {
    pub(crate) fn from_policy(policy: &'p TrafficPolicy) -> EndpointLayout<'p> {
        let check = policy.health_check.as_ref();
        EndpointLayout {
            zones: policy.zones.as_ref(),
            health_check_port: check.and_then(|check| check.port),
            checks_by_hostname: check
                .is_some_and(|check| matches!(&check.probe, Probe::Http(probe) if probe.host.is_none())),
        }
    }

    /// Whether this is the default layout, whose clusters share their backend's EDS resource.
    pub(crate) fn is_shared(self) -> bool {
        self == EndpointLayout::default()
    }

    /// Whether proxies in different localities may get different endpoints.
    pub(crate) fn depends_on_locality(self, endpoints: &Endpoints) -> bool {
        let has_hints =
            |endpoint: &Endpoint| !endpoint.hints.zones.is_empty() || !endpoint.hints.nodes.is_empty();
        match self.zones {
            Some(zones) => matches!(zones, ZoneAwareness::PreferLocal { .. }),
            None => endpoints.endpoints.iter().any(has_hints),
        }
    }

    /// The endpoints that a proxy in this locality uses: in one group, or with zone-aware routing in one for each zone.
    pub(crate) fn groups(self, endpoints: &Endpoints, locality: &Locality) -> Vec<LocalityLbEndpoints> {
        let transport = endpoints.key.transport;
        let Some(awareness) = self.zones else {
            let members = selected_endpoints(endpoints, locality);
            return if members.is_empty() { Vec::new() } else { vec![self.group(&members, transport)] };
        };

        // Zone-aware routing replaces topology hints. Selecting for the empty locality ignores the hints, because no hint
        // names that locality.
        let members = selected_endpoints(endpoints, &Locality::default());
        let zones = zones::weighted(&members, awareness, locality.zone.as_deref());
        let groups = zones.iter().map(|zone| LocalityLbEndpoints {
            locality: Some(EnvoyLocality { zone: zone.name.to_owned(), ..EnvoyLocality::default() }),
            load_balancing_weight: Some(number(zone.weight)),
            // Envoy's priority 0 is the highest. Priority 1 gets traffic only when priority 0 lacks healthy endpoints.
            priority: zone.is_standby.into(),
            ..self.group(&zone.endpoints, transport)
        });
        groups.collect()
    }

    /// A group of endpoints without a locality or weight.
    fn group(self, members: &[&Endpoint], transport: Transport) -> LocalityLbEndpoints {
        LocalityLbEndpoints {
            lb_endpoints: members.iter().map(|member| self.lb_endpoint(member, transport)).collect(),
            ..LocalityLbEndpoints::default()
        }
    }

    /// One endpoint, with the health check settings that Envoy reads from it.
    fn lb_endpoint(self, endpoint: &Endpoint, transport: Transport) -> LbEndpoint {
        let health_check = HealthCheckConfig {
            port_value: self.health_check_port.map_or(0, u32::from),
            hostname: if self.checks_by_hostname { health_check_host(endpoint) } else { String::new() },
            ..HealthCheckConfig::default()
        };
        lb_endpoint(EnvoyEndpoint {
            hostname: endpoint.hostname.as_ref().map_or_default(|name| name.as_str().to_owned()),
            health_check_config: (health_check != HealthCheckConfig::default()).then_some(health_check),
            ..endpoint_at(&endpoint.address, transport)
        })
    }
}

/// The Host of an endpoint's health checks: its hostname, or else the DNS name that is its address. Empty if it has
/// neither.
fn health_check_host(endpoint: &Endpoint) -> String {
    if let Some(hostname) = &endpoint.hostname {
        return hostname.as_str().to_owned();
    }
    match endpoint.address.dns_name() {
        Some((dns_name, _port)) => dns_name.trim_end_matches('.').to_owned(),
        None => String::new(),
    }
}

/// The endpoints that a proxy in this locality sends traffic to.
fn selected_endpoints<'e>(endpoints: &'e Endpoints, locality: &Locality) -> Vec<&'e Endpoint> {
    let selection = Selection::of(endpoints, locality);
    endpoints.endpoints.iter().filter(|endpoint| selection.includes(endpoint, locality)).collect()
}

/// A cluster's assignment for a proxy in this locality.
pub(crate) fn assignment(
    cluster: &Cluster,
    endpoints: &Endpoints,
    locality: &Locality,
) -> ClusterLoadAssignment {
    ClusterLoadAssignment {
        cluster_name: names::load_assignment(cluster).to_string(),
        endpoints: EndpointLayout::from_policy(&cluster.policy).groups(endpoints, locality),
        ..ClusterLoadAssignment::default()
    }
}

/// An endpoint at a closed UDP port, which drops the traffic that is sent to it. If its cluster `is_health_checked`,
/// this endpoint is exempt from the checks.
pub(crate) fn closed_port(is_health_checked: bool) -> LbEndpoint {
    let closed_address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let unchecked = HealthCheckConfig { disable_active_health_check: true, ..HealthCheckConfig::default() };
    lb_endpoint(EnvoyEndpoint {
        health_check_config: is_health_checked.then_some(unchecked),
        ..endpoint_at(&EndpointAddress::Socket(closed_address), Transport::Udp)
    })
}

fn endpoint_at(address: &EndpointAddress, transport: Transport) -> EnvoyEndpoint {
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
    EnvoyEndpoint { address: Some(address), ..EnvoyEndpoint::default() }
}

fn lb_endpoint(endpoint: EnvoyEndpoint) -> LbEndpoint {
    LbEndpoint {
        host_identifier: Some(lb_endpoint::HostIdentifier::Endpoint(endpoint)),
        ..LbEndpoint::default()
    }
}

/// The EDS resource of a cluster.
pub(crate) fn resource(cluster: &Cluster, endpoints: &Endpoints, locality: &Locality) -> Arc<Resource> {
    let origins = vec![endpoints.key.origin.clone()];
    Arc::new(encode(names::load_assignment(cluster), &assignment(cluster, endpoints, locality), origins))
}

/// The EDS resource that a backend's clusters with the default layout share.
pub(crate) fn shared_resource(endpoints: &Endpoints, locality: &Locality) -> Arc<Resource> {
    let name = names::endpoints(&endpoints.key);
    let assignment = ClusterLoadAssignment {
        cluster_name: name.to_string(),
        endpoints: EndpointLayout::default().groups(endpoints, locality),
        ..ClusterLoadAssignment::default()
    };
    Arc::new(encode(name, &assignment, vec![endpoints.key.origin.clone()]))
}
