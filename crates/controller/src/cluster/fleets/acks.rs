//! Works out from the ACKs and NACKs of the proxies whether each Gateway and listener is really being served.
//!
//! A *fleet* is the set of proxy pods of a Gateway or GatewayClass, its *owner*. The results are *reports*, the facts from
//! which statuses are computed. They say which ports are bound, which [`listeners`] have not reached any proxy yet, and
//! whether a fleet has no proxy at all.
//!
//! The controller may have several replicas, and each proxy is connected to only one. So the replicas share what they know. The other
//! replicas are called *peers* here.
//!
//! An *xDS listener* stands for one port, and serves one or more Gateway API listeners. So this file also calls it a port. The
//! snapshots that we publish are numbered, and that number is the *generation*. A proxy has *settled* a generation once it has
//! replied to every resource in it.

mod listeners;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_ads::names::{self, address_of};
use portcullis_ads::{Event, Generation, NackReason, Node, Resource, ResourceType, Snapshot};
use portcullis_api::ObjectKey;
use portcullis_controller_core::object_key;
use portcullis_model::Ports;
use portcullis_store::{BindFailure, BindOutcome, Change, Report, ReportKey, listener_key};
use serde::{Deserialize, Serialize};

use crate::active_reports::ActiveReports;
use crate::envoy::bind_failure;
use crate::reconciler::bind_point;
pub(super) use listeners::ListenerDigest;
use listeners::PortListeners;

/// How long proxies may take to reconnect, after a disconnect or a controller restart, before they are reported
/// absent. A proxy retries at least every three seconds.
pub(in crate::cluster) const RECONNECT_GRACE: Duration = Duration::from_secs(15);

/// The xDS resource types that stand for a port: `Listener` for Envoy, and `NativePort` for our own proxy. The name of such a resource
/// encodes its address.
const LISTENER_TYPES: [ResourceType; 2] = [ResourceType::Listener, ResourceType::NativePort];

/// The status message of a fleet without a connected proxy.
const NO_PROXY: &str = "no proxy of the Gateway is connected to this controller yet";

/// Why a listener is pending although its port is bound.
const NOT_ACKNOWLEDGED: &str = "no proxy has acknowledged the listener";

/// Whether a connected proxy acknowledges what it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum ProxyState {
    Current,
    /// The proxy has not replied to an update for [`RECONNECT_GRACE`].
    Outdated,
}

/// The connected proxies, by fleet and `node.id`.
pub(super) type ConnectedProxies = BTreeMap<Arc<str>, BTreeMap<Arc<str>, ProxyState>>;

/// The ACKs that one controller knows of, which it shares with the other controllers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct AckSummary {
    /// The published Gateway API listeners that a proxy has acknowledged, whichever replica that proxy is connected to.
    pub(super) listeners: BTreeSet<ListenerDigest>,
    /// How many Gateway API listeners have been waiting for an acknowledgement for [`RECONNECT_GRACE`].
    pub(super) overdue: usize,
    /// The proxies that are connected to this controller.
    pub(super) proxies: ConnectedProxies,
}

/// The ACKs that we learn from the other replicas, including those that no longer run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PeerAcks {
    /// The Gateway API listeners that a proxy has acknowledged.
    pub(super) listeners: BTreeSet<ListenerDigest>,
    /// The proxies of the controllers that are alive.
    pub(super) proxies: ConnectedProxies,
    /// Whether no ACKs had been stored when this controller started. That happens after an upgrade from release 0.3.0, which stored none.
    /// Ready pods are then assumed to have the listeners that existed at our start, so that the upgrade does not change any status.
    pub(super) was_unrecorded: bool,
}

/// A snapshot that was published for a fleet.
#[derive(Clone, Copy)]
pub(super) struct Publication<'a> {
    pub(super) generation: Generation,
    pub(super) snapshot: &'a Snapshot,
    /// The ports that the snapshot was translated from.
    pub(super) ports: &'a Ports,
}

/// The ACK state of all fleets.
pub(super) struct FleetAckState {
    started: Instant,
    fleets: BTreeMap<Arc<str>, Fleet>,
    /// Why each fleet has no ready pod, or `None` if it has one. A fleet has no entry until its pods are observed.
    pod_readiness: HashMap<Arc<str>, Option<Arc<str>>>,
    /// Proxies of fleets that are not published yet, or were withdrawn.
    unpublished: HashMap<Arc<str>, HashMap<Arc<str>, Proxy>>,
    /// Whether the first configuration (model) has been published for all its fleets. A fleet that appears later is a new one.
    has_model: bool,
    peers: PeerAcks,
}

