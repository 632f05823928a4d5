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

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AddressPlan {
    /// The addresses to bind, in order and without duplicates.
    pub(crate) bind: Vec<IpAddr>,
    /// The addresses to bind that the spec requests by value.
    pub(crate) requested: Vec<IpAddr>,
    /// Requested addresses that were assigned to another Gateway. They are not bound.
    pub(crate) conflicting: Vec<IpAddr>,
    /// Requested addresses that no Service of the Gateway's fleet has, or that are in `of_unbound_family`.
    pub(crate) missing: Vec<IpAddr>,
    /// Published addresses of an IP family that the Gateway does not bind. They are not listed.
    pub(crate) of_unbound_family: Vec<IpAddr>,
    /// Where clients reach the Gateway, in order and without duplicates.
    pub(crate) reachable: Vec<ReachableAddress>,
    /// Whether any entry requests a routability. The status then shows it for every address.
    pub(crate) requests_routability: bool,
    /// Whether it is still unknown if some entry can be satisfied.
    pub(crate) is_pending: bool,
    /// Entries with an unsupported type or value. They make the Gateway invalid.
    pub(crate) unsupported: Vec<Finding>,
    /// Entries whose routability cannot be satisfied. They are skipped.
    pub(crate) unassigned: Vec<Finding>,
}

/// An address at which clients reach a Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReachableAddress {
    pub(crate) at: AddressLocation,
    /// The routability shown in the status.
    pub(crate) routability: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AddressLocation {
    /// A locally bound address, provided that this machine has it.
    Local(IpAddr),
    /// The address of a load balancer or Service in front of the proxy.
    Published(PublishedAddress),
}

/// The conformance suite's routability. An implementation that claims routability must satisfy it, and no other
/// value with its prefix (GEP-5093).
const CONFORMANCE_ROUTABILITY: &str = "testing.x-k8s.io/sentinel";

/// The routability of an entry, if it is supported. Empty means unspecified.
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
        let (defaults, mut published) = match fleet.as_ref() {
            Some(fleet) => {
                let assigned =
                    view.default_addresses(&self.gateway).into_iter().filter(|ip| !ip.is_unspecified());
                let assigned = || assigned.map(PublishedAddress::Ip).collect();
                let reachable =
                    view.fleet_addresses(fleet).map_or_else(assigned, <[PublishedAddress]>::to_vec);
                (settings.wildcards(view.fleet_wildcards(fleet)), Some(reachable))
            }
            None => {
                let mut defaults = view.default_addresses(&self.gateway);
                defaults.retain(|address| settings.admits(address));
                (defaults, view.published().map(<[PublishedAddress]>::to_vec))
            }
        };
        let of_unbound_family =
            published.as_mut().map(|all| remove_unbound_families(all, &defaults)).unwrap_or_default();
        let sources = AddressSources {
            defaults,
            in_fleet: fleet.is_some(),
            published,
            conflicting: view.conflicting_addresses(&self.gateway),
            in_cluster: view.cluster_ips(&self.gateway),
            requested_ips: gateway.spec.addresses.iter().filter_map(GatewayAddress::ip).collect(),
            has_cluster: view.engine().source != Source::Files,
        };
        let requests_routability = gateway.spec.addresses.iter().any(|address| address.routability.is_some());
        // The fleet's addresses are unknown until it has a Service.
        let is_pending = fleet.as_ref().as_ref().is_some_and(|fleet| view.fleet_addresses(fleet).is_none());
        let mut plan =
            AddressPlan { of_unbound_family, requests_routability, is_pending, ..AddressPlan::default() };
        for (index, address) in gateway.spec.addresses.iter().enumerate() {
            plan.add(&sources, address, &FieldPath::of("spec").field("addresses").index(index));
        }
        if gateway.spec.addresses.is_empty() {
            plan.add_defaults(&sources, "");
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

/// Whether one of the `bound` addresses has the IP family of `ip`.
fn has_family(bound: &[IpAddr], ip: IpAddr) -> bool {
    bound.iter().any(|bound| bound.is_ipv4() == ip.is_ipv4())
}

/// Removes and returns the addresses of IP families that are not bound. Kubernetes does not translate between
/// families, so DNS records for them would lead nowhere.
fn remove_unbound_families(published: &mut Vec<PublishedAddress>, bound: &[IpAddr]) -> Vec<IpAddr> {
    let mut of_unbound_family = Vec::new();
    published.retain(|address| match address {
        PublishedAddress::Ip(ip) if !has_family(bound, *ip) => {
            of_unbound_family.push(*ip);
            false
        }
        _ => true,
    });
    of_unbound_family
}

/// The addresses available to a Gateway.
struct AddressSources<'a> {
    /// The addresses to bind if the spec requests none.
    defaults: Vec<IpAddr>,
    /// The external addresses of the defaults, if clients do not reach them directly.
    published: Option<Vec<PublishedAddress>>,
    /// Whether a fleet serves the Gateway. The spec then does not affect what is bound.
    in_fleet: bool,
    /// Requested addresses that another Gateway has.
    conflicting: &'a [IpAddr],
    /// The addresses of the Gateway's own Services. `None` while unknown.
    in_cluster: Option<&'a [IpAddr]>,
    /// The addresses that the spec requests by value.
    requested_ips: Vec<IpAddr>,
    /// Whether the source is a cluster, so that Services exist.
    has_cluster: bool,
}

