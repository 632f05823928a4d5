//! Finds the cluster IPs of Gateways, so that their statuses can list them.
//!
//! A Gateway can ask for an address that is routable within the cluster. That address is the cluster IP which the API server assigns to
//! the Service that we create for the Gateway. This module reads it from that Service, and passes it to the store as a *report*.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{Change, ChangeSet, Report, ReportKey, Store};

use super::diff::gateway_owner_uids;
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

    /// Reads the cluster IPs from the store, and returns the reports that changed.
    pub fn update(&mut self, store: &Store) -> Vec<Change> {
        let cluster_ips = requested_cluster_ips(store, &self.controllers);
        let mut changes = Vec::new();
        diff_reports(&self.cluster_ips, &cluster_ips, Report::InCluster, ReportKey::InCluster, &mut changes);
        self.cluster_ips = cluster_ips;
        changes
    }
}

/// The cluster IPs of each Gateway that sets `routability` in `spec.addresses`. Other Gateways have a Service too, but their statuses do
/// not list its cluster IPs.
fn requested_cluster_ips(store: &Store, controllers: &[Arc<str>]) -> BTreeMap<ObjectKey, Arc<[IpAddr]>> {
    let gateways_by_uid = requesting_gateways(store, controllers);
    if gateways_by_uid.is_empty() {
        return BTreeMap::new();
    }

    let mut cluster_ips: BTreeMap<ObjectKey, Vec<IpAddr>> = BTreeMap::new();
    for object in store.list(Kind::Service) {
        let Object::Service(service) = object else { continue };
        let Some(gateway) = gateway_owner_uids(&service.metadata).find_map(|uid| gateways_by_uid.get(uid))
        else {
            continue;
        };
        let Some(spec) = &service.spec else { continue };
        let ips = spec.cluster_ips.iter().flatten().filter_map(|ip| ip.parse::<IpAddr>().ok());
        cluster_ips.entry(gateway.clone()).or_default().extend(ips);
    }

    cluster_ips.retain(|_, ips| !ips.is_empty());
    cluster_ips.into_iter().map(|(gateway, ips)| (gateway, ips.into())).collect()
}

/// Our Gateways that set `routability` in `spec.addresses`, by uid.
fn requesting_gateways<'a>(store: &'a Store, controllers: &[Arc<str>]) -> HashMap<&'a str, ObjectKey> {
    let mut gateways = HashMap::new();
    for object in store.list(Kind::Gateway) {
        let Object::Gateway(gateway) = object else { continue };
        let Some(uid) = gateway.metadata.uid.as_deref() else { continue };
        let sets_routability = gateway.spec.addresses.iter().any(|entry| entry.routability.is_some());
        if sets_routability && is_ours(store, gateway, controllers) {
            gateways.insert(uid, object.key());
        }
    }
    gateways
}
