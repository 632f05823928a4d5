//! One proxy's stream as a state machine, without I/O or clock: requests and snapshots go in, the next response comes out.
//!
//! Nothing is queued: what is to be sent next follows from what the proxy has, wants and should have at the moment when it
//! can be sent. A stream works in *rounds*. In a round one snapshot is the target, and its changes are sent in the order
//! that lets nothing refer to what is not there ([`stages`]): to an Envoy
//!
//! 1. secrets and clusters that are new or different;
//! 2. when these are acknowledged, and the endpoints of the clusters sent: route tables and listeners;
//! 3. when these are acknowledged: what is no more, in the reverse order.
//!
//! Then the newest snapshot becomes the target. Endpoints stand apart: those of the newest snapshot are sent at once.

#[cfg(test)]
mod client;
mod stages;
#[cfg(test)]
mod tests;
mod types;
#[cfg(test)]
mod world;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use envoy_types::pb::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource as Sent,
};
use envoy_types::pb::google::rpc::Status;
use portcullis_model::FilterKinds;

use super::edition::Edition;
use super::event::{Generation, RefusalReason};
use super::references::{Reference, references};
use super::refusal::Refusal;
use super::subscription::{Batch, Found, Nonce, Part, Quarantined, Tables, TooManyNames};
use crate::limits;
use crate::recovery::DroppedRulesReport;
use crate::resource::{Engine, Resource, ResourceMap, ResourceType};
use types::Types;

/// Something that came of a request or of a round.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Notice {
    Applied(ResourceType, Vec<Arc<Resource>>),
    Refused(ResourceType, Refusal),
    /// The rules that a route table is served without from now on.
    Dropped(Arc<str>, DroppedRulesReport),
    Settled(Generation),
}

/// What a round does next.
enum Step {
    Send(Box<DeltaDiscoveryResponse>),
    Wait,
    /// Nobody is waited for any more.
    GiveUp,
    Done,
}

/// One stream.
pub(crate) struct Session {
    types: Types,
    /// The filter kinds that the proxy supports, if it is a native one.
    pub(crate) filters: FilterKinds,
    /// The last response's number.
    nonce: Nonce,
    newest: Edition,
    target: Edition,
    /// The first response whose answer is waited for: the round's first, or the first since waiting was given up.
    awaited: Nonce,
    /// How long that goes on.
    hold: Option<Instant>,
    /// What the resources of the round look up and did not get yet.
    warming: HashSet<Reference>,
    settled: Generation,
    notices: Vec<Notice>,
}

/// What an Envoy refused, kept from one stream to the next.
#[derive(Default)]
pub(crate) struct Refused {
    pub(crate) quarantined: Vec<(ResourceType, Quarantined)>,
    pub(crate) tables: Tables,
}

impl Session {
    /// A stream of a proxy that refused something on an earlier one.
    pub(crate) fn new(engine: Engine, refused: Refused) -> Session {
        let mut types = Types::new(engine);
        for (kind, quarantined) in refused.quarantined {
            *types.of(kind).quarantined() = quarantined;
        }
        *types.of(ResourceType::Routes).tables() = refused.tables;
        Session {
            types,
            filters: FilterKinds::ALL,
            nonce: 0,
            newest: Edition::default(),
            target: Edition::default(),
            awaited: 0,
            hold: None,
            warming: HashSet::new(),
            settled: 0,
            notices: Vec::new(),
        }
    }

    /// What the Envoy refused and still would be sent. A proxy of ours is sent it again: it names what it refuses, and until
    /// then waits for all that there is.
    pub(crate) fn refused(&mut self) -> Refused {
        if self.types.engine() == Engine::Native {
            return Refused::default();
        }
        let refused = self.types.each().map(|(kind, of)| (kind, std::mem::take(of.quarantined())));
        let quarantined = refused.filter(|(_, quarantined)| !quarantined.is_empty()).collect();
        let mut tables = std::mem::take(self.types.of(ResourceType::Routes).tables());
        tables.retain(|_, rules| rules.has_dropped_rules());
        Refused { quarantined, tables }
    }

