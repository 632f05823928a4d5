//! Derives bind and readiness reports from the ACKs and NACKs of each fleet's proxies.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_api::ObjectKey;
use portcullis_store::{BindFailure, BindOutcome, Change, Report, ReportKey};
use portcullis_xds::{Event, Generation, Node, RefusalReason, Resource, ResourceType, Snapshot, address_of};

use crate::active_reports::Told;
use crate::envoy::bind_failure;
use crate::reconciler::point;

/// How long proxies may take to reconnect, after a disconnect or a controller restart, before they are reported
/// absent. A proxy retries at least every three seconds.
pub(in crate::cluster) const ABSENCE: Duration = Duration::from_secs(15);

/// The resource types that represent a bound address, for each engine. The resource name encodes the address.
const BOUND: [ResourceType; 2] = [ResourceType::Listener, ResourceType::NativePort];

/// The status message of a fleet without a connected proxy.
const NOBODY: &str = "no proxy of the Gateway is connected to this controller yet";

/// The ACK state of all fleets.
pub(super) struct Heard {
    started: Instant,
    fleets: BTreeMap<Arc<str>, Fleet>,
    /// What each fleet's pods are waiting for, if known. `None` means that some pods are ready.
    pods: HashMap<Arc<str>, Option<Arc<str>>>,
    /// Proxies of fleets that are not published yet, or were withdrawn.
    strangers: HashMap<Arc<str>, HashMap<Arc<str>, Proxy>>,
}

struct Fleet {
    owner: ObjectKey,
    generation: Generation,
    /// The listener versions that its proxies should have.
    wanted: Versions,
    proxies: HashMap<Arc<str>, Proxy>,
    /// When the fleet is reported absent if it still has no proxy.
    awaited: Instant,
    /// What its pods are waiting for, if known.
    pods: Option<Option<Arc<str>>>,
    told: Told,
}

/// Listener versions by name.
type Versions = BTreeMap<Arc<str>, Arc<str>>;

#[derive(Default)]
struct Proxy {
    /// The number of open streams. A new one may start before the old one's end is noticed.
    streams: usize,
    applied: Versions,
    refused: BTreeMap<Arc<str>, Refused>,
}

struct Refused {
    version: Arc<str>,
    failure: BindFailure,
    words: Arc<str>,
}

impl Heard {
    pub(super) fn new(now: Instant) -> Self {
        Self { started: now, fleets: BTreeMap::new(), pods: HashMap::new(), strangers: HashMap::new() }
    }

    /// Records the snapshot that was published for a fleet.
    pub(super) fn publish(
        &mut self,
        (name, owner): (&Arc<str>, &ObjectKey),
        (generation, snapshot): (Generation, &Snapshot),
        now: Instant,
    ) -> Vec<Change> {
        let addresses = BOUND.into_iter().flat_map(|kind| snapshot.of(kind));
        let wanted = addresses.map(|one| (Arc::clone(&one.name), Arc::clone(&one.version))).collect();
        // After a restart, give proxies time to reconnect.
        let awaited = if now < self.started + ABSENCE { self.started + ABSENCE } else { now };
        let (strangers, pods, owner) = (&mut self.strangers, &self.pods, owner.clone());
        let fleet = self.fleets.entry(Arc::clone(name)).or_insert_with(|| Fleet {
            owner,
            generation,
            wanted: Versions::new(),
            proxies: strangers.remove(name).unwrap_or_default(),
            awaited,
            pods: pods.get(name).cloned(),
            told: Told::default(),
        });
        (fleet.generation, fleet.wanted) = (generation, wanted);
        fleet.tell(now)
    }

    /// Records what a fleet's pods are waiting for: `None` if some are ready.
    pub(super) fn see(&mut self, name: &str, awaits: Option<&Arc<str>>, now: Instant) -> Vec<Change> {
        self.pods.insert(name.into(), awaits.cloned());
        let Some(fleet) = self.fleets.get_mut(name) else { return Vec::new() };
        fleet.pods = Some(awaits.cloned());
        fleet.tell(now)
    }

    /// Forgets a fleet.
    pub(super) fn withdraw(&mut self, name: &str) -> Vec<Change> {
        let Some((name, mut fleet)) = self.fleets.remove_entry(name) else { return Vec::new() };
        if !fleet.proxies.is_empty() {
            self.strangers.insert(name, fleet.proxies);
        }
        fleet.told.renew([])
    }

    /// Handles an event of the xDS server. Returns the reports that changed.
    pub(super) fn hear(&mut self, event: &Event, now: Instant) -> Vec<Change> {
        let (Event::Connected { node }
        | Event::Disconnected { node }
        | Event::Applied { node, .. }
        | Event::Refused { node, .. }
        | Event::Dropped { node, .. }
        | Event::Settled { node, .. }) = event;
        let Some(fleet) = self.fleets.get_mut(&node.cluster) else {
            let proxies = self.strangers.entry(Arc::clone(&node.cluster)).or_default();
            note(proxies, node, event);
            self.strangers.retain(|_, proxies| !proxies.is_empty());
            return Vec::new();
        };
        note(&mut fleet.proxies, node, event);
        match event {
            Event::Disconnected { .. } if fleet.proxies.is_empty() => fleet.awaited = now + ABSENCE,
            Event::Settled { node, generation } if *generation == fleet.generation => {
                if let Some(proxy) = fleet.proxies.get_mut(&node.id) {
                    proxy.settle(&fleet.wanted);
                }
            }
            _ => {}
        }
        fleet.tell(now)
    }

