//! The addresses of Gateways, and the Service for each.

use std::future::pending;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::status::{ConditionStatus, verdict};
use portcullis_cluster::addresses::{AddressAllocator, AddressPool, follow_published, node_addresses};
use portcullis_cluster::{Client, ClusterIpTracker, Observation, ServiceWriter};
use portcullis_resolve::Status;
use portcullis_store::{Change, ChangeSet, Report, Store};
use tokio::sync::watch;

use super::AddressConfig;
use crate::reconciler::Control;

/// Allocates addresses and maintains the Services.
pub(super) struct Gateways {
    allotment: Option<AddressAllocator>,
    published: Option<watch::Receiver<Option<Report>>>,
    node: Vec<std::net::IpAddr>,
    in_cluster: ClusterIpTracker,
    /// `None` in fleet mode, where each fleet has its own Service.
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
        let ours = || controllers.to_vec();

        let pool = &config.pool;
        let allotment =
            (!pool.is_empty()).then(|| AddressAllocator::new(AddressPool::new(pool.clone()), ours()));
        let node = match (&allotment, config.node.is_empty()) {
            // With a pool there is no fallback: a Gateway without an allocation has no address.
            (Some(_), _) => Vec::new(),
            (None, false) => config.node.clone(),
            // A fleet's proxies do not run on this node.
            (None, true) if has_fleets => Vec::new(),
            (None, true) => node_addresses(),
        };
        let published = config.publish_service.as_ref().map(|service| {
            follow_published(client.clone(), (&service.namespace, &service.name), node.clone())
        });
        let services = (!has_fleets).then(|| ServiceWriter::new(client, ours(), leading.clone()));
        Self { allotment, published, node, in_cluster: ClusterIpTracker::new(ours()), services, leading }
    }

    /// The address reports to start with.
    pub(super) fn beginning(&self) -> Vec<Change> {
        let node = Report::DefaultAddresses(self.node.as_slice().into());
        // Gateways have no address until the published Service has been read.
        let published = self.published.is_some().then(|| Report::Published([].into()));
        std::iter::once(node).chain(published).map(Change::Report).collect()
    }

    /// The next addresses of the published Service. Never completes without one.
    pub(super) async fn published(&mut self) -> Report {
        while let Some(told) = &mut self.published {
            if told.changed().await.is_err() {
                self.published = None;
            } else if let Some(report) = told.borrow_and_update().clone() {
                return report;
            }
        }
        pending().await
    }

    /// Records the addresses in observed statuses. Returns whether they changed.
    pub(super) fn see(&mut self, seen: &[Observation]) -> bool {
        self.allotment.as_mut().is_some_and(|allotment| allotment.observe(seen))
    }

    /// The changes in address allocation, by this controller or by the cluster.
    pub(super) fn allot(&mut self, store: &Store, changes: &ChangeSet, anew: bool) -> Vec<Change> {
        let leads = *self.leading.borrow();
        let mut allotted = match &mut self.allotment {
            Some(allotment) if anew || AddressAllocator::is_affected_by(changes) => {
                allotment.update(store, leads)
            }
            _ => Vec::new(),
        };
        if anew || ClusterIpTracker::is_affected_by(changes) {
            allotted.extend(self.in_cluster.update(store));
        }
        allotted
    }

    /// Brings the Services up to date.
    pub(super) fn expose(&mut self, control: &Control, changes: &ChangeSet, anew: bool) {
        if let Some(services) =
            self.services.as_mut().filter(|services| anew || services.is_affected_by(changes))
        {
            services.update(control.store(), &|set| is_accepted(control, set));
        }
    }
}

/// Whether a ListenerSet is accepted.
pub(super) fn is_accepted(control: &Control, set: &ObjectKey) -> bool {
    let Some(Status::ListenerSet(status)) = control.status(set) else { return false };
    verdict(&status.conditions, "Accepted") == Some(&ConditionStatus::True)
}
