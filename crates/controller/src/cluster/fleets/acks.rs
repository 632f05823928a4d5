//! Derives bind and readiness reports from the ACKs and NACKs of each fleet's proxies.
//!
//! A fleet is the set of proxy pods of a Gateway or GatewayClass. Reports are the facts in the store from which
//! statuses are derived: here, which ports are bound and whether a fleet has no proxy.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_ads::names::address_of;
use portcullis_ads::{Event, Generation, NackReason, Node, Resource, ResourceType, Snapshot};
use portcullis_api::ObjectKey;
use portcullis_store::{BindFailure, BindOutcome, Change, Report, ReportKey};

use crate::active_reports::ActiveReports;
use crate::envoy::bind_failure;
use crate::reconciler::bind_point;

/// How long proxies may take to reconnect, after a disconnect or a controller restart, before they are reported
/// absent. A proxy retries at least every three seconds.
pub(in crate::cluster) const RECONNECT_GRACE: Duration = Duration::from_secs(15);

/// The resource types that represent a bound address, for each engine. The resource name encodes the address.
const LISTENER_TYPES: [ResourceType; 2] = [ResourceType::Listener, ResourceType::NativePort];

/// The status message of a fleet without a connected proxy.
const NO_PROXY: &str = "no proxy of the Gateway is connected to this controller yet";

/// The ACK state of all fleets.
pub(super) struct FleetAckState {
    started: Instant,
    fleets: BTreeMap<Arc<str>, Fleet>,
    /// Why each fleet has no ready pod, or `None` if it has one. A fleet has no entry until its pods are observed.
    pod_readiness: HashMap<Arc<str>, Option<Arc<str>>>,
    /// Proxies of fleets that are not published yet, or were withdrawn.
    unpublished: HashMap<Arc<str>, HashMap<Arc<str>, Proxy>>,
}

/// One published fleet: the listeners that it should have, and what its proxies replied.
struct Fleet {
    owner: ObjectKey,
    generation: Generation,
    /// The listener versions that its proxies should have.
    desired: Versions,
    /// The proxies connected to this controller, by `node.id`.
    proxies: HashMap<Arc<str>, Proxy>,
    /// When the fleet is reported absent if it still has no proxy.
    absent_after: Instant,
    /// `None` until its pods are observed. Then `Some(None)` if a pod is ready, or else the reason why none is.
    pod_readiness: Option<Option<Arc<str>>>,
    reported: ActiveReports,
}

/// Listener versions by name.
type Versions = BTreeMap<Arc<str>, Arc<str>>;

#[derive(Default)]
struct Proxy {
    /// The number of open streams. A new one may start before the old one's end is noticed.
    streams: usize,
    /// The listener versions that it acknowledged.
    applied: Versions,
    /// Its latest NACK of each listener, by name.
    rejected: BTreeMap<Arc<str>, Nack>,
}

struct Nack {
    version: Arc<str>,
    failure: BindFailure,
    message: Arc<str>,
}