/// One published fleet: the listeners that it should have, and what its proxies replied.
struct Fleet {
    owner: ObjectKey,
    /// The generation of the fleet's latest snapshot.
    generation: Generation,
    /// The fleet's first generation, if the fleet existed when this controller started.
    initial_generation: Option<Generation>,
    /// The xDS listener versions that the fleet's proxies should have.
    desired: Versions,
    /// The generation in which each desired version first appeared, by the xDS listener's name.
    desired_since: BTreeMap<Arc<str>, Generation>,
    /// The Gateway API listeners that each xDS listener serves, by the name of the xDS listener.
    ports: BTreeMap<Arc<str>, PortListeners>,
    /// The proxies connected to this controller, by `node.id`.
    proxies: HashMap<Arc<str>, Proxy>,
    /// If the fleet still has no proxy at this time, that is reported.
    absent_after: Instant,
    /// `None` until the fleet's pods are observed. Then `Some(None)` if a pod is ready, or else the reason why none is.
    pod_readiness: Option<Option<Arc<str>>>,
    /// The reports about the whole fleet and about its ports.
    reported: ActiveReports,
    /// The reports about single Gateway API listeners.
    reported_listeners: ActiveReports,
}

/// The versions of xDS listeners, by name.
type Versions = BTreeMap<Arc<str>, Arc<str>>;

/// What one connected proxy has replied.
#[derive(Default)]
struct Proxy {
    /// The number of open streams. A new one may start before the old one's end is noticed.
    streams: usize,
    /// The versions of xDS listeners that the proxy acknowledged.
    applied: Versions,
    /// The proxy's latest NACK of each xDS listener, by name.
    rejected: BTreeMap<Arc<str>, Nack>,
    /// The last generation to which the proxy has replied in full.
    settled: Generation,
    /// Set while the proxy has not settled the latest generation. It is the time of the proxy's last message, or of the update
    /// that the proxy has not replied to.
    silent_since: Option<Instant>,
    /// Whether the proxy was started for an earlier owner with the same name, such as a Gateway that was deleted and created again. The
    /// proxy's pod is about to be deleted, so its ACKs do not show that the new owner is served.
    is_of_earlier_owner: bool,
}

