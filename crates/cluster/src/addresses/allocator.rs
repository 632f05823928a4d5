//! [`AddressAllocator`]: assigns pool addresses to Gateways.
//!
//! The allocator does no I/O. It returns its decisions as *reports*: facts that the store keeps beside the objects, and
//! from which the Gateways' statuses are computed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::gateway::{AddressType, Gateway, GatewayAddress};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{Change, ChangeSet, Report, ReportKey, Store};

use super::pool::{AddressPool, Family, claim_next_free};
use crate::{Observation, ObservedObject};

/// Assigns a stable, dedicated address to each of our Gateways that needs one.
///
/// A Gateway keeps its addresses for its lifetime. After a restart they are recovered from its status. A new Gateway gets
/// the lowest free address. An address is not free if the spec or the status of any Gateway has it, even a Gateway of
/// another controller.
///
/// Among the replicas of the controller, only the elected leader allocates. The others take the addresses from the
/// statuses that the leader writes.
#[derive(Debug)]
pub struct AddressAllocator {
    pool: AddressPool,
    controllers: Vec<Arc<str>>,
    /// The addresses in each Gateway's status.
    in_status: BTreeMap<ObjectKey, Vec<IpAddr>>,
    /// The allocated addresses, as last reported.
    allocated: BTreeMap<ObjectKey, Arc<[IpAddr]>>,
    /// Addresses named in a Gateway's spec but allocated to another Gateway, as last reported.
    conflicts: BTreeMap<ObjectKey, Arc<[IpAddr]>>,
}

impl AddressAllocator {
    /// Creates an empty allocator. `controllers` are the `controllerName`s of our classes.
    #[must_use]
    pub fn new(pool: AddressPool, controllers: Vec<Arc<str>>) -> AddressAllocator {
        AddressAllocator {
            pool,
            controllers,
            in_status: BTreeMap::new(),
            allocated: BTreeMap::new(),
            conflicts: BTreeMap::new(),
        }
    }

    /// Records the addresses in Gateways' statuses. Returns whether any changed.
    pub fn observe(&mut self, observations: &[Observation]) -> bool {
        let mut changed = false;
        for Observation { key, held: observed } in observations {
            if key.kind != Kind::Gateway {
                continue;
            }

            let addresses = status_addresses(observed.as_ref());
            if addresses.is_empty() {
                changed |= self.in_status.remove(key).is_some();
            } else {
                let previous = self.in_status.insert(key.clone(), addresses.clone());
                changed |= previous.as_ref() != Some(&addresses);
            }
        }
        changed
    }

    /// Whether these changes can affect the allocation.
    #[must_use]
    pub fn is_affected_by(changes: &ChangeSet) -> bool {
        changes.objects.iter().any(|key| matches!(key.kind, Kind::Gateway | Kind::GatewayClass))
    }

    /// Recomputes the allocation and returns the reports that changed.
    ///
    /// Call this only once all Gateways have been loaded. Otherwise the address of a Gateway that is not loaded yet looks
    /// free, and may be given to another Gateway.
    pub fn update(&mut self, store: &Store, is_leader: bool) -> Vec<Change> {
        let requests = AddressRequests::collect(store, &self.controllers);
        let allocated = self.allocate(&requests, is_leader);
        let conflicts = find_conflicts(&requests, &allocated);

        // `Allotted` is what a Gateway was allocated; `Taken` is what its spec names but another Gateway has.
        let mut changes = Vec::new();
        diff_reports(&self.allocated, &allocated, Report::Allotted, ReportKey::Allotted, &mut changes);
        diff_reports(&self.conflicts, &conflicts, Report::Taken, ReportKey::Taken, &mut changes);

        self.allocated = allocated;
        self.conflicts = conflicts;
        changes
    }