impl FleetAckState {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            started: now,
            fleets: BTreeMap::new(),
            pod_readiness: HashMap::new(),
            unpublished: HashMap::new(),
        }
    }

    /// Records the snapshot that was published for a fleet.
    pub(super) fn publish(
        &mut self,
        (name, owner): (&Arc<str>, &ObjectKey),
        (generation, snapshot): (Generation, &Snapshot),
        now: Instant,
    ) -> Vec<Change> {
        let addresses = LISTENER_TYPES.into_iter().flat_map(|kind| snapshot.of(kind));
        let desired = addresses.map(|one| (Arc::clone(&one.name), Arc::clone(&one.version))).collect();
        // After a restart, give proxies time to reconnect.
        let absent_after =
            if now < self.started + RECONNECT_GRACE { self.started + RECONNECT_GRACE } else { now };
        let (unpublished, pod_readiness, owner) = (&mut self.unpublished, &self.pod_readiness, owner.clone());
        let fleet = self.fleets.entry(Arc::clone(name)).or_insert_with(|| Fleet {
            owner,
            generation,
            desired: Versions::new(),
            proxies: unpublished.remove(name).unwrap_or_default(),
            absent_after,
            pod_readiness: pod_readiness.get(name).cloned(),
            reported: ActiveReports::default(),
        });
        (fleet.generation, fleet.desired) = (generation, desired);
        fleet.report_changes(now)
    }

    /// Records why a fleet has no ready pod: `None` if it has one.
    pub(super) fn observe(
        &mut self,
        name: &str,
        not_ready_reason: Option<&Arc<str>>,
        now: Instant,
    ) -> Vec<Change> {
        self.pod_readiness.insert(name.into(), not_ready_reason.cloned());
        let Some(fleet) = self.fleets.get_mut(name) else { return Vec::new() };
        fleet.pod_readiness = Some(not_ready_reason.cloned());
        fleet.report_changes(now)
    }

    /// Forgets a fleet.
    pub(super) fn withdraw(&mut self, name: &str) -> Vec<Change> {
        let Some((name, mut fleet)) = self.fleets.remove_entry(name) else { return Vec::new() };
        if !fleet.proxies.is_empty() {
            self.unpublished.insert(name, fleet.proxies);
        }
        fleet.reported.replace([])
    }

    /// Handles an event of the xDS server. Returns the reports that changed.
    pub(super) fn handle_event(&mut self, event: &Event, now: Instant) -> Vec<Change> {
        let (Event::Connected { node }
        | Event::Disconnected { node }
        | Event::Applied { node, .. }
        | Event::Refused { node, .. }
        | Event::Dropped { node, .. }
        | Event::Settled { node, .. }) = event;
        let Some(fleet) = self.fleets.get_mut(&node.cluster) else {
            let proxies = self.unpublished.entry(Arc::clone(&node.cluster)).or_default();
            update_proxy(proxies, node, event);
            self.unpublished.retain(|_, proxies| !proxies.is_empty());
            return Vec::new();
        };
        update_proxy(&mut fleet.proxies, node, event);
        match event {
            Event::Disconnected { .. } if fleet.proxies.is_empty() => {
                fleet.absent_after = now + RECONNECT_GRACE;
            }
            Event::Settled { node, generation } if *generation == fleet.generation => {
                if let Some(proxy) = fleet.proxies.get_mut(&node.id) {
                    proxy.mark_in_sync(&fleet.desired);
                }
            }
            _ => {}
        }
        fleet.report_changes(now)
    }

    /// When to call [`expire`](Self::expire) next, if at all.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let absent = self.fleets.values().filter(|fleet| fleet.is_absent() && !fleet.is_reported_absent());
        absent.map(|fleet| fleet.absent_after).min()
    }

    /// Reports the fleets whose proxies did not connect in time.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<Change> {
        self.fleets.values_mut().flat_map(|fleet| fleet.report_changes(now)).collect()
    }
}

/// Updates the state of the proxy that an event is about.
fn update_proxy(proxies: &mut HashMap<Arc<str>, Proxy>, node: &Node, event: &Event) {
    match event {
        Event::Connected { .. } => proxies.entry(Arc::clone(&node.id)).or_default().streams += 1,
        Event::Disconnected { .. } => {
            if let Some(proxy) = proxies.get_mut(&node.id) {
                proxy.streams = proxy.streams.saturating_sub(1);
                if proxy.streams == 0 {
                    proxies.remove(&node.id);
                }
            }
        }
        Event::Applied { kind, resources, .. } if LISTENER_TYPES.contains(kind) => {
            if let Some(proxy) = proxies.get_mut(&node.id) {
                resources.iter().for_each(|resource| proxy.apply(resource));
            }
        }
        Event::Refused { kind, resource, reason, message, .. } if LISTENER_TYPES.contains(kind) => {
            if let Some(proxy) = proxies.get_mut(&node.id) {
                proxy.record_nack(resource, *reason, message);
            }
        }
        Event::Applied { .. } | Event::Refused { .. } | Event::Dropped { .. } | Event::Settled { .. } => {}
    }
}

