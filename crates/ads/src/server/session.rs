//! One proxy's stream as a state machine, without I/O or clock: requests and snapshots go in, and the next response
//! comes out.
//!
//! Responses are not queued: the next one is computed from the proxy's state at the moment when it can be sent. A
//! stream works in *rounds*. Each round has one target snapshot, and sends its changes in an order that leaves no
//! reference dangling ([`stages`]). For Envoy:
//!
//! 1. new and changed secrets and clusters;
//! 2. once the clusters are acknowledged and their endpoints are sent: route tables, then listeners (also removed ones);
//! 3. once these are acknowledged: the removals of route tables and clusters, then of endpoints and secrets.
//!
//! Then the newest snapshot becomes the target of the next round. Endpoints bypass rounds: the endpoints of the newest
//! snapshot are sent immediately.
//!
//! A proxy that reconnects *renews* its subscriptions, one type at a time. Until it has renewed a type, the server cannot
//! know which resources of that type are outdated. So a stage also waits for the renewals of its types.
//!
//! The proxy is an Envoy or a *native* proxy (Portcullis's own), and the kind of proxy is called its *engine*. When the
//! proxy has caught up with the newest snapshot, that snapshot's generation (sequence number) is reported as *settled*.

#[cfg(test)]
mod client;
#[cfg(test)]
mod fixtures;
mod stages;
#[cfg(test)]
mod tests;
mod types;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use envoy_types::pb::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource as DiscoveryResource,
};
use envoy_types::pb::google::rpc::Status;
use portcullis_model::FilterKinds;

use super::event::{Generation, NackReason};
use super::nack::Nack;
use super::nack_message::without_configuration;
use super::references::{Reference, references};
use super::subscription::{Batch, ChangeKind, Lookup, Nonce, Quarantined, Tables, TooManyNames};
use super::version::VersionedSnapshot;
use crate::features::ProxySupport;
use crate::limits;
use crate::recovery::DroppedRulesReport;
use crate::resource::{Engine, Resource, ResourceType};
use crate::resource_map::ResourceMap;
use types::Subscriptions;

/// Something that happened during a request or a round. The stream reports it to the server's owner as an `Event`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SessionEvent {
    Applied(ResourceType, Vec<Arc<Resource>>),
    Rejected(ResourceType, Nack),
    /// The name of a route table, and the routing rules that are now left out of it because Envoy rejected them.
    Dropped(Arc<str>, DroppedRulesReport),
    Settled(Generation),
}

/// What a round does next.
enum Step {
    Send(Box<DeltaDiscoveryResponse>),
    /// Wait for acknowledgements.
    Wait,
    /// Stop waiting for acknowledgements.
    TimedOut,
    /// Nothing is left to send or to wait for.
    Done,
}

/// The state of one stream.
pub(crate) struct Session {
    subscriptions: Subscriptions,
    /// What the proxy supports, if it is a native one.
    pub(crate) support: ProxySupport,
    /// The nonce of the last response.
    nonce: Nonce,
    /// The last published snapshot. Its generation is 0 until there is one.
    newest: VersionedSnapshot,
    /// The snapshot that the current round sends.
    target: VersionedSnapshot,
    /// ACKs are awaited for this response and all later ones. It is the round's first response, or the first response
    /// since the last timeout.
    first_awaited_nonce: Nonce,
    /// When the wait for ACKs times out. `None` until the wait begins.
    ack_deadline: Option<Instant>,
    /// The endpoints and route tables that Envoy still needs before it can use the clusters and listeners of this round.
    /// These are called their *dependencies* below.
    warming: HashSet<Reference>,
    /// The last generation that was reported as settled.
    settled: Generation,
    /// Whether an ACK timed out and no reply has come since. Rounds go on, but do not count as settled.
    is_unresponsive: bool,
    /// Whether the proxy has resources from an earlier stream, and may not have renewed all its subscriptions yet.
    is_renewing: bool,
    pending_events: Vec<SessionEvent>,
}

/// What an Envoy rejected, kept from one stream to the next.
#[derive(Default)]
pub(crate) struct RejectedState {
    /// The rejected resources of each type, which are not sent again while they stay the same.
    pub(crate) quarantined: Vec<(ResourceType, Quarantined)>,
    /// The search for rejected rules in each route table.
    pub(crate) tables: Tables,
}