/// A proxy's rejection of one version of an xDS listener.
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
            has_model: false,
            peers: PeerAcks::default(),
        }
    }

    /// Records the snapshot that was published for a fleet. Returns the reports that changed.
    pub(super) fn publish(
        &mut self,
        (name, owner): (&Arc<str>, &ObjectKey),
        publication: Publication<'_>,
        now: Instant,
    ) -> Vec<Change> {
        let generation = publication.generation;
        let initial_generation = (!self.has_model).then_some(generation);
        // After a restart, give proxies time to reconnect.
        let absent_after = now.max(self.started + RECONNECT_GRACE);

        let fleet = self.fleets.entry(Arc::clone(name)).or_insert_with(|| Fleet {
            owner: owner.clone(),
            generation,
            initial_generation,
            desired: Versions::new(),
            desired_since: BTreeMap::new(),
            ports: BTreeMap::new(),
            proxies: self.unpublished.remove(name).unwrap_or_default(),
            absent_after,
            pod_readiness: self.pod_readiness.get(name).cloned(),
            reported: ActiveReports::default(),
            reported_listeners: ActiveReports::default(),
        });
        fleet.publish(publication, now);
        fleet.report_changes(&self.peers, now)
    }

    /// Records that all fleets of a model have been published.
    pub(super) fn finish_model(&mut self) {
        self.has_model = true;
    }

    /// Records what other controllers know. Returns the reports that changed.
    pub(super) fn set_peers(&mut self, peers: PeerAcks, now: Instant) -> Vec<Change> {
        if self.peers == peers {
            return Vec::new();
        }
        self.peers = peers;
        self.expire(now)
    }

    /// The proxies of the other controllers.
    pub(super) fn peer_proxies(&self) -> &ConnectedProxies {
        &self.peers.proxies
    }

    /// The name and the owner of each published fleet.
    pub(super) fn fleets(&self) -> impl Iterator<Item = (&Arc<str>, &ObjectKey)> {
        self.fleets.iter().map(|(name, fleet)| (name, &fleet.owner))
    }

    /// This controller's proxies. Fleets without any are left out.
    pub(super) fn proxies(&self, now: Instant) -> ConnectedProxies {
        let mut connected = ConnectedProxies::new();
        for (name, fleet) in &self.fleets {
            if !fleet.proxies.is_empty() {
                let states = fleet.proxies.iter().map(|(id, proxy)| (Arc::clone(id), proxy.state(now)));
                connected.insert(Arc::clone(name), states.collect());
            }
        }
        connected
    }

    /// What to share with other controllers. `None` before the first model.
    pub(super) fn summary(&self, now: Instant) -> Option<AckSummary> {
        if !self.has_model {
            return None;
        }

        let mut listeners = BTreeSet::new();
        let mut overdue = 0;
        for port in self.fleets.values().flat_map(|fleet| fleet.ports.values()) {
            listeners.extend(port.acknowledged());
            overdue +=
                port.pending().filter(|listener| listener.published_at + RECONNECT_GRACE <= now).count();
        }
        Some(AckSummary { listeners, overdue, proxies: self.proxies(now) })
    }

    /// Records why a fleet has no ready pod, or `None` if it has one. Returns the reports that changed.
    pub(super) fn observe(
        &mut self,
        name: &str,
        not_ready_reason: Option<&Arc<str>>,
        now: Instant,
    ) -> Vec<Change> {
        self.pod_readiness.insert(name.into(), not_ready_reason.cloned());
        let Some(fleet) = self.fleets.get_mut(name) else { return Vec::new() };
        fleet.pod_readiness = Some(not_ready_reason.cloned());
        fleet.report_changes(&self.peers, now)
    }

    /// Records that a fleet's owner was deleted or replaced. The fleet's pods count as not observed, and its connected proxies as those
    /// of an earlier owner. Returns the reports that changed.
    pub(super) fn forget_owner(&mut self, name: &str, now: Instant) -> Vec<Change> {
        self.pod_readiness.remove(name);
        if let Some(proxies) = self.unpublished.get_mut(name) {
            mark_as_of_earlier_owner(proxies);
        }

        let Some(fleet) = self.fleets.get_mut(name) else { return Vec::new() };
        mark_as_of_earlier_owner(&mut fleet.proxies);
        fleet.pod_readiness = None;
        fleet.absent_after = now;
        fleet.report_changes(&self.peers, now)
    }

    /// Forgets a fleet, except for the proxies that are still connected. Returns the retractions of its reports.
    pub(super) fn withdraw(&mut self, name: &str) -> Vec<Change> {
        let Some((name, mut fleet)) = self.fleets.remove_entry(name) else { return Vec::new() };
        if !fleet.proxies.is_empty() {
            self.unpublished.insert(name, fleet.proxies);
        }
        [fleet.reported.replace([]), fleet.reported_listeners.replace([])].concat()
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
        if let Some(proxy) = fleet.proxies.get_mut(&node.id) {
            proxy.record_progress(event, fleet.generation, now);
        }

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
        fleet.report_changes(&self.peers, now)
    }

    /// When to call [`expire`](Self::expire) next, if at all.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let absent = self.fleets.values().filter(|fleet| fleet.is_absent() && !fleet.is_reported_absent());
        absent.map(|fleet| fleet.absent_after).min()
    }

    /// Recomputes the reports of all fleets, and returns those that changed. This is how a fleet gets reported once its `absent_after` has passed.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<Change> {
        let mut changes = Vec::new();
        for fleet in self.fleets.values_mut() {
            changes.extend(fleet.report_changes(&self.peers, now));
        }
        changes
    }
}

