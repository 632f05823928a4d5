//! The cluster IPs of Gateways, which are those of their Services.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{Change, ChangeSet, Report, ReportKey, Store};

use super::diff::owners;
use crate::addresses::{diff_reports, is_ours};

/// Tracks the cluster IPs that the API server assigns to the Services of Gateways.
#[derive(Debug)]
pub struct ClusterIpTracker {
    controllers: Vec<Arc<str>>,
    /// Each Gateway's cluster IPs, as last reported.
    cluster_ips: BTreeMap<ObjectKey, Arc<[IpAddr]>>,
}

impl ClusterIpTracker {
    /// Creates an empty tracker. `controllers` are the `controllerName`s of our classes.
    #[must_use]
    pub fn new(controllers: Vec<Arc<str>>) -> ClusterIpTracker {
        ClusterIpTracker { controllers, cluster_ips: BTreeMap::new() }
    }

    /// Whether these changes can affect the cluster IPs.
    #[must_use]
    pub fn is_affected_by(changes: &ChangeSet) -> bool {
        let kinds = [Kind::Gateway, Kind::GatewayClass, Kind::Service];
        changes.objects.iter().any(|key| kinds.contains(&key.kind))
    }

    /// Returns the reports that changed.
    pub fn update(&mut self, store: &Store) -> Vec<Change> {
        let cluster_ips = addresses(store, &self.controllers);
        let mut changes = Vec::new();
        diff_reports(&self.cluster_ips, &cluster_ips, Report::InCluster, ReportKey::InCluster, &mut changes);
        self.cluster_ips = cluster_ips;
        changes
    }
}

/// The cluster IPs of the Gateways that set `routability` in `spec.addresses`. Other Gateways do not list them in
/// their status.
fn addresses(store: &Store, controllers: &[Arc<str>]) -> BTreeMap<ObjectKey, Arc<[IpAddr]>> {
    let requesting = requesting(store, controllers);
    let mut cluster_ips: BTreeMap<ObjectKey, Vec<IpAddr>> = BTreeMap::new();
    if requesting.is_empty() {
        return BTreeMap::new();
    }
    for object in store.list(Kind::Service) {
        let Object::Service(service) = object else { continue };
        let gateway = owners(&service.metadata).find_map(|owner| requesting.get(owner));
        let Some((gateway, spec)) = gateway.zip(service.spec.as_ref()) else { continue };
        let ips = spec.cluster_ips.iter().flatten().filter_map(|ip| ip.parse::<IpAddr>().ok());
        cluster_ips.entry(gateway.clone()).or_default().extend(ips);
    }
    cluster_ips.retain(|_, ips| !ips.is_empty());
    cluster_ips.into_iter().map(|(gateway, ips)| (gateway, ips.into())).collect()
}

/// Our Gateways that set `routability` in `spec.addresses`, by uid.
fn requesting<'a>(store: &'a Store, controllers: &[Arc<str>]) -> HashMap<&'a str, ObjectKey> {
    let gateways = store.list(Kind::Gateway).filter_map(|object| {
        let Object::Gateway(gateway) = object else { return None };
        let requests = gateway.spec.addresses.iter().any(|entry| entry.routability.is_some());
        let is_requesting = requests && is_ours(store, gateway, controllers);
        Some((gateway.metadata.uid.as_deref()?, object.key())).filter(|_| is_requesting)
    });
    gateways.collect()
}
