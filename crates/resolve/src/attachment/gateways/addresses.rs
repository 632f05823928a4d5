//! The addresses of a Gateway: those requested, those assigned, and whether they are bound.
//!
//! A fleet is the set of proxy pods that serves a Gateway. A *published* address is that of a load balancer or
//! Service in front of the proxy.
//!
//! A *routability* (GEP-5093) says from where an address must be reachable. `Cluster` is satisfied by the cluster IP of
//! one of the Gateway's own Services.

use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::gateway::{AddressType, CLUSTER_ROUTABILITY, GatewayAddress};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{BindAddress, Transport};
use portcullis_store::{BindFailure, BindOutcome, PublishedAddress};

use super::FleetOf;
use crate::base::causes::{ADDRESS_UNSUPPORTED, ADDRESSES_PARTLY_ASSIGNED};
use crate::base::engine::Source;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::envoy_proxy::SettingsOf;

/// Query: resolves a Gateway's `spec.addresses`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Addresses {
    pub(crate) gateway: ObjectKey,
}

/// What a Gateway binds and where clients reach it. An *entry* is an element of `spec.addresses`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AddressPlan {
    /// The addresses to bind, in order and without duplicates.
    pub(crate) bind: Vec<IpAddr>,
    /// The addresses to bind that the spec requests by value.
    pub(crate) requested: Vec<IpAddr>,
    /// Requested addresses that were assigned to another Gateway. They are not bound.
    pub(crate) conflicting: Vec<IpAddr>,
    /// Requested addresses at which the Gateway cannot be reached: no Service of its fleet has them, or they are in
    /// `unbound_family_addresses`.
    pub(crate) missing: Vec<IpAddr>,
    /// Published addresses of an IP family that the Gateway does not bind. They are left out of `reachable`.
    pub(crate) unbound_family_addresses: Vec<IpAddr>,
    /// Where clients reach the Gateway, in order and without duplicates.
    pub(crate) reachable: Vec<ReachableAddress>,
    /// Whether any entry requests a routability. The status then shows it for every address.
    pub(crate) requests_routability: bool,
    /// Whether the plan awaits a report from the cluster: the addresses of the fleet, or the cluster IPs that an entry
    /// with `Cluster` routability needs.
    pub(crate) is_pending: bool,
    /// Entries with an unsupported type or value. They make the Gateway invalid.
    pub(crate) unsupported: Vec<Finding>,
    /// Entries whose routability cannot be satisfied. They are skipped.
    pub(crate) unassigned: Vec<Finding>,
}

/// An address at which clients reach a Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReachableAddress {
    pub(crate) location: AddressLocation,
    /// The routability shown in the status.
    pub(crate) routability: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AddressLocation {
    /// An address that the Gateway binds, provided that this machine has it. The cluster IP of one of the Gateway's own
    /// Services is also listed this way, though it is not bound itself.
    Local(IpAddr),
    /// The address of a load balancer or Service in front of the proxy.
    Published(PublishedAddress),
}

/// A routability that exists only for the conformance suite. GEP-5093 requires an implementation that supports
/// routability to accept this value, and to treat every other value under `testing.x-k8s.io/` as unsupported.
const CONFORMANCE_ROUTABILITY: &str = "testing.x-k8s.io/sentinel";

/// The routability that an entry requests: the empty string if it requests none, and `None` if it is unsupported.
fn routability(address: &GatewayAddress) -> Option<&'static str> {
    match address.routability.as_deref().unwrap_or_default() {
        "" => Some(""),
        CLUSTER_ROUTABILITY => Some(CLUSTER_ROUTABILITY),
        CONFORMANCE_ROUTABILITY => Some(CONFORMANCE_ROUTABILITY),
        _ => None,
    }
}

impl Query for Addresses {
    type Value = AddressPlan;