impl Session {
    /// Starts a stream, with what the proxy rejected on earlier ones.
    pub(crate) fn new(engine: Engine, rejected: RejectedState) -> Session {
        let mut subscriptions = Subscriptions::new(engine);
        for (kind, quarantined) in rejected.quarantined {
            *subscriptions.get_mut(kind).quarantined_mut() = quarantined;
        }
        *subscriptions.get_mut(ResourceType::Routes).tables_mut() = rejected.tables;

        Session {
            subscriptions,
            // Assumes full support. For a native proxy, the stream replaces this with what the proxy announces.
            support: ProxySupport::with_filters(FilterKinds::ALL),
            nonce: 0,
            newest: VersionedSnapshot::default(),
            target: VersionedSnapshot::default(),
            first_awaited_nonce: 0,
            ack_deadline: None,
            warming: HashSet::new(),
            settled: 0,
            is_unresponsive: false,
            is_renewing: false,
            pending_events: Vec::new(),
        }
    }

    /// Takes the record of what Envoy rejected, so that its next stream need not send those resources again.
    ///
    /// The record is empty for a native proxy, which must be sent a rejected resource again on each stream. Such a proxy
    /// waits for every referenced resource until it has either accepted or rejected that resource.
    pub(crate) fn take_rejected(&mut self) -> RejectedState {
        if self.subscriptions.engine() == Engine::Native {
            return RejectedState::default();
        }

        let mut quarantined = Vec::new();
        for (kind, subscription) in self.subscriptions.iter_mut() {
            let resources = std::mem::take(subscription.quarantined_mut());
            if !resources.is_empty() {
                quarantined.push((kind, resources));
            }
        }

        let mut tables = std::mem::take(self.subscriptions.get_mut(ResourceType::Routes).tables_mut());
        tables.retain(|_, rules| rules.has_dropped_rules());
        RejectedState { quarantined, tables }
    }

    /// Whether this stream's proxy may subscribe to this type.
    pub(crate) fn serves(&self, kind: ResourceType) -> bool {
        kind.engine() == self.subscriptions.engine()
    }

    /// Records a newer snapshot. A snapshot that was built for the other engine is ignored, so the proxy keeps its
    /// configuration.
    pub(crate) fn publish(&mut self, versioned: VersionedSnapshot) {
        if versioned.generation <= self.newest.generation
            || versioned.snapshot.is_for_other_engine(self.subscriptions.engine())
        {
            return;
        }

        // Endpoints do not wait for the next round.
        for (kind, endpoints) in self.subscriptions.iter_mut().filter(|(kind, _)| kind.is_endpoints()) {
            endpoints.mark_changed(self.newest.changes(&versioned, kind));
        }
        self.newest = versioned;

        // The first snapshot starts the first round.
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
        // A request that only changes the subscription has an empty nonce, which does not parse.
        if let Ok(nonce) = request.response_nonce.parse::<Nonce>() {
            self.handle_reply(kind, nonce, request.error_detail.as_ref(), now);
        }

        self.is_renewing |= !request.initial_resource_versions.is_empty();

        let versioned = if kind.is_endpoints() { &self.newest } else { &self.target };
        let empty = ResourceMap::new();
        let published = versioned.snapshot.all(kind).map_or(&empty, AsRef::as_ref);
        self.subscriptions.get_mut(kind).subscribe(kind, request, published)
    }

    /// Handles the ACK of response `nonce`, or its NACK if there is an `error`, and queues the resulting events.
    fn handle_reply(&mut self, kind: ResourceType, nonce: Nonce, error: Option<&Status>, now: Instant) {
        self.is_unresponsive = false;

        let subscription = self.subscriptions.get_mut(kind);
        let (applied, nacks) = match error {
            // A native proxy accepts the rest of a response when it rejects some resources.
            Some(error) if kind.engine() == Engine::Native => {
                subscription.handle_partial_nack(nonce, &error.message, now)
            }
            Some(error) => {
                (Vec::new(), subscription.handle_nack(nonce, &without_configuration(&error.message), now))
            }
            None => subscription.handle_ack(nonce),
        };

        if !applied.is_empty() {
            self.pending_events.push(SessionEvent::Applied(kind, applied));
        }
        for nack in nacks {
            // Envoy will not warm a rejected resource, so the round stops waiting for that resource's dependencies. If
            // only an access log was rejected, the listener is served without the log, and still needs its route tables.
            if nack.reason != NackReason::AccessLog {
                for reference in references(kind, &nack.resource) {
                    self.warming.remove(&reference);
                }
            }
            self.pending_events.push(SessionEvent::Rejected(kind, nack));
        }

        self.report_dropped_rules(kind);
        if !kind.is_endpoints() {
            self.ack_deadline = None; // progress restarts the timeout
        }
    }

    /// Queues an event for each route table whose dropped rules have changed.
    fn report_dropped_rules(&mut self, kind: ResourceType) {
        let reports = self.subscriptions.get_mut(kind).take_reports().into_iter();
        self.pending_events.extend(reports.map(|(table, dropped)| SessionEvent::Dropped(table, dropped)));
    }