impl Proxy {
    fn apply(&mut self, resource: &Resource) {
        self.rejected.remove(&resource.name);
        self.applied.insert(Arc::clone(&resource.name), Arc::clone(&resource.version));
    }

    fn record_nack(&mut self, resource: &Resource, reason: NackReason, message: &Arc<str>) {
        let failure = match reason {
            NackReason::CannotBind => crate::reconciler::cause(&bind_failure(message)),
            NackReason::Invalid => BindFailure::Refused,
            NackReason::AccessLog => return, // the listener still serves
        };
        let rejected = Nack { version: Arc::clone(&resource.version), failure, message: Arc::clone(message) };
        self.rejected.insert(Arc::clone(&resource.name), rejected);
    }

    /// The proxy is in sync: it has every resource that it did not reject.
    fn mark_in_sync(&mut self, desired: &Versions) {
        self.rejected.retain(|name, rejected| desired.get(name) == Some(&rejected.version));
        let previously_applied: Versions = std::mem::take(&mut self.applied);
        for (name, version) in desired {
            let kept = match self.rejected.contains_key(name) {
                true => previously_applied.get(name),
                false => Some(version),
            };
            if let Some(version) = kept {
                self.applied.insert(Arc::clone(name), Arc::clone(version));
            }
        }
    }
}

impl Fleet {
    /// Whether the fleet has no proxy on any controller.
    fn is_absent(&self) -> bool {
        self.proxies.is_empty() && self.pod_readiness != Some(None)
    }

    fn is_reported_absent(&self) -> bool {
        self.reported.get(&ReportKey::FleetAwaits(self.owner.clone())).is_some()
    }

    /// Recomputes the fleet's reports and returns those that changed.
    fn report_changes(&mut self, now: Instant) -> Vec<Change> {
        let reports: Vec<Report> = match self.proxies.is_empty() {
            // The proxies are connected to another controller. They only become ready once they have their whole
            // configuration.
            true if self.pod_readiness == Some(None) => {
                self.desired.keys().filter_map(|name| self.bound(name)).collect()
            }
            // Proxies may still reconnect, so the earlier reports stand.
            true if now < self.absent_after && !self.is_reported_absent() => return Vec::new(),
            true => {
                let reason = self.pod_readiness.clone().flatten().unwrap_or_else(|| NO_PROXY.into());
                vec![Report::FleetAwaits(self.owner.clone(), reason)]
            }
            false => self.desired.iter().filter_map(|(name, version)| self.report(name, version)).collect(),
        };
        self.reported.replace(reports)
    }

    fn bound(&self, name: &str) -> Option<Report> {
        Some(Report::FleetBind(self.owner.clone(), bind_point(address_of(name)?), BindOutcome::Bound))
    }

    /// The bind report of a listener: bound if a proxy has it and none rejects it. During an update, the previous
    /// version keeps serving.
    fn report(&self, name: &Arc<str>, version: &Arc<str>) -> Option<Report> {
        let bind_point = bind_point(address_of(name)?);
        let key = ReportKey::FleetBind(self.owner.clone(), bind_point);
        let rejects = |proxy: &&Proxy| proxy.rejected.get(name).is_some_and(|one| one.version == *version);
        let rejecting_proxy =
            self.proxies.values().find(|proxy| rejects(proxy) && !proxy.applied.contains_key(name));
        if let Some(rejected) = rejecting_proxy.and_then(|proxy| proxy.rejected.get(name)) {
            let outcome =
                BindOutcome::Failed { failure: rejected.failure, message: Arc::clone(&rejected.message) };
            return Some(Report::FleetBind(self.owner.clone(), bind_point, outcome));
        }
        let has_version = |proxy: &Proxy| proxy.applied.get(name) == Some(version);
        let serves = |proxy: &Proxy| proxy.applied.contains_key(name);
        match self.proxies.values().any(has_version) {
            true => self.bound(name),
            false if self.proxies.values().any(serves) => self.reported.get(&key).cloned(),
            false => None,
        }
    }
}

#[cfg(test)]
mod tests;
