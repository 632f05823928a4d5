//! The addresses to listen on for each Service.

use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;

use super::has_family_of;

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Transport {
    Tcp,
    Udp,
}

/// An address to listen on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Frontend {
    pub(super) transport: Transport,
    pub(super) address: SocketAddr,
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub(super) namespace: String,
    pub(super) service: String,
    /// The port's name, which may be empty if the Service has only one.
    pub(super) port: String,
}

/// The frontends of a Service: its ports on the load balancer addresses, and its node ports.
pub(super) fn for_service(
    service: &Service,
    load_balancer_ips: &[IpAddr],
    hosts: &[IpAddr],
) -> Vec<(Frontend, Target)> {
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    let mut frontends = Vec::new();
    for port in ports {
        let transport = match port.protocol.as_deref() {
            Some("UDP") => Transport::Udp,
            Some("TCP") | None => Transport::Tcp,
            Some(_) => continue,
        };
        let target = Target {
            namespace: service.namespace().unwrap_or_default(),
            service: service.name_any(),
            port: port.name.clone().unwrap_or_default(),
        };
        let hosts = hosts.iter().filter(|&&host| has_family_of(service, host));
        let node_ports = hosts.filter_map(|&host| Some((host, port.node_port?)));
        for (ip, port) in load_balancer_ips.iter().map(|&ip| (ip, port.port)).chain(node_ports) {
            if let Ok(port) = u16::try_from(port) {
                frontends.push((Frontend { transport, address: SocketAddr::new(ip, port) }, target.clone()));
            }
        }
    }
    frontends
}
