//! `--publish-service`: reports the external addresses of a Service as the Gateways' addresses.
//!
//! In embedded mode, clients may reach the proxy through a load balancer and not at the node's own addresses.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::Service;
use kube::Client;
use kube::core::ApiResource;
use portcullis_store::{PublishedAddress, Report};
use tokio::sync::watch::Receiver;

use crate::collection::Collection;
use crate::watch;

/// Watches the Service named by `--publish-service` on the current runtime, until the receiver is dropped. `node`
/// holds this node's addresses.
///
/// The value is `None` until the API server has responded. A deleted Service publishes no addresses.
#[must_use]
pub fn watch_published(
    client: Client,
    (namespace, name): (&str, &str),
    node: Vec<IpAddr>,
) -> Receiver<Option<Report>> {
    let services = Collection::new(client, Some(namespace), &ApiResource::erase::<Service>(&()));
    let subject = format!("the published Service {namespace}/{name}");
    watch::one(services, name, subject, move |service: Option<Service>| published(service.as_ref(), &node))
}

fn published(service: Option<&Service>, node: &[IpAddr]) -> Report {
    Report::Published(service.map_or_else(Vec::new, |service| external_addresses(service, node)).into())
}

/// A Service's external addresses: those of its load balancer, else its external IPs, else the node's for a
/// `NodePort` Service.
///
/// Source: `Service.status.loadBalancer.ingress`, `Service.spec.externalIPs`, `Service.spec.type`.
pub(crate) fn external_addresses(service: &Service, node: &[IpAddr]) -> Vec<PublishedAddress> {
    let ingress = service
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref()?.ingress.as_deref())
        .unwrap_or_default();
    let mut addresses: Vec<PublishedAddress> = Vec::new();
    for entry in ingress {
        let ip = entry.ip.as_ref().and_then(|ip| ip.parse().ok()).map(PublishedAddress::Ip);
        let hostname = || {
            let name = entry.hostname.as_deref().filter(|name| !name.is_empty());
            name.map(|name| PublishedAddress::Hostname(name.into()))
        };
        addresses.extend(ip.or_else(hostname));
    }
    if addresses.is_empty() {
        let spec = service.spec.as_ref();
        let external = spec.and_then(|spec| spec.external_ips.as_deref()).unwrap_or_default();
        addresses.extend(external.iter().filter_map(|ip| ip.parse().ok()).map(PublishedAddress::Ip));
        if addresses.is_empty() && spec.is_some_and(|spec| spec.type_.as_deref() == Some("NodePort")) {
            // A node port is open only for the IP families of its Service.
            let families = spec.and_then(|spec| spec.ip_families.as_ref());
            let is_open = |ip: &IpAddr| {
                let family = if ip.is_ipv4() { "IPv4" } else { "IPv6" };
                families.is_none_or(|all| all.iter().any(|one| one == family))
            };
            addresses.extend(node.iter().copied().filter(is_open).map(PublishedAddress::Ip));
        }
    }
    addresses
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NODE: [IpAddr; 2] = [
        IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)),
        IpAddr::V6(std::net::Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    ];

    #[test]
    fn load_balancer_addresses_take_precedence_over_external_ips() {
        let service = json!({
            "spec": {"externalIPs": ["203.0.113.9"]},
            "status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}, {"hostname": "lb.example.com"}, {}]}},
        });
        let both = [
            PublishedAddress::Ip("203.0.113.1".parse().unwrap()),
            PublishedAddress::Hostname("lb.example.com".into()),
        ];
        let read = |service| published(Some(&serde_json::from_value(service).unwrap()), &NODE);
        assert_eq!(read(service.clone()), Report::Published(both.into()));
        let mut waiting = service;
        waiting["status"] = json!({});
        let external = [PublishedAddress::Ip("203.0.113.9".parse().unwrap())];
        assert_eq!(read(waiting), Report::Published(external.into()));
        assert_eq!(published(None, &NODE), Report::Published([].into()));
    }

    /// A LoadBalancer Service that has no address yet does not fall back to the node's.
    #[test]
    fn a_node_port_service_publishes_the_node_addresses() {
        let read = |kind: &str, external: &[&str]| {
            let service = json!({"spec": {"type": kind, "externalIPs": external}});
            published(Some(&serde_json::from_value(service).unwrap()), &NODE)
        };
        let ips = |ips: &[IpAddr]| Report::Published(ips.iter().copied().map(PublishedAddress::Ip).collect());
        assert_eq!(read("NodePort", &[]), ips(&NODE));
        assert_eq!(read("NodePort", &["203.0.113.9"]), ips(&["203.0.113.9".parse().unwrap()]));
        assert_eq!((read("LoadBalancer", &[]), read("ClusterIP", &[])), (ips(&[]), ips(&[])));
    }
}