    /// Takes the pending events.
    pub(crate) fn take_pending_events(&mut self) -> impl Iterator<Item = SessionEvent> {
        std::mem::take(&mut self.pending_events).into_iter()
    }

    /// When to call [`Session::next`] again even without a request.
    pub(crate) fn next_wakeup(&mut self) -> Option<Instant> {
        let retries = self.subscriptions.iter_mut().filter_map(|(_, subscription)| subscription.next_retry());
        retries.chain(self.ack_deadline).min()
    }

    /// The response to send now, if there is one.
    pub(crate) fn next(&mut self, now: Instant) -> Option<DeltaDiscoveryResponse> {
        if self.newest.generation == 0 {
            return None; // the proxy waits, rather than get an empty configuration
        }

        for (_, subscription) in self.subscriptions.iter_mut() {
            subscription.retry(now);
        }

        loop {
            match self.step(now) {
                Step::Send(response) => return Some(*response),
                Step::Wait => return None,
                Step::TimedOut => {
                    self.is_unresponsive |= self.awaits_reply();
                    self.is_renewing = false;
                    self.reset_ack_wait();
                }
                Step::Done if self.newest.generation > self.target.generation => self.next_round(),
                Step::Done => {
                    self.settle();
                    return None;
                }
            }
        }
    }

    /// Finds the round's next step, by going through its stages from the first. A stage with ACKs outstanding
    /// holds back the later ones.
    fn step(&mut self, now: Instant) -> Step {
        for stage in stages::for_engine(self.subscriptions.engine()) {
            for &(kind, change_kind) in stage.changes {
                if let Some(response) = self.build_response(kind, change_kind, now) {
                    return Step::Send(Box::new(response));
                }
            }

            if let Some(deadline) = self.wait_for_acks(stage.awaited_types, now) {
                if deadline > now {
                    return Step::Wait;
                }
                tracing::warn!(waited = ?limits::ACK_TIMEOUT, "timed out waiting for a proxy's ACK; sending the next updates");
                return Step::TimedOut;
            }
        }

        // No stage waits for a renewal any more.
        self.is_renewing = false;
        Step::Done
    }

    /// Builds the next response with pending changes of one type, and records it as sent. The caller does the actual
    /// sending. `None` if there are no such changes.
    fn build_response(
        &mut self,
        kind: ResourceType,
        change_kind: ChangeKind,
        now: Instant,
    ) -> Option<DeltaDiscoveryResponse> {
        let nonce = self.nonce + 1;
        let batch = self.subscriptions.get_mut(kind).next_batch(change_kind, nonce, |name| {
            look_up(kind, name, &self.newest, &self.target, self.support)
        });
        // This comes before the `?`, because there may be a report without a batch: the proxy may turn out to have the
        // route table without its rejected rules already, so that nothing needs to be sent.
        self.report_dropped_rules(kind);
        let batch = batch?;
        self.nonce = nonce;

        if kind.is_endpoints() {
            // After a NACK that names no resource, the response is bisected: its resources are resent in smaller groups,
            // one group at a time. For other types, the round's ACK timeout ends the wait for a group's reply. Rounds
            // never wait for endpoints, so endpoints need a timeout of their own.
            self.subscriptions.get_mut(kind).end_bisection_test_at(now + limits::ACK_TIMEOUT);
        } else {
            self.ack_deadline = None; // progress restarts the timeout
        }

        for reference in batch.resources.iter().flat_map(|resource| references(kind, resource)) {
            if reference.kind == ResourceType::Endpoints {
                // A new or changed cluster stays in warming until Envoy receives its endpoints, even if Envoy already has
                // them. Envoy does not ask for the same name twice, so the endpoints must be resent unasked.
                self.subscriptions.get_mut(reference.kind).force_resend(&reference.name);
            }
            self.warming.insert(reference);
        }
        Some(to_response(kind, nonce, self.target.generation, &batch))
    }

    /// Begins or continues a stage's wait for ACKs and renewals of these types and for dependencies, and returns the
    /// deadline of the wait. `None` if there is nothing to wait for.
    fn wait_for_acks(&mut self, kinds: &[ResourceType], now: Instant) -> Option<Instant> {
        let lacks_renewal = kinds.iter().any(|kind| self.awaits_renewal(*kind));

        let Session { subscriptions, warming, .. } = self;
        warming.retain(|reference| !subscriptions.get_mut(reference.kind).is_up_to_date(&reference.name));

        // A stage waits for endpoints, and for dependencies of the types that the stage awaits. In particular, the stage
        // of clusters must not wait for route tables, which only a later stage sends.
        let blocks_stage =
            |reference: &Reference| reference.kind.is_endpoints() || kinds.contains(&reference.kind);
        let lacks_ack =
            |kind: &ResourceType| subscriptions.get_mut(*kind).has_unacked_since(self.first_awaited_nonce);
        let is_waiting = lacks_renewal || warming.iter().any(blocks_stage) || kinds.iter().any(lacks_ack);
        if !is_waiting {
            return None;
        }
        Some(*self.ack_deadline.get_or_insert(now + limits::ACK_TIMEOUT))
    }