    fn compute(&self, view: &View<'_>) -> AddressPlan {
        let Some(gateway) = view.gateway(&self.gateway) else { return AddressPlan::default() };
        let settings = view.get(&SettingsOf { gateway: self.gateway.clone() });
        let fleet = view.get(&FleetOf { gateway: self.gateway.clone() });

        // `defaults` is what to bind if the spec requests no address, and `published` is where clients then reach it.
        let mut defaults;
        let mut published;
        if let Some(fleet) = fleet.as_ref() {
            published = Some(fleet_published_addresses(view, &self.gateway, fleet));
            defaults = settings.wildcards(view.fleet_wildcards(fleet));
        } else {
            defaults = view.default_addresses(&self.gateway);
            defaults.retain(|address| settings.admits(address));
            published = view.published().map(<[PublishedAddress]>::to_vec);
        }
        let unbound_family_addresses = match &mut published {
            Some(published) => remove_unbound_families(published, &defaults),
            None => Vec::new(),
        };
        let sources = AddressSources {
            defaults,
            in_fleet: fleet.is_some(),
            published,
            conflicting: view.conflicting_addresses(&self.gateway),
            cluster_ips: view.cluster_ips(&self.gateway),
            requested_ips: gateway.spec.addresses.iter().filter_map(GatewayAddress::ip).collect(),
            has_cluster: view.engine().source != Source::Files,
        };

        let requests_routability = gateway.spec.addresses.iter().any(|address| address.routability.is_some());
        let is_pending = match fleet.as_ref() {
            // The fleet's addresses are unknown until it has a Service.
            Some(fleet) => view.fleet_addresses(fleet).is_none(),
            None => false,
        };
        let mut plan = AddressPlan {
            unbound_family_addresses,
            requests_routability,
            is_pending,
            ..AddressPlan::default()
        };
        for (index, address) in gateway.spec.addresses.iter().enumerate() {
            plan.add(&sources, address, &FieldPath::of("spec").field("addresses").index(index));
        }
        if gateway.spec.addresses.is_empty() {
            let unspecified_routability = "";
            plan.add_defaults(&sources, unspecified_routability);
        }

        if sources.in_fleet {
            plan.bind = sources.defaults; // a fleet always binds the wildcard addresses
        }
        plan.bind = deduplicated(&plan.bind);
        plan.requested = deduplicated(&plan.requested);
        plan.reachable = deduplicated(&plan.reachable);
        plan
    }
}

/// The published addresses of a Gateway that `fleet` serves. These are the addresses of the fleet. Until those are
/// known, the Gateway's default addresses stand in for them, except for wildcard addresses, which no client can reach.
fn fleet_published_addresses(
    view: &View<'_>,
    gateway: &ObjectKey,
    fleet: &ObjectKey,
) -> Vec<PublishedAddress> {
    let default_addresses = view.default_addresses(gateway);
    match view.fleet_addresses(fleet) {
        Some(addresses) => addresses.to_vec(),
        None => default_addresses
            .into_iter()
            .filter(|ip| !ip.is_unspecified())
            .map(PublishedAddress::Ip)
            .collect(),
    }
}

/// Whether one of the `bound` addresses has the IP family of `ip`.
fn has_family(bound: &[IpAddr], ip: IpAddr) -> bool {
    bound.iter().any(|bound| bound.is_ipv4() == ip.is_ipv4())
}

/// Removes and returns the published addresses of IP families that are not bound. Kubernetes does not translate between
/// IPv4 and IPv6, so traffic to such an address would never reach the proxy. It must not get into DNS records.
fn remove_unbound_families(published: &mut Vec<PublishedAddress>, bound: &[IpAddr]) -> Vec<IpAddr> {
    let mut unbound_family_addresses = Vec::new();
    published.retain(|address| match address {
        PublishedAddress::Ip(ip) if !has_family(bound, *ip) => {
            unbound_family_addresses.push(*ip);
            false
        }
        _ => true,
    });
    unbound_family_addresses
}

/// The addresses available to a Gateway.
struct AddressSources<'a> {
    /// The addresses to bind if the spec requests none.
    defaults: Vec<IpAddr>,
    /// The published addresses that forward to `defaults`. `None` if clients reach `defaults` directly.
    published: Option<Vec<PublishedAddress>>,
    /// Whether a fleet serves the Gateway. The spec then does not affect what is bound.
    in_fleet: bool,
    /// Requested addresses that another Gateway has.
    conflicting: &'a [IpAddr],
    /// The addresses of the Gateway's own Services. `None` while unknown.
    cluster_ips: Option<&'a [IpAddr]>,
    /// The addresses that the spec requests by value.
    requested_ips: Vec<IpAddr>,
    /// Whether the source is a cluster, so that Services exist.
    has_cluster: bool,
}