    /// Whether the proxy at the other end can ask for this type.
    pub(crate) fn serves(&self, kind: ResourceType) -> bool {
        kind.engine() == self.types.engine()
    }

    /// Takes a newer snapshot. One for other engines says nothing here: the proxy keeps what it has.
    pub(crate) fn publish(&mut self, edition: Edition) {
        if edition.generation <= self.newest.generation || edition.snapshot.is_foreign_to(self.types.engine())
        {
            return;
        }
        for (kind, endpoints) in self.types.each().filter(|(kind, _)| kind.is_endpoints()) {
            endpoints.touch(self.newest.changes(&edition, kind));
        }
        self.newest = edition;
        if self.target.generation == 0 {
            self.next_round();
        }
    }

    /// Takes a request: a change of interest, an answer to a response, or both.
    ///
    /// # Errors
    /// When it subscribes to too much.
    pub(crate) fn request(
        &mut self,
        kind: ResourceType,
        request: &DeltaDiscoveryRequest,
        now: Instant,
    ) -> Result<(), TooManyNames> {
        if let Ok(nonce) = request.response_nonce.parse::<Nonce>() {
            self.answer(kind, nonce, request.error_detail.as_ref(), now);
        }
        let edition = if kind.is_endpoints() { &self.newest } else { &self.target };
        let none = ResourceMap::new();
        let all = edition.snapshot.all(kind).map_or(&none, AsRef::as_ref);
        self.types.of(kind).subscribe(kind, request, all)
    }

    fn answer(&mut self, kind: ResourceType, nonce: Nonce, error: Option<&Status>, now: Instant) {
        let subscription = self.types.of(kind);
        let (applied, refusals) = match error {
            // A proxy of ours takes the rest of a response of which it refuses something.
            Some(error) if kind.engine() == Engine::Native => {
                subscription.accept_others(nonce, &error.message, now)
            }
            Some(error) => (Vec::new(), subscription.refuse(nonce, &error.message, now)),
            None => subscription.acknowledge(nonce),
        };
        if !applied.is_empty() {
            self.notices.push(Notice::Applied(kind, applied));
        }
        for refusal in refusals {
            if refusal.reason != RefusalReason::AccessLog {
                for reference in references(kind, &refusal.resource) {
                    self.warming.remove(&reference);
                }
            }
            self.notices.push(Notice::Refused(kind, refusal));
        }
        self.note_dropped(kind);
        if !kind.is_endpoints() {
            self.hold = None; // who moves on is waited for anew
        }
    }

    fn note_dropped(&mut self, kind: ResourceType) {
        let news = self.types.of(kind).news().into_iter();
        self.notices.extend(news.map(|(table, dropped)| Notice::Dropped(table, dropped)));
    }

    /// What happened since this was last asked.
    pub(crate) fn notices(&mut self) -> impl Iterator<Item = Notice> {
        std::mem::take(&mut self.notices).into_iter()
    }

    /// When to ask for the next response again although nothing came in.
    pub(crate) fn wake(&mut self) -> Option<Instant> {
        let retries = self.types.each().filter_map(|(_, subscription)| subscription.next_retry());
        retries.chain(self.hold).min()
    }

    /// The response to send now, if there is one.
    pub(crate) fn next(&mut self, now: Instant) -> Option<DeltaDiscoveryResponse> {
        if self.newest.generation == 0 {
            return None; // a proxy waits rather than be told that there is nothing
        }
        for (_, subscription) in self.types.each() {
            subscription.retry(now);
        }
        loop {
            match self.step(now) {
                Step::Send(response) => return Some(*response),
                Step::Wait => return None,
                Step::GiveUp => self.await_from_now(),
                Step::Done if self.newest.generation > self.target.generation => self.next_round(),
                Step::Done => {
                    self.settle();
                    return None;
                }
            }
        }
    }

    fn step(&mut self, now: Instant) -> Step {
        for &(changes, awaited) in stages::of(self.types.engine()) {
            for &(kind, part) in changes {
                if let Some(response) = self.send(kind, part, now) {
                    return Step::Send(Box::new(response));
                }
            }
            match self.hold(awaited, now) {
                None => {}
                Some(until) if until > now => return Step::Wait,
                Some(_) => {
                    tracing::warn!(waited = ?limits::HOLD, "a proxy does not acknowledge; what waits for it is sent");
                    return Step::GiveUp;
                }
            }
        }
        Step::Done
    }

