//! Works out the addresses of Gateways, and maintains an in-cluster Service for each Gateway.
//!
//! A Gateway's address comes from an address pool, from this node, or from the *published* Service: a load balancer's Service that the
//! operator names with `--publish-service`. The addresses go into the store as *reports*, the facts from which the statuses are computed.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::ObjectKey;
use portcullis_api::status::{ConditionStatus, condition_status};
use portcullis_cluster::addresses::{AddressAllocator, AddressPool, node_addresses, watch_published};
use portcullis_cluster::{Client, ClusterIpTracker, Observation, ServiceInputs, ServiceWriter};
use portcullis_resolve::Status;
use portcullis_store::{Change, ChangeSet, Report, Store};
use tokio::sync::watch;
use tokio::time::timeout;

use super::AddressConfig;
use crate::reconciler::Reconciler;

/// How long the first configuration waits for the published Service to be read. The time is generous, because after an
/// outage the watch of that Service may still be waiting to retry.
const PUBLISHED_SERVICE_TIMEOUT: Duration = Duration::from_secs(20);

/// What is known of the addresses at the first resolution.
pub(super) struct InitialAddresses {
    pub(super) reports: Vec<Change>,
    /// Whether the published Service could not be read. The reports then have no addresses for it, so no status that
    /// depends on them may be written.
    pub(super) is_published_unknown: bool,
}

/// Allocates addresses and maintains the Services.
pub(super) struct Gateways {
    /// `None` without an address pool.
    allocator: Option<AddressAllocator>,
    /// The addresses of the Service that is published for all Gateways, if one is configured.
    published: Option<watch::Receiver<Option<Report>>>,
    /// The addresses of a Gateway that has none of its own: those of this node, or none. See `default_addresses`.
    default_ips: Vec<std::net::IpAddr>,
    cluster_ips: ClusterIpTracker,
    /// `None` if each Gateway has its own proxy pods (fleet mode). Those already come with a Service.
    services: Option<ServiceWriter>,
    leading: watch::Receiver<bool>,
}

impl Gateways {
    pub(super) fn new(
        config: &AddressConfig,
        has_fleets: bool,
        controllers: &[Arc<str>],
        client: Client,
        leading: watch::Receiver<bool>,
    ) -> Self {
        let allocator = if config.pool.is_empty() {
            None
        } else {
            Some(AddressAllocator::new(AddressPool::new(config.pool.clone()), controllers.to_vec()))
        };

        let default_ips = default_addresses(config, has_fleets);
        let published = config.publish_service.as_ref().map(|service| {
            watch_published(client.clone(), (&service.namespace, &service.name), default_ips.clone())
        });

        let services = if has_fleets {
            None
        } else {
            Some(ServiceWriter::new(client, controllers.to_vec(), leading.clone()))
        };
        Self {
            allocator,
            published,
            default_ips,
            cluster_ips: ClusterIpTracker::new(controllers.to_vec()),
            services,
            leading,
        }
    }

    /// The addresses for the first configuration. This waits only a limited time for the published Service, so that traffic is served even if
    /// that Service cannot be read.
    pub(super) async fn initial_addresses(&mut self) -> InitialAddresses {
        let mut reports = vec![Report::DefaultAddresses(self.default_ips.as_slice().into())];
        let mut is_published_unknown = false;
        if let Some(receiver) = &mut self.published {
            let published = match timeout(PUBLISHED_SERVICE_TIMEOUT, receiver.wait_for(Option::is_some)).await
            {
                Ok(Ok(report)) => report.clone(),
                Ok(Err(_)) | Err(_) => None,
            };
            is_published_unknown = published.is_none();
            reports.push(published.unwrap_or_else(|| Report::Published([].into())));
        }
        InitialAddresses { reports: reports.into_iter().map(Change::Report).collect(), is_published_unknown }
    }

    /// The next addresses of the published Service. Never completes if no such Service is configured.
    pub(super) async fn published(&mut self) -> Report {
        while let Some(receiver) = &mut self.published {
            if receiver.changed().await.is_err() {
                self.published = None;
            } else if let Some(report) = receiver.borrow_and_update().clone() {
                return report;
            }
        }
        pending().await
    }

    /// Records the addresses that Gateways have in their statuses, from which the allocator recovers its state. Returns whether they changed.
    pub(super) fn observe(&mut self, seen: &[Observation]) -> bool {
        self.allocator.as_mut().is_some_and(|allocator| allocator.observe(seen))
    }

    /// Returns the changed reports about addresses from the pool and about cluster IPs. With `resync`, both are recomputed even if `changes` do
    /// not affect them.
    pub(super) fn allocate(&mut self, store: &Store, changes: &ChangeSet, resync: bool) -> Vec<Change> {
        let is_leader = *self.leading.borrow();
        let mut reports = match &mut self.allocator {
            Some(allocator) if resync || AddressAllocator::is_affected_by(changes) => {
                allocator.update(store, is_leader)
            }
            _ => Vec::new(),
        };
        if resync || ClusterIpTracker::is_affected_by(changes) {
            reports.extend(self.cluster_ips.update(store));
        }
        reports
    }

    /// Brings the Services up to date, if `changes` affect them or `resync` is set.
    pub(super) fn update_services(&mut self, reconciler: &Reconciler, changes: &ChangeSet, resync: bool) {
        let Some(services) = &mut self.services else { return };
        if resync || services.is_affected_by(changes) {
            let http3_ports = |owner: &ObjectKey| reconciler.http3_ports(owner);
            let accepted = |set: &ObjectKey| is_accepted(reconciler, set);
            services.reconcile(&ServiceInputs::new(reconciler.store(), &accepted).http3_ports(&http3_ports));
        }
    }
}

/// The addresses of a Gateway that has none of its own.
fn default_addresses(config: &AddressConfig, has_fleets: bool) -> Vec<std::net::IpAddr> {
    // With a pool there is no fallback: a Gateway without an allocation has no address.
    if !config.pool.is_empty() {
        return Vec::new();
    }
    if !config.node.is_empty() {
        return config.node.clone();
    }
    // If Gateways have their own proxy pods, those do not run on the controller's node.
    if has_fleets { Vec::new() } else { node_addresses() }
}

/// Whether a ListenerSet is accepted.
pub(super) fn is_accepted(reconciler: &Reconciler, set: &ObjectKey) -> bool {
    let Some(Status::ListenerSet(status)) = reconciler.status(set) else { return false };
    condition_status(&status.conditions, "Accepted") == Some(&ConditionStatus::True)
}