impl AddressSources<'_> {
    /// The published addresses that satisfy an entry of `spec.addresses`.
    ///
    /// An entry with a value is satisfied by that address alone. An entry without a value is satisfied by every published
    /// address of its type. If that type is `IPAddress`, published hostnames satisfy the entry too.
    fn published(&self, address: &GatewayAddress) -> Vec<PublishedAddress> {
        let value = address.value.as_deref().unwrap_or_default();
        let satisfies = |published: &&PublishedAddress| match (published, &address.address_type) {
            (PublishedAddress::Ip(ip), AddressType::IpAddress) => {
                value.is_empty() || value.parse() == Ok(*ip)
            }
            (PublishedAddress::Hostname(_), AddressType::IpAddress) => value.is_empty(),
            (PublishedAddress::Hostname(name), AddressType::Hostname) => {
                value.is_empty() || name.eq_ignore_ascii_case(value)
            }
            _ => false,
        };
        self.published.as_deref().unwrap_or_default().iter().filter(satisfies).cloned().collect()
    }
}

/// Keeps the first of equal items, in their original order.
fn deduplicated<T: Clone + PartialEq>(items: &[T]) -> Vec<T> {
    let mut unique = Vec::with_capacity(items.len());
    for item in items {
        if !unique.contains(item) {
            unique.push(item.clone());
        }
    }
    unique
}

impl AddressPlan {
    /// Adds the entry at `path` of `spec.addresses` to the plan.
    ///
    /// Source: `GatewaySpec.addresses`, GEP-5093: each entry is evaluated independently.
    fn add(&mut self, sources: &AddressSources<'_>, address: &GatewayAddress, path: &FieldPath) {
        let published = sources.published(address);

        // Only an IP address can be bound. An entry of another type is supported only if a published address satisfies it.
        if address.address_type != AddressType::IpAddress && published.is_empty() {
            self.reject(path, format!("addresses of type {} are not supported", address.address_type));
            return;
        }

        let Some(routability) = routability(address) else {
            let requested = address.routability.as_deref().unwrap_or_default();
            self.skip(path, format!("{path} requests routability {requested}, which is not supported"));
            return;
        };
        if routability == CLUSTER_ROUTABILITY {
            self.add_cluster_routable(sources, address, path);
            return;
        }

        // The entry asks for an address in front of the proxy. Traffic to it is forwarded to the default addresses.
        if !published.is_empty() {
            self.bind.extend(&sources.defaults);
            let locations = published.into_iter().map(AddressLocation::Published);
            self.reachable.extend(locations.map(|location| ReachableAddress { location, routability }));
            return;
        }

        match address.value.as_deref() {
            None | Some("") => self.add_defaults(sources, routability),
            Some(value) => match value.parse() {
                Ok(ip) => self.add_requested_ip(sources, ip, routability),
                Err(_) => self.reject(path, format!("{value:?} is not an IP address")),
            },
        }
    }

    /// Adds an address that an entry requests by value, and that is not among the published ones.
    fn add_requested_ip(&mut self, sources: &AddressSources<'_>, ip: IpAddr, routability: &'static str) {
        if sources.conflicting.contains(&ip) {
            self.conflicting.push(ip);
        } else if sources.in_fleet || self.unbound_family_addresses.contains(&ip) {
            self.missing.push(ip);
        } else if sources.cluster_ips.unwrap_or_default().contains(&ip) {
            // The address is a cluster IP. The status shows it with `Cluster` routability, though the entry did not ask for that.
            self.add_cluster_ip(sources, ip);
        } else {
            self.bind.push(ip);
            self.requested.push(ip);
            self.reachable.push(ReachableAddress { location: AddressLocation::Local(ip), routability });
        }
    }

    /// Satisfies cluster routability with the cluster IP of one of the Gateway's own Services, which forwards to
    /// the bound address.
    fn add_cluster_routable(
        &mut self,
        sources: &AddressSources<'_>,
        address: &GatewayAddress,
        path: &FieldPath,
    ) {
        let Some(cluster_ips) = sources.cluster_ips else {
            // In a cluster, the Gateway's Services are just not known yet. Without a cluster there will never be any.
            if sources.has_cluster {
                self.is_pending = true;
            } else {
                self.skip(path, format!("{path} requests a cluster address, but there is no cluster"));
            }
            return;
        };

        let mut candidates = cluster_ips.iter().filter(|ip| has_family(&sources.defaults, **ip));
        let cluster_ip = if address.is_unspecified() {
            // Addresses that other entries request by value are left to those entries.
            candidates.find(|ip| !sources.requested_ips.contains(ip))
        } else {
            candidates.find(|ip| address.ip() == Some(**ip))
        };
        match cluster_ip {
            Some(ip) => self.add_cluster_ip(sources, *ip),
            None => {
                self.skip(path, format!("{path} requests an address that no Service of the Gateway has"));
            }
        }
    }

