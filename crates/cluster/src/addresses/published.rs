//! `--publish-service`: reports the external addresses of a Service as the Gateways' addresses.
//!
//! In embedded mode, the proxy runs inside the controller's process, and Gateways show the addresses of its node by
//! default. If clients come through a load balancer, those addresses are of no use to them. The operator then names the
//! load balancer's Service with this option.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::{LoadBalancerIngress, Service};
use kube::Client;
use kube::core::ApiResource;
use portcullis_store::{PublishedAddress, Report};
use tokio::sync::watch::Receiver;

use crate::collection::Collection;
use crate::watch;

/// Watches the Service named by `--publish-service` on the current runtime, until the receiver is dropped. `node_ips`
/// are this node's addresses, which are published for a `NodePort` Service.
///
/// The value is `None` until the API server has responded. A deleted Service publishes no addresses.
#[must_use]
pub fn watch_published(
    client: Client,
    (namespace, name): (&str, &str),
    node_ips: Vec<IpAddr>,
) -> Receiver<Option<Report>> {
    let services = Collection::new(client, Some(namespace), &ApiResource::erase::<Service>(&()));
    let subject = format!("the published Service {namespace}/{name}");
    watch::single_object(services, name, subject, move |service: Option<Service>| {
        published_report(service.as_ref(), &node_ips)
    })
}

/// The report of a Service's external addresses, which is empty if the Service does not exist.
fn published_report(service: Option<&Service>, node_ips: &[IpAddr]) -> Report {
    let addresses = service.map_or_else(Vec::new, |service| external_addresses(service, node_ips));
    Report::Published(addresses.into())
}

/// A Service's external addresses: those of its load balancer, else its external IPs, else the node's for a
/// `NodePort` Service.
///
/// Source: `Service.status.loadBalancer.ingress`, `Service.spec.externalIPs`, `Service.spec.type`.
pub(crate) fn external_addresses(service: &Service, node_ips: &[IpAddr]) -> Vec<PublishedAddress> {
    let ingress = service
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref()?.ingress.as_deref())
        .unwrap_or_default();
    let balancer_addresses: Vec<PublishedAddress> = ingress.iter().filter_map(ingress_address).collect();
    if !balancer_addresses.is_empty() {
        return balancer_addresses;
    }

    let Some(spec) = &service.spec else { return Vec::new() };
    let external_ips = spec.external_ips.as_deref().unwrap_or_default();
    let external: Vec<PublishedAddress> =
        external_ips.iter().filter_map(|ip| ip.parse().ok()).map(PublishedAddress::Ip).collect();
    if !external.is_empty() {
        return external;
    }

    if spec.type_.as_deref() != Some("NodePort") {
        return Vec::new();
    }
    // A node port is open only for the IP families of its Service.
    let is_open = |ip: &IpAddr| {
        let family = if ip.is_ipv4() { "IPv4" } else { "IPv6" };
        spec.ip_families.as_ref().is_none_or(|families| families.iter().any(|listed| listed == family))
    };
    node_ips.iter().copied().filter(is_open).map(PublishedAddress::Ip).collect()
}

/// The IP address of a load balancer's entry, or else its hostname.
fn ingress_address(entry: &LoadBalancerIngress) -> Option<PublishedAddress> {
    if let Some(ip) = entry.ip.as_ref().and_then(|ip| ip.parse().ok()) {
        return Some(PublishedAddress::Ip(ip));
    }
    let hostname = entry.hostname.as_deref().filter(|name| !name.is_empty())?;
    Some(PublishedAddress::Hostname(hostname.into()))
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
        let read = |service| published_report(Some(&serde_json::from_value(service).unwrap()), &NODE);
        assert_eq!(read(service.clone()), Report::Published(both.into()));
        let mut waiting = service;
        waiting["status"] = json!({});
        let external = [PublishedAddress::Ip("203.0.113.9".parse().unwrap())];
        assert_eq!(read(waiting), Report::Published(external.into()));
        assert_eq!(published_report(None, &NODE), Report::Published([].into()));
    }

    /// A LoadBalancer Service that has no address yet does not fall back to the node's.
    #[test]
    fn a_node_port_service_publishes_the_node_addresses() {
        let read = |kind: &str, external: &[&str]| {
            let service = json!({"spec": {"type": kind, "externalIPs": external}});
            published_report(Some(&serde_json::from_value(service).unwrap()), &NODE)
        };
        let ips = |ips: &[IpAddr]| Report::Published(ips.iter().copied().map(PublishedAddress::Ip).collect());
        assert_eq!(read("NodePort", &[]), ips(&NODE));
        assert_eq!(read("NodePort", &["203.0.113.9"]), ips(&["203.0.113.9".parse().unwrap()]));
        assert_eq!((read("LoadBalancer", &[]), read("ClusterIP", &[])), (ips(&[]), ips(&[])));
    }
}