    /// Computes the allocation: Gateways keep their current addresses, oldest first, and the rest get free ones.
    fn allocate(&self, requests: &AddressRequests, is_leader: bool) -> BTreeMap<ObjectKey, Arc<[IpAddr]>> {
        // First, decide which of its current addresses each Gateway keeps. If two Gateways have the same address, the older
        // Gateway keeps it, because `needing_address` is sorted oldest first.
        let mut used = BTreeSet::new();
        let mut kept_by_gateway = Vec::new();
        for gateway in &requests.needing_address {
            let spec_addresses = requests.spec_addresses.get(gateway).map_or_default(Vec::as_slice);
            let mut retained = Vec::new();
            for &ip in self.current_addresses(gateway, is_leader) {
                // An address in the Gateway's own spec was chosen by its author, so it does not count as an allocation.
                let is_allocatable = self.pool.contains(ip) && !spec_addresses.contains(&ip);
                if is_allocatable && used.insert(ip) {
                    retained.push(ip);
                }
            }
            kept_by_gateway.push((gateway, first_of_each_family(&retained)));
        }

        // No Gateway gets a new address that any Gateway's spec names.
        used.extend(requests.spec_addresses.values().flatten());

        // Nor does it get one that is in the status of a Gateway that we do not allocate for. That Gateway may belong to
        // another installation, whose pool overlaps with ours. Or it may be one of ours that is currently invalid or has no
        // GatewayClass. Such a Gateway should get its address back once it is corrected.
        let requesting: BTreeSet<&ObjectKey> = requests.needing_address.iter().collect();
        let others = self.in_status.iter().filter(|(gateway, _)| !requesting.contains(gateway));
        used.extend(others.flat_map(|(_, addresses)| addresses));

        // Then the leader gives each Gateway a free address of each IP family that it lacks.
        let families: Vec<Family> = Family::ALL.into_iter().filter(|family| self.pool.has(*family)).collect();
        let mut hosts_by_family: Vec<_> = families.iter().map(|family| self.pool.hosts(*family)).collect();
        let mut allocated = BTreeMap::new();
        for (gateway, mut addresses) in kept_by_gateway {
            if is_leader {
                for (family, hosts) in families.iter().zip(&mut hosts_by_family) {
                    let has_family = addresses.iter().any(|ip| Family::for_address(*ip) == *family);
                    if !has_family && let Some(free) = claim_next_free(hosts, &mut used) {
                        addresses.push(free);
                    }
                }
            }
            allocated.insert(gateway.clone(), addresses.into());
        }
        allocated
    }

    /// The addresses that a Gateway has now.
    ///
    /// The leader prefers its own last allocation, which may not have reached the Gateway's status yet. Without an allocation,
    /// and in the other replicas, the addresses come from the status.
    fn current_addresses(&self, gateway: &ObjectKey, is_leader: bool) -> &[IpAddr] {
        if is_leader
            && let Some(allocated) = self.allocated.get(gateway)
            && !allocated.is_empty()
        {
            return allocated;
        }
        self.in_status.get(gateway).map_or_default(Vec::as_slice)
    }
}

/// For each Gateway, the addresses that its spec names but that are allocated to another Gateway.
fn find_conflicts(
    requests: &AddressRequests,
    allocated: &BTreeMap<ObjectKey, Arc<[IpAddr]>>,
) -> BTreeMap<ObjectKey, Arc<[IpAddr]>> {
    let mut owners: BTreeMap<IpAddr, &ObjectKey> = BTreeMap::new();
    for (gateway, addresses) in allocated {
        owners.extend(addresses.iter().map(|ip| (*ip, gateway)));
    }

    let mut conflicts = BTreeMap::new();
    for (gateway, spec_addresses) in &requests.spec_addresses {
        let has_other_owner = |ip: &IpAddr| owners.get(ip).is_some_and(|owner| *owner != gateway);
        let conflicting: Arc<[IpAddr]> = spec_addresses.iter().copied().filter(has_other_owner).collect();
        if !conflicting.is_empty() {
            conflicts.insert(gateway.clone(), conflicting);
        }
    }
    conflicts
}