    /// Lists a Service's cluster IP as reachable, and binds the default addresses to which the Service forwards.
    fn add_cluster_ip(&mut self, sources: &AddressSources<'_>, ip: IpAddr) {
        self.bind.extend(&sources.defaults);
        self.reachable.push(ReachableAddress {
            location: AddressLocation::Local(ip),
            routability: CLUSTER_ROUTABILITY,
        });
    }

    /// Reports an entry that makes the Gateway invalid.
    fn reject(&mut self, path: &FieldPath, message: String) {
        self.unsupported.push(Finding::new(&ADDRESS_UNSUPPORTED, path.clone(), message));
    }

    /// Reports an entry that cannot be satisfied. The other entries still apply.
    fn skip(&mut self, path: &FieldPath, message: String) {
        self.unassigned.push(Finding::new(&ADDRESSES_PARTLY_ASSIGNED, path.clone(), message));
    }

    /// Binds the default addresses. Clients reach them at `sources.published`, or directly if that is `None`.
    fn add_defaults(&mut self, sources: &AddressSources<'_>, routability: &'static str) {
        self.bind.extend(&sources.defaults);
        let locations: Vec<AddressLocation> = match &sources.published {
            Some(published) => published.iter().cloned().map(AddressLocation::Published).collect(),
            None => sources.defaults.iter().copied().map(AddressLocation::Local).collect(),
        };
        self.reachable
            .extend(locations.into_iter().map(|location| ReachableAddress { location, routability }));
    }
}

/// Query: whether the engine has bound a port of a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BindStateOf {
    pub(crate) gateway: ObjectKey,
    pub(crate) port: u16,
    pub(crate) transport: Transport,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BindState {
    /// The port is bound on each of the Gateway's addresses that this machine has.
    Bound,
    /// The engine has not reported on every address yet.
    AwaitingConfirmation,
    /// No proxy is running that could bind the port. Holds the reason.
    AwaitingProxy(Arc<str>),
    /// The engine rejected the port's configuration.
    Rejected(String),
    /// On at least one address the port is in use or not permitted.
    Unavailable(String),
    /// The Gateway has no address, or this machine has none of the requested ones.
    NoAddress,
}

impl Query for BindStateOf {
    type Value = BindState;

    fn compute(&self, view: &View<'_>) -> BindState {
        let plan = view.get(&Addresses { gateway: self.gateway.clone() });
        let fleet = view.get(&FleetOf { gateway: self.gateway.clone() });
        let fleet = Option::as_ref(&fleet);
        if let Some(pending_message) = fleet.and_then(|fleet| view.fleet_pending_reason(fleet)) {
            return BindState::AwaitingProxy(Arc::clone(pending_message));
        }

        let mut bind_errors = Vec::new();
        let mut engine_error = None;
        let mut is_any_pending = false;
        let mut is_any_bound = false;
        for ip in &plan.bind {
            let address = BindAddress { ip: *ip, port: self.port, transport: self.transport };
            match view.bind_outcome(fleet, address) {
                None => is_any_pending = true,
                Some(BindOutcome::Bound) => is_any_bound = true,
                // This machine does not have the address. That is reported on the Gateway and not on the listener, which is still
                // served on the other addresses.
                Some(BindOutcome::Failed { failure: BindFailure::NotLocal, .. }) => {}
                Some(BindOutcome::Failed { failure: BindFailure::Refused, message }) => {
                    engine_error = Some(message);
                }
                Some(BindOutcome::Failed { message, .. }) => bind_errors.push(message),
            }
        }

        if !bind_errors.is_empty() {
            BindState::Unavailable(bind_errors.join("; "))
        } else if let Some(message) = engine_error {
            BindState::Rejected(message.to_string())
        } else if is_any_pending {
            BindState::AwaitingConfirmation
        } else if is_any_bound {
            BindState::Bound
        } else {
            BindState::NoAddress
        }
    }
}
