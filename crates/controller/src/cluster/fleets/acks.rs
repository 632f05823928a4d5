//! What the proxies of fleets say, as reports on what they serve.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_api::ObjectKey;
use portcullis_store::{BindFailure, BindOutcome, Change, Report, ReportKey};
use portcullis_xds::{Event, Generation, Node, RefusalReason, Resource, ResourceType, Snapshot, address_of};

use crate::active_reports::Told;
use crate::envoy::bind_failure;
use crate::reconciler::point;

/// How long proxies that were there, or may have been before this controller was, may take to come back before their
/// absence is told. A proxy tries at least every three seconds.
pub(in crate::cluster) const ABSENCE: Duration = Duration::from_secs(15);

/// The resources that are bound addresses, of either engine; their names tell which.
const BOUND: [ResourceType; 2] = [ResourceType::Listener, ResourceType::NativePort];

/// What is told of a fleet without any proxy.
const NOBODY: &str = "no proxy of the Gateway is connected to this controller yet";

/// The fleets, and what was said of them.
pub(super) struct Heard {
    started: Instant,
    fleets: BTreeMap<Arc<str>, Fleet>,
    /// What the pods of fleets wait for, where that is known: nothing, if some are ready.
    pods: HashMap<Arc<str>, Option<Arc<str>>>,
    /// Proxies of fleets that are not known yet, or no more.
    strangers: HashMap<Arc<str>, HashMap<Arc<str>, Proxy>>,
}

struct Fleet {
    owner: ObjectKey,
    generation: Generation,
    /// The versions of the listeners that its proxies are to have.
    wanted: Versions,
    proxies: HashMap<Arc<str>, Proxy>,
    /// From when on it is told that there is none.
    awaited: Instant,
    /// What its pods wait for, where that is known.
    pods: Option<Option<Arc<str>>>,
    told: Told,
}

/// Versions of listeners by name.
type Versions = BTreeMap<Arc<str>, Arc<str>>;

#[derive(Default)]
struct Proxy {
    /// How many streams it has: a new one may begin before the end of the old one is noticed.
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

    /// Takes note of what a fleet is to have.
    pub(super) fn publish(
        &mut self,
        (name, owner): (&Arc<str>, &ObjectKey),
        (generation, snapshot): (Generation, &Snapshot),
        now: Instant,
    ) -> Vec<Change> {
        let addresses = BOUND.into_iter().flat_map(|kind| snapshot.of(kind));
        let wanted = addresses.map(|one| (Arc::clone(&one.name), Arc::clone(&one.version))).collect();
        // A controller that has just begun does not know who is on the way to it.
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

    /// Takes note of what the pods of a fleet wait for: nothing, if some are ready.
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

    /// Takes what the server says; gives what is told otherwise than before.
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

    /// When to ask [`late`](Self::late), if ever.
    pub(super) fn next(&self) -> Option<Instant> {
        let absent = self.fleets.values().filter(|fleet| fleet.is_absent() && !fleet.is_told_absent());
        absent.map(|fleet| fleet.awaited).min()
    }

    /// What has to be told because somebody has not come.
    pub(super) fn late(&mut self, now: Instant) -> Vec<Change> {
        self.fleets.values_mut().flat_map(|fleet| fleet.tell(now)).collect()
    }
}

/// Takes note of what a proxy says of itself.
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
            RefusalReason::AccessLog => return, // it serves
        };
        let refused = Refused { version: Arc::clone(&resource.version), failure, words: Arc::clone(words) };
        self.refused.insert(Arc::clone(&resource.name), refused);
    }

    /// It has everything that it has not refused.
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
    /// Whether it has no proxy anywhere.
    fn is_absent(&self) -> bool {
        self.proxies.is_empty() && self.pods != Some(None)
    }

    fn is_told_absent(&self) -> bool {
        self.told.get(&ReportKey::FleetAwaits(self.owner.clone())).is_some()
    }

    /// What is said otherwise than before.
    fn tell(&mut self, now: Instant) -> Vec<Change> {
        let reports: Vec<Report> = match self.proxies.is_empty() {
            // They are connected to another controller, and became ready when they had all that they should have.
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

    /// How binding a listener's address went: it is bound when a proxy has the listener and none refuses it. While a change
    /// is on its way, what is there serves on.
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