    /// Whether a reconnecting proxy has yet to renew its subscription to this type.
    fn awaits_renewal(&mut self, kind: ResourceType) -> bool {
        if !self.is_renewing || self.subscriptions.get_mut(kind).started() {
            return false;
        }
        if kind == ResourceType::Routes {
            return self.has_listener_with_route_table();
        }
        self.subscriptions.initial_types().contains(&kind)
    }

    /// Whether Envoy has a listener that refers to a route table. An Envoy with only TCP listeners never subscribes to one.
    fn has_listener_with_route_table(&mut self) -> bool {
        let subscription = self.subscriptions.get_mut(ResourceType::Listener);
        for listener in self.target.snapshot.of(ResourceType::Listener) {
            if !subscription.has_accepted(&listener.name) {
                continue;
            }
            let uses_route_table = !references(ResourceType::Listener, listener).is_empty();
            if uses_route_table {
                return true;
            }
        }
        false
    }

    /// Whether the round waits for a reply, and not only for the proxy to subscribe to a dependency.
    fn awaits_reply(&mut self) -> bool {
        let first_awaited = self.first_awaited_nonce;
        self.subscriptions
            .iter_mut()
            .any(|(kind, subscription)| !kind.is_endpoints() && subscription.has_unacked_since(first_awaited))
    }

    /// Stops waiting for the responses sent so far.
    fn reset_ack_wait(&mut self) {
        self.first_awaited_nonce = self.nonce + 1;
        self.ack_deadline = None;
        self.warming.clear();
        for (_, subscription) in self.subscriptions.iter_mut() {
            subscription.end_bisection_test();
        }
    }

    /// Makes the newest snapshot the target, and marks what differs from the previous one as pending.
    fn next_round(&mut self) {
        for (kind, subscription) in self.subscriptions.iter_mut() {
            subscription.mark_changed(self.target.changes(&self.newest, kind));
        }
        self.target = self.newest.clone();
        self.reset_ack_wait();
    }

    /// Reports the target's generation as settled, once. Nothing is reported if the proxy has stopped replying or has
    /// not subscribed yet: then there is nothing left to send, but the proxy may not have the configuration.
    fn settle(&mut self) {
        if self.is_unresponsive {
            return;
        }
        if self.subscriptions.has_initial_subscriptions() && self.settled < self.target.generation {
            self.settled = self.target.generation;
            self.pending_events.push(SessionEvent::Settled(self.settled));
        }
    }
}

/// The resource to send for a name: from the round's snapshot, or for endpoints from the newest.
fn look_up(
    kind: ResourceType,
    name: &str,
    newest: &VersionedSnapshot,
    target: &VersionedSnapshot,
    support: ProxySupport,
) -> Lookup {
    let published = if kind.is_endpoints() {
        // A cluster of the target snapshot may need endpoints that the newest one has removed.
        newest.get(kind, name).or_else(|| target.get(kind, name))
    } else {
        target.get(kind, name)
    };

    match published {
        Some(resource) if !resource.is_sent_to(support) => Lookup::Absent,
        Some(resource) => Lookup::Found(resource.adapted_to(support)),
        None if newest.get(kind, name).is_some() => Lookup::NextRound,
        None => Lookup::Absent,
    }
}

fn to_response(
    kind: ResourceType,
    nonce: Nonce,
    generation: Generation,
    batch: &Batch,
) -> DeltaDiscoveryResponse {
    DeltaDiscoveryResponse {
        system_version_info: generation.to_string(),
        type_url: kind.url().to_owned(),
        resources: batch.resources.iter().map(|resource| to_discovery_resource(resource)).collect(),
        removed_resources: batch.removed.iter().map(ToString::to_string).collect(),
        nonce: nonce.to_string(),
        ..DeltaDiscoveryResponse::default()
    }
}

/// A resource as it appears in a response.
pub(crate) fn to_discovery_resource(resource: &Resource) -> DiscoveryResource {
    DiscoveryResource {
        name: resource.name.to_string(),
        version: resource.version.to_string(),
        resource: Some(resource.body.clone()),
        ..DiscoveryResource::default()
    }
}