    fn send(&mut self, kind: ResourceType, part: Part, now: Instant) -> Option<DeltaDiscoveryResponse> {
        let nonce = self.nonce + 1;
        let (newest, target, filters) = (&self.newest, &self.target, self.filters);
        let batch = self.types.of(kind).take(part, nonce, |name| find(kind, name, newest, target, filters));
        self.note_dropped(kind); // it may have turned out that an Envoy has what is wanted of it
        let batch = batch?;
        self.nonce = nonce;
        if kind.is_endpoints() {
            self.types.of(kind).acquit_at(now + limits::HOLD); // no round waits for them, so none gives them up
        } else {
            self.hold = None; // who moves on is waited for anew
        }
        for reference in batch.resources.iter().flat_map(|resource| references(kind, resource)) {
            if reference.kind == ResourceType::Endpoints {
                // An Envoy subscribes to a name once: for another cluster of that name, and for a cluster that has
                // changed, it waits for endpoints that it has already got.
                self.types.of(reference.kind).repeat(&reference.name);
            }
            self.warming.insert(reference);
        }
        Some(response(kind, nonce, self.target.generation, &batch))
    }

    /// Until when what comes next waits for the acknowledgement of one of these types, if it has to.
    fn hold(&mut self, kinds: &[ResourceType], now: Instant) -> Option<Instant> {
        let Session { types, warming, .. } = self;
        warming.retain(|reference| !types.of(reference.kind).is_answered(&reference.name));
        // Route tables come after clusters, so clusters do not wait for them.
        let warms = |reference: &Reference| reference.kind.is_endpoints() || kinds.contains(&reference.kind);
        let awaits =
            warming.iter().any(warms) || kinds.iter().any(|kind| types.of(*kind).awaits(self.awaited));
        awaits.then(|| *self.hold.get_or_insert(now + limits::HOLD))
    }

    /// Whatever has not been answered so far is no longer waited for.
    fn await_from_now(&mut self) {
        self.awaited = self.nonce + 1;
        self.hold = None;
        self.warming.clear();
        for (_, subscription) in self.types.each() {
            subscription.acquit();
        }
    }

    fn next_round(&mut self) {
        for (kind, subscription) in self.types.each() {
            subscription.touch(self.target.changes(&self.newest, kind));
        }
        self.target = self.newest.clone();
        self.await_from_now();
    }

    fn settle(&mut self) {
        if self.types.are_listening() && self.settled < self.target.generation {
            self.settled = self.target.generation;
            self.notices.push(Notice::Settled(self.settled));
        }
    }
}

fn find(kind: ResourceType, name: &str, newest: &Edition, target: &Edition, filters: FilterKinds) -> Found {
    let found = match kind {
        // A cluster of the target may need endpoints that the newest has no more.
        _ if kind.is_endpoints() => newest.get(kind, name).or_else(|| target.get(kind, name)),
        _ => target.get(kind, name),
    };
    match found {
        Some(resource) => Found::Is(resource.for_proxy(filters)),
        None if newest.get(kind, name).is_some() => Found::Later,
        None => Found::Absent,
    }
}

fn response(
    kind: ResourceType,
    nonce: Nonce,
    generation: Generation,
    batch: &Batch,
) -> DeltaDiscoveryResponse {
    DeltaDiscoveryResponse {
        system_version_info: generation.to_string(),
        type_url: kind.url().to_owned(),
        resources: batch.resources.iter().map(|resource| sent(resource)).collect(),
        removed_resources: batch.removed.iter().map(ToString::to_string).collect(),
        nonce: nonce.to_string(),
        ..DeltaDiscoveryResponse::default()
    }
}

/// A resource as a response has it.
pub(crate) fn sent(resource: &Resource) -> Sent {
    Sent {
        name: resource.name.to_string(),
        version: resource.version.to_string(),
        resource: Some(resource.body.clone()),
        ..Sent::default()
    }
}