/// The first address of each family.
fn first_of_each_family(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let first = |family| addresses.iter().copied().find(|ip| Family::for_address(*ip) == family);
    Family::ALL.into_iter().filter_map(first).collect()
}

/// The IP addresses in a Gateway's status. Hostnames are skipped.
#[must_use]
pub fn status_addresses(gateway: Option<&ObservedObject>) -> Vec<IpAddr> {
    let Some(status) = gateway.map(ObservedObject::status) else { return Vec::new() };
    let Some(addresses) = status.get("addresses").and_then(serde_json::Value::as_array) else {
        return Vec::new();
    };
    addresses.iter().filter_map(|address| address.get("value")?.as_str()?.parse().ok()).collect()
}

/// The addresses that Gateways request.
#[derive(Debug, Default)]
struct AddressRequests {
    /// Our Gateways that need a pool address, oldest first.
    needing_address: Vec<ObjectKey>,
    /// The addresses named in specs. Those of other controllers' Gateways are reserved too.
    spec_addresses: BTreeMap<ObjectKey, Vec<IpAddr>>,
}

impl AddressRequests {
    fn collect(store: &Store, controllers: &[Arc<str>]) -> AddressRequests {
        let mut requests = AddressRequests::default();
        let mut needing_address = Vec::new();

        for object in store.list(Kind::Gateway) {
            let Object::Gateway(gateway) = object else { continue };
            let key = object.key();
            if is_ours(store, gateway, controllers) && needs_address(gateway) {
                needing_address.push((gateway.metadata.creation_timestamp.clone(), key.clone()));
            }

            // Cluster IPs come from the API server, not from the pool.
            let spec_addresses = gateway.spec.addresses.iter().filter(|address| !address.is_in_cluster());
            let spec_addresses: Vec<IpAddr> = spec_addresses.filter_map(GatewayAddress::ip).collect();
            if !spec_addresses.is_empty() {
                requests.spec_addresses.insert(key, spec_addresses);
            }
        }

        needing_address.sort();
        requests.needing_address = needing_address.into_iter().map(|(_, key)| key).collect();
        requests
    }
}

/// Whether the Gateway's class has one of these `controllerName`s.
pub(crate) fn is_ours(store: &Store, gateway: &Gateway, controllers: &[Arc<str>]) -> bool {
    let class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str());
    match store.get(&class) {
        Some(Object::GatewayClass(class)) => {
            controllers.iter().any(|ours| **ours == *class.spec.controller_name.as_str())
        }
        _ => false,
    }
}

/// Whether the Gateway needs an address from the pool.
///
/// Source: `GatewaySpec.addresses`: without entries, or where an entry has no value, the implementation assigns
/// one.
fn needs_address(gateway: &Gateway) -> bool {
    let asks_for_assignment = |address: &GatewayAddress| {
        // A Gateway that asks for a cluster IP gets a Service. That Service needs an endpoint to forward to, and the endpoint's
        // address comes from the pool.
        address.address_type == AddressType::IpAddress
            && (address.is_unspecified() || address.is_in_cluster())
    };
    let addresses = &gateway.spec.addresses;
    addresses.is_empty() || addresses.iter().any(asks_for_assignment)
}

/// Appends the reports and retractions that turn `before` into `after`.
pub(crate) fn diff_reports(
    before: &BTreeMap<ObjectKey, Arc<[IpAddr]>>,
    after: &BTreeMap<ObjectKey, Arc<[IpAddr]>>,
    to_report: fn(ObjectKey, Arc<[IpAddr]>) -> Report,
    to_report_key: fn(ObjectKey) -> ReportKey,
    changes: &mut Vec<Change>,
) {
    for gateway in before.keys() {
        if !after.contains_key(gateway) {
            changes.push(Change::Retract(to_report_key(gateway.clone())));
        }
    }
    for (gateway, addresses) in after {
        if before.get(gateway) != Some(addresses) {
            changes.push(Change::Report(to_report(gateway.clone(), Arc::clone(addresses))));
        }
    }
}

#[cfg(test)]
mod tests;
