//! One proxy's stream as a state machine, without I/O or clock: requests and snapshots go in, the next response comes out.
//!
//! Nothing is queued: the next response is computed from the proxy's state at the moment when it can be sent. A
//! stream works in *rounds*. Each round has one target snapshot, and sends its changes in an order that leaves no
//! reference dangling ([`stages`]). For Envoy:
//!
//! 1. new and changed secrets and clusters;
//! 2. once these are acknowledged and the clusters' endpoints are sent: route tables and listeners;
//! 3. once these are acknowledged: removals, in reverse order.
//!
//! Then the newest snapshot becomes the target. Endpoints bypass rounds: those of the newest snapshot are sent
//! immediately.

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

/// A result of a request or of a round, which becomes an event.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Notice {
    Applied(ResourceType, Vec<Arc<Resource>>),
    Refused(ResourceType, Refusal),
    /// The rules now dropped from a route table.
    Dropped(Arc<str>, DroppedRulesReport),
    Settled(Generation),
}

/// What a round does next.
enum Step {
    Send(Box<DeltaDiscoveryResponse>),
    Wait,
    /// Stop waiting for acknowledgements.
    GiveUp,
    Done,
}

/// The state of one stream.
pub(crate) struct Session {
    types: Types,
    /// The filter kinds that the proxy supports, if it is a native one.
    pub(crate) filters: FilterKinds,
    /// The nonce of the last response.
    nonce: Nonce,
    newest: Edition,
    target: Edition,
    /// The first response whose ACK is awaited: the round's first, or the first since the last timeout.
    awaited: Nonce,
    /// When that wait times out.
    hold: Option<Instant>,
    /// The dependencies that the round's resources are still waiting for.
    warming: HashSet<Reference>,
    settled: Generation,
    notices: Vec<Notice>,
}

/// What an Envoy rejected, kept from one stream to the next.
#[derive(Default)]
pub(crate) struct Refused {
    pub(crate) quarantined: Vec<(ResourceType, Quarantined)>,
    pub(crate) tables: Tables,
}

impl Session {
    /// Starts a stream, with what the proxy rejected on earlier ones.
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

    /// What Envoy rejected and is still published. Empty for a native proxy, which must be sent a resource again:
    /// it waits for every referenced resource until it has accepted or rejected it.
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

    /// Whether this stream's proxy may subscribe to this type.
    pub(crate) fn serves(&self, kind: ResourceType) -> bool {
        kind.engine() == self.types.engine()
    }

    /// Records a newer snapshot. One for another engine is ignored, so the proxy keeps its configuration.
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

    /// Handles a request: a subscription change, an ACK or NACK, or both.
    ///
    /// # Errors
    /// When the proxy subscribes to too many names.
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
            // A native proxy accepts the rest of a response when it rejects some resources.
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
            self.hold = None; // progress restarts the timeout
        }
    }

    fn note_dropped(&mut self, kind: ResourceType) {
        let news = self.types.of(kind).news().into_iter();
        self.notices.extend(news.map(|(table, dropped)| Notice::Dropped(table, dropped)));
    }

    /// Takes the pending notices.
    pub(crate) fn notices(&mut self) -> impl Iterator<Item = Notice> {
        std::mem::take(&mut self.notices).into_iter()
    }

    /// When to call [`Session::next`] again even without a request.
    pub(crate) fn wake(&mut self) -> Option<Instant> {
        let retries = self.types.each().filter_map(|(_, subscription)| subscription.next_retry());
        retries.chain(self.hold).min()
    }

    /// The response to send now, if there is one.
    pub(crate) fn next(&mut self, now: Instant) -> Option<DeltaDiscoveryResponse> {
        if self.newest.generation == 0 {
            return None; // the proxy waits, rather than get an empty configuration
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
        self.note_dropped(kind); // the proxy may turn out to have the right variant already
        let batch = batch?;
        self.nonce = nonce;
        if kind.is_endpoints() {
            self.types.of(kind).acquit_at(now + limits::HOLD); // no round waits for endpoints, so none ends this test
        } else {
            self.hold = None; // progress restarts the timeout
        }
        for reference in batch.resources.iter().flat_map(|resource| references(kind, resource)) {
            if reference.kind == ResourceType::Endpoints {
                // Envoy subscribes to a name only once, but a new or changed cluster waits for endpoints even if
                // Envoy already has them.
                self.types.of(reference.kind).repeat(&reference.name);
            }
            self.warming.insert(reference);
        }
        Some(response(kind, nonce, self.target.generation, &batch))
    }

    /// The deadline of the wait for ACKs of these types, if any are outstanding.
    fn hold(&mut self, kinds: &[ResourceType], now: Instant) -> Option<Instant> {
        let Session { types, warming, .. } = self;
        warming.retain(|reference| !types.of(reference.kind).is_answered(&reference.name));
        // Route tables come after clusters, so clusters do not wait for them.
        let warms = |reference: &Reference| reference.kind.is_endpoints() || kinds.contains(&reference.kind);
        let awaits =
            warming.iter().any(warms) || kinds.iter().any(|kind| types.of(*kind).awaits(self.awaited));
        awaits.then(|| *self.hold.get_or_insert(now + limits::HOLD))
    }

    /// Stops waiting for the responses sent so far.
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
        // A cluster of the target snapshot may need endpoints that the newest one has removed.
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

/// A resource as it appears in a response.
pub(crate) fn sent(resource: &Resource) -> Sent {
    Sent {
        name: resource.name.to_string(),
        version: resource.version.to_string(),
        resource: Some(resource.body.clone()),
        ..Sent::default()
    }
}