    /// When to call [`expire`](Self::expire) next, if at all.
    pub(super) fn next(&self) -> Option<Instant> {
        let absent = self.fleets.values().filter(|fleet| fleet.is_absent() && !fleet.is_told_absent());
        absent.map(|fleet| fleet.awaited).min()
    }

    /// Reports the fleets whose proxies did not connect in time.
    pub(super) fn late(&mut self, now: Instant) -> Vec<Change> {
        self.fleets.values_mut().flat_map(|fleet| fleet.tell(now)).collect()
    }
}

/// Updates the state of the proxy that an event is about.
fn note(proxies: &mut HashMap<Arc<str>, Proxy>, node: &Node, event: &Event) {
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
        Event::Applied { kind, resources, .. } if BOUND.contains(kind) => {
            if let Some(proxy) = proxies.get_mut(&node.id) {
                resources.iter().for_each(|resource| proxy.apply(resource));
            }
        }
        Event::Refused { kind, resource, reason, message, .. } if BOUND.contains(kind) => {
            if let Some(proxy) = proxies.get_mut(&node.id) {
                proxy.refuse(resource, *reason, message);
            }
        }
        Event::Applied { .. } | Event::Refused { .. } | Event::Dropped { .. } | Event::Settled { .. } => {}
    }
}

impl Proxy {
    fn apply(&mut self, resource: &Resource) {
        self.refused.remove(&resource.name);
        self.applied.insert(Arc::clone(&resource.name), Arc::clone(&resource.version));
    }

    fn refuse(&mut self, resource: &Resource, reason: RefusalReason, words: &Arc<str>) {
        let failure = match reason {
            RefusalReason::CannotBind => crate::reconciler::cause(&bind_failure(words)),
            RefusalReason::Invalid => BindFailure::Refused,
            RefusalReason::AccessLog => return, // the listener still serves
        };
        let refused = Refused { version: Arc::clone(&resource.version), failure, words: Arc::clone(words) };
        self.refused.insert(Arc::clone(&resource.name), refused);
    }

    /// The proxy is in sync: it has every resource that it did not reject.
    fn settle(&mut self, wanted: &Versions) {
        self.refused.retain(|name, refused| wanted.get(name) == Some(&refused.version));
        let had: Versions = std::mem::take(&mut self.applied);
        for (name, version) in wanted {
            let kept = match self.refused.contains_key(name) {
                true => had.get(name),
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
        self.proxies.is_empty() && self.pods != Some(None)
    }

    fn is_told_absent(&self) -> bool {
        self.told.get(&ReportKey::FleetAwaits(self.owner.clone())).is_some()
    }

    /// Recomputes the fleet's reports and returns those that changed.
    fn tell(&mut self, now: Instant) -> Vec<Change> {
        let reports: Vec<Report> = match self.proxies.is_empty() {
            // The proxies are connected to another controller. They only become ready once they have their whole
            // configuration.
            true if self.pods == Some(None) => {
                self.wanted.keys().filter_map(|name| self.bound(name)).collect()
            }
            true if now < self.awaited && !self.is_told_absent() => return Vec::new(),
            true => {
                let what = self.pods.clone().flatten().unwrap_or_else(|| NOBODY.into());
                vec![Report::FleetAwaits(self.owner.clone(), what)]
            }
            false => self.wanted.iter().filter_map(|(name, version)| self.report(name, version)).collect(),
        };
        self.told.renew(reports)
    }

    fn bound(&self, name: &str) -> Option<Report> {
        Some(Report::FleetBind(self.owner.clone(), point(address_of(name)?), BindOutcome::Bound))
    }

    /// The bind report of a listener: bound if a proxy has it and none rejects it. During an update, the previous
    /// version keeps serving.
    fn report(&self, name: &Arc<str>, version: &Arc<str>) -> Option<Report> {
        let point = point(address_of(name)?);
        let key = ReportKey::FleetBind(self.owner.clone(), point);
        let refuses = |proxy: &&Proxy| proxy.refused.get(name).is_some_and(|one| one.version == *version);
        let refusing =
            self.proxies.values().find(|proxy| refuses(proxy) && !proxy.applied.contains_key(name));
        if let Some(refused) = refusing.and_then(|proxy| proxy.refused.get(name)) {
            let outcome =
                BindOutcome::Failed { failure: refused.failure, message: Arc::clone(&refused.words) };
            return Some(Report::FleetBind(self.owner.clone(), point, outcome));
        }
        let has = |proxy: &Proxy| proxy.applied.get(name) == Some(version);
        let serves = |proxy: &Proxy| proxy.applied.contains_key(name);
        match self.proxies.values().any(has) {
            true => self.bound(name),
            false if self.proxies.values().any(serves) => self.told.get(&key).cloned(),
            false => None,
        }
    }
}

#[cfg(test)]
mod tests;
