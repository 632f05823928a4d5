//! Makes up the addresses that a cluster would assign to Gateways.
//!
//! In a cluster, each Gateway gets a *fleet* of proxies behind a Service, and the controller reports that Service's
//! addresses. `check --for cluster` has no cluster to ask. It assumes that a Gateway gets the addresses that it
//! requests, plus one address of each IP family.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portcullis_api::gateway::{AddressType, GatewayAddress};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{Change, PublishedAddress, Report, Store};

/// The addresses that every Gateway is assumed to get. They are reserved for documentation (RFC 5737, RFC 3849). Each
/// fleet has its own network namespace, so all can share them.
const ASSIGNED_IPS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];
/// The addresses that a fleet binds in a dual-stack cluster. The cluster is assumed to be dual-stack if a Gateway
/// requests an IPv6 address.
const DUAL_STACK: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
/// The name that is assumed for a requested address of type Hostname without a value.
const ASSIGNED_NAME: &str = "gateway.invalid";

/// What the controller would report once every Gateway has its Service.
pub(super) fn reports(store: &Store) -> Vec<Change> {
    let mut addresses_by_fleet: BTreeMap<ObjectKey, Vec<PublishedAddress>> = BTreeMap::new();
    let mut reports = Vec::new();
    for object in store.list(Kind::Gateway) {
        let Object::Gateway(gateway) = object else { continue };
        let addresses = &gateway.spec.addresses;
        let ips: Vec<IpAddr> = addresses.iter().filter_map(GatewayAddress::ip).chain(ASSIGNED_IPS).collect();
        let mut published: Vec<_> = ips.iter().copied().map(PublishedAddress::Ip).collect();
        for address in addresses.iter().filter(|address| address.address_type == AddressType::Hostname) {
            published
                .push(PublishedAddress::Hostname(address.value.as_deref().unwrap_or(ASSIGNED_NAME).into()));
        }
        let requests_ipv6 = addresses.iter().filter_map(GatewayAddress::ip).any(|ip| ip.is_ipv6());
        // A fleet normally belongs to its Gateway, but with `mergeGateways` it belongs to the GatewayClass. Report the
        // addresses for both, so that it does not matter which applies.
        let class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str());
        for fleet in [object.key(), class] {
            if requests_ipv6 {
                reports.push(Report::FleetWildcards(fleet.clone(), DUAL_STACK.into()));
            }
            addresses_by_fleet.entry(fleet).or_default().extend(published.iter().cloned());
        }
        reports.push(Report::InCluster(object.key(), ips.into()));
    }

    reports.extend(
        addresses_by_fleet
            .into_iter()
            .map(|(fleet, addresses)| Report::FleetAddresses(fleet, addresses.into())),
    );
    reports.into_iter().map(Change::Report).collect()
}