fn mark_as_of_earlier_owner(proxies: &mut HashMap<Arc<str>, Proxy>) {
    for proxy in proxies.values_mut() {
        proxy.is_of_earlier_owner = true;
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
                for resource in resources {
                    proxy.apply(resource);
                }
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
    /// Records that the proxy has sent something, and whether it still owes a reply to the `newest` generation.
    ///
    /// Any message restarts `silent_since`. So a proxy that keeps replying counts as current, even if new snapshots come so fast that it never
    /// settles the newest one.
    fn record_progress(&mut self, event: &Event, newest: Generation, now: Instant) {
        match event {
            Event::Settled { generation, .. } => self.settled = *generation,
            // A new stream has settled nothing yet.
            Event::Connected { .. } => self.settled = 0,
            Event::Applied { .. } | Event::Refused { .. } | Event::Dropped { .. } => {}
            Event::Disconnected { .. } => return,
        }
        self.silent_since = (self.settled < newest).then_some(now);
    }

    fn state(&self, now: Instant) -> ProxyState {
        if self.silent_since.is_some_and(|since| since + RECONNECT_GRACE <= now) {
            ProxyState::Outdated
        } else {
            ProxyState::Current
        }
    }

    /// The newest generation whose Gateway API listeners the proxy serves on the port `name`. `None` if the proxy lacks the port, or has
    /// rejected an update of it.
    ///
    /// `version` is the port's desired version, which first appeared in the generation `since`.
    fn generation_on(&self, name: &str, version: &Arc<str>, since: Generation) -> Option<Generation> {
        let applied_version = self.applied.get(name)?;

        // The proxy has the desired version. It may have acknowledged this one port before settling the whole generation.
        if applied_version == version {
            return Some(self.settled.max(since));
        }
        if self.rejected.contains_key(name) {
            return None;
        }

        // The proxy has an older version of the port, and has yet to reply to the update.
        Some(self.settled)
    }

    /// Records that the proxy has acknowledged an xDS listener.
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
        let nack = Nack { version: Arc::clone(&resource.version), failure, message: Arc::clone(message) };
        self.rejected.insert(Arc::clone(&resource.name), nack);
    }

    /// Records that the proxy has settled the newest generation. It now has every desired xDS listener that it did not reject. For one
    /// that it rejected, it still has the previous version, if any.
    fn mark_in_sync(&mut self, desired: &Versions) {
        self.rejected.retain(|name, rejected| desired.get(name) == Some(&rejected.version));

        let previously_applied: Versions = std::mem::take(&mut self.applied);
        for (name, version) in desired {
            let is_rejected = self.rejected.contains_key(name);
            let version_in_use = if is_rejected { previously_applied.get(name) } else { Some(version) };
            if let Some(version) = version_in_use {
                self.applied.insert(Arc::clone(name), Arc::clone(version));
            }
        }
    }
}

impl Fleet {
    /// Records a new snapshot: the xDS listeners that it has, and that every proxy now owes a reply.
    fn publish(&mut self, Publication { generation, snapshot, ports }: Publication<'_>, now: Instant) {
        let resources = LISTENER_TYPES.into_iter().flat_map(|kind| snapshot.of(kind));
        let desired: Versions =
            resources.map(|resource| (Arc::clone(&resource.name), Arc::clone(&resource.version))).collect();

        // An xDS listener whose version has changed dates from this generation.
        self.desired_since.retain(|name, _| desired.get(name) == self.desired.get(name));
        for name in desired.keys() {
            self.desired_since.entry(Arc::clone(name)).or_insert(generation);
        }
        self.desired = desired;
        self.generation = generation;

        let mut previous = std::mem::take(&mut self.ports);
        for (address, port) in ports {
            let name = names::listener(address);
            let mut listeners = previous.remove(&name).unwrap_or_default();
            listeners.publish(address, port, generation, now);
            self.ports.insert(name, listeners);
        }

        for proxy in self.proxies.values_mut() {
            proxy.silent_since.get_or_insert(now);
        }
    }

    fn has_ready_pod(&self) -> bool {
        self.pod_readiness == Some(None)
    }

    /// Whether a proxy of the fleet's current owner is connected to this controller.
    ///
    /// The proxies of an earlier owner count once the current owner has a ready pod, because the current owner may have adopted them.
    fn has_connected_proxy(&self) -> bool {
        let has_ready_pod = self.has_ready_pod();
        self.proxies.values().any(|proxy| has_ready_pod || !proxy.is_of_earlier_owner)
    }

    /// Whether the fleet has no proxy on any replica. A ready pod that is not connected to us is assumed to be connected to a peer.
    fn is_absent(&self) -> bool {
        !self.has_connected_proxy() && !self.has_ready_pod()
    }

    fn is_reported_absent(&self) -> bool {
        self.reported.get(&ReportKey::FleetAwaits(self.owner.clone())).is_some()
    }

    /// Recomputes the fleet's reports and returns those that changed.
    fn report_changes(&mut self, peers: &PeerAcks, now: Instant) -> Vec<Change> {
        self.acknowledge_listeners(peers);
        let mut changes = self.report_ports(now);
        let pending = self.pending_listeners();
        changes.extend(self.reported_listeners.replace(pending));
        changes
    }