impl AddressSources<'_> {
    /// The published addresses that satisfy an entry: all of its type if it has no value.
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
        self.published.iter().flatten().filter(satisfies).cloned().collect()
    }
}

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
    /// Source: `GatewaySpec.addresses`, GEP-5093: each entry is evaluated independently.
    fn add(&mut self, sources: &AddressSources<'_>, address: &GatewayAddress, path: &FieldPath) {
        let reject = |message: String| Finding::new(&ADDRESS_UNSUPPORTED, path.clone(), message);
        let published = sources.published(address);
        if address.address_type != AddressType::IpAddress && published.is_empty() {
            self.unsupported
                .push(reject(format!("addresses of type {} are not supported", address.address_type)));
            return;
        }
        let routability = match routability(address) {
            Some(CLUSTER_ROUTABILITY) => return self.add_in_cluster(sources, address, path),
            Some(routability) => routability,
            None => {
                let requested = address.routability.as_deref().unwrap_or_default();
                return self
                    .skip(path, format!("{path} requests routability {requested}, which is not supported"));
            }
        };
        if !published.is_empty() {
            self.bind.extend(&sources.defaults);
            self.reachable.extend(
                published
                    .into_iter()
                    .map(|at| ReachableAddress { at: AddressLocation::Published(at), routability }),
            );
            return;
        }
        match address.value.as_deref() {
            None | Some("") => self.add_defaults(sources, routability),
            Some(value) => match value.parse() {
                Ok(address) if sources.conflicting.contains(&address) => self.conflicting.push(address),
                Ok(address) if sources.in_fleet || self.of_unbound_family.contains(&address) => {
                    self.missing.push(address);
                }
                // The entry requests no routability, so the status shows the actual one.
                Ok(address) if sources.in_cluster.unwrap_or_default().contains(&address) => {
                    self.bind.extend(&sources.defaults);
                    self.reachable.push(ReachableAddress {
                        at: AddressLocation::Local(address),
                        routability: CLUSTER_ROUTABILITY,
                    });
                }
                Ok(address) => {
                    self.bind.push(address);
                    self.requested.push(address);
                    self.reachable
                        .push(ReachableAddress { at: AddressLocation::Local(address), routability });
                }
                Err(_) => self.unsupported.push(reject(format!("{value:?} is not an IP address"))),
            },
        }
    }

    /// Satisfies cluster routability with the cluster IP of one of the Gateway's own Services, which forwards to
    /// the bound address.
    fn add_in_cluster(&mut self, sources: &AddressSources<'_>, address: &GatewayAddress, path: &FieldPath) {
        let Some(cluster_ips) = sources.in_cluster else {
            self.is_pending |= sources.has_cluster;
            if !sources.has_cluster {
                self.skip(path, format!("{path} requests a cluster address, but there is no cluster"));
            }
            return;
        };
        let mut served = cluster_ips.iter().filter(|ip| has_family(&sources.defaults, **ip));
        let found = match address.is_unspecified() {
            true => served.find(|ip| !sources.requested_ips.contains(ip)),
            false => served.find(|ip| address.ip() == Some(**ip)),
        };
        match found {
            Some(ip) => {
                self.bind.extend(&sources.defaults);
                self.reachable.push(ReachableAddress {
                    at: AddressLocation::Local(*ip),
                    routability: CLUSTER_ROUTABILITY,
                });
            }
            None => {
                self.skip(path, format!("{path} requests an address that no Service of the Gateway has"));
            }
        }
    }

    fn skip(&mut self, path: &FieldPath, message: String) {
        self.unassigned.push(Finding::new(&ADDRESSES_PARTLY_ASSIGNED, path.clone(), message));
    }

    fn add_defaults(&mut self, sources: &AddressSources<'_>, routability: &'static str) {
        self.bind.extend(&sources.defaults);
        let locations: Vec<AddressLocation> = match &sources.published {
            Some(published) => published.iter().cloned().map(AddressLocation::Published).collect(),
            None => sources.defaults.iter().copied().map(AddressLocation::Local).collect(),
        };
        self.reachable.extend(locations.into_iter().map(|at| ReachableAddress { at, routability }));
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
    /// It is bound on every address that this machine has.
    Bound,
    /// The engine has not reported on every address yet.
    AwaitingConfirmation,
    /// No proxy is running that could bind it.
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
        if let Some(pending_message) =
            fleet.as_ref().as_ref().and_then(|fleet| view.fleet_pending_reason(fleet))
        {
            return BindState::AwaitingProxy(Arc::clone(pending_message));
        }
        let (mut errors, mut engine_errors, mut pending, mut bound) = (Vec::new(), None, false, false);
        for ip in &plan.bind {
            let address = BindAddress { ip: *ip, port: self.port, transport: self.transport };
            match view.bind_outcome(fleet.as_ref().as_ref(), address) {
                None => pending = true,
                Some(BindOutcome::Bound) => bound = true,
                // Not the listener's fault: the other addresses are served, and the Gateway's status reports it.
                Some(BindOutcome::Failed { failure: BindFailure::NotLocal, .. }) => {}
                Some(BindOutcome::Failed { failure: BindFailure::Refused, message }) => {
                    engine_errors = Some(message);
                }
                Some(BindOutcome::Failed { message, .. }) => errors.push(message),
            }
        }
        if let Some(message) = engine_errors.filter(|_| errors.is_empty()) {
            return BindState::Rejected(message.to_string());
        }
        match (errors.is_empty(), pending, bound) {
            (false, _, _) => BindState::Unavailable(errors.join("; ")),
            (true, true, _) => BindState::AwaitingConfirmation,
            (true, false, true) => BindState::Bound,
            (true, false, false) => BindState::NoAddress,
        }
    }
}