    /// Marks the Gateway API listeners that some proxy has as acknowledged, whichever controller it is connected to.
    fn acknowledge_listeners(&mut self, peers: &PeerAcks) {
        // After an upgrade from a release that recorded no ACKs, ready pods count as having the first snapshot.
        let assumed_generation =
            if peers.was_unrecorded && self.has_ready_pod() { self.initial_generation } else { None };

        for (name, listeners) in &mut self.ports {
            let Some(version) = self.desired.get(name) else { continue };
            let Some(since) = self.desired_since.get(name) else { continue };
            let served_generations =
                self.proxies.values().filter_map(|proxy| proxy.generation_on(name, version, *since));
            let newest_served = served_generations.chain(assumed_generation).max().unwrap_or_default();
            listeners.acknowledge(|digest, listener| {
                listener.generation <= newest_served || peers.listeners.contains(digest)
            });
        }
    }

    /// The reports about the Gateway API listeners that no proxy has acknowledged, although their port is reported as bound. That happens when a
    /// listener is added to an existing port. If the port itself is not bound, the port's report already says so.
    fn pending_listeners(&self) -> Vec<Report> {
        let mut reports = Vec::new();
        for (name, listeners) in &self.ports {
            let has_pending = listeners.pending().next().is_some();
            if !has_pending || !self.is_reported_bound(name) {
                continue;
            }
            for listener in listeners.pending() {
                let Some(owner) = object_key(&listener.id.owner) else { continue };
                let key = listener_key(&owner, &listener.id.name);
                reports.push(Report::FleetAwaits(key, NOT_ACKNOWLEDGED.into()));
            }
        }
        reports
    }
    /// Whether we have reported the port with this name as bound.
    fn is_reported_bound(&self, name: &str) -> bool {
        let Some(bound) = self.report_of_bound_port(name) else { return false };
        self.reported.get(&bound.key()) == Some(&bound)
    }

    /// Recomputes the reports about the fleet and its ports, and returns those that changed.
    fn report_ports(&mut self, now: Instant) -> Vec<Change> {
        let reports: Vec<Report> = if self.has_connected_proxy() {
            self.desired
                .iter()
                .filter_map(|(name, version)| self.current_bind_report(name, version))
                .collect()
        } else if self.has_ready_pod() {
            // The proxies are connected to another controller, or to none.
            self.desired.keys().filter_map(|name| self.report_if_bound_elsewhere(name)).collect()
        } else if now < self.absent_after && !self.is_reported_absent() {
            // Proxies may still reconnect, so the earlier reports stand.
            return Vec::new();
        } else {
            let reason = self.pod_readiness.clone().flatten().unwrap_or_else(|| NO_PROXY.into());
            vec![Report::FleetAwaits(self.owner.clone(), reason)]
        };
        self.reported.replace(reports)
    }

    /// The report that says that a port is bound. `None` if the name encodes no address.
    fn report_of_bound_port(&self, name: &str) -> Option<Report> {
        Some(Report::FleetBind(self.owner.clone(), bind_point(address_of(name)?), BindOutcome::Bound))
    }

    /// The report for a port that none of this replica's proxies has. The port counts as bound if a pod is ready, and some
    /// proxy, perhaps one of a peer, has acknowledged one of its Gateway API listeners. Otherwise there is no report.
    fn report_if_bound_elsewhere(&self, name: &str) -> Option<Report> {
        let is_acknowledged = !self.ports.get(name)?.acknowledged().is_empty();
        if is_acknowledged && self.has_ready_pod() { self.report_of_bound_port(name) } else { None }
    }

    /// The bind report of a port whose desired version is `version`. `None` while nothing is known about the port.
    fn current_bind_report(&self, name: &Arc<str>, version: &Arc<str>) -> Option<Report> {
        let bind_point = bind_point(address_of(name)?);

        // A rejection fails the port only on a proxy that has no earlier version to keep serving.
        for proxy in self.proxies.values() {
            if let Some(nack) = proxy.rejected.get(name)
                && nack.version == *version
                && !proxy.applied.contains_key(name)
            {
                let outcome =
                    BindOutcome::Failed { failure: nack.failure, message: Arc::clone(&nack.message) };
                return Some(Report::FleetBind(self.owner.clone(), bind_point, outcome));
            }
        }

        if self.proxies.values().any(|proxy| proxy.applied.get(name) == Some(version)) {
            return self.report_of_bound_port(name);
        }
        // During an update, the previous version keeps serving, so the previous report stands.
        if self.proxies.values().any(|proxy| proxy.applied.contains_key(name)) {
            return self.reported.get(&ReportKey::FleetBind(self.owner.clone(), bind_point)).cloned();
        }
        self.report_if_bound_elsewhere(name)
    }
}

#[cfg(test)]
mod tests;
