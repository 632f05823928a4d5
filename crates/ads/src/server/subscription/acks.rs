//! Handles ACKs and NACKs.
//!
//! A rejected version is *quarantined*: a *fallback* is served in its place. The fallback is the last accepted version,
//! the same listener without some access logs, a version that refuses traffic, or removal. The rejected version is
//! retried only for three errors: a failed bind, a dynamic module that Envoy is still fetching, and a log file that
//! cannot be opened.
//!
//! Two searches narrow a NACK down:
//!
//! - If the NACK names no resource, the response is *bisected*: its resources are resent in ever smaller groups.
//! - If a route table is at fault, *variants* of it that lack some rules are sent, to isolate the faulty rules.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{InFlight, Nonce, SentUpdate, Subscription};
use crate::limits;
use crate::recovery::{Fallback, NackOutcome, is_temporary};
use crate::resource::Resource;
use crate::server::event::NackReason;
use crate::server::fallback;
use crate::server::nack::{self, Nack};

/// The rejected versions, by name.
pub(crate) type Quarantined = HashMap<Arc<str>, Quarantine>;

/// A version that the proxy rejected.
pub(crate) struct Quarantine {
    pub(super) rejected: Arc<Resource>,
    /// The last accepted version.
    pub(super) last_good: Option<Arc<Resource>>,
    /// What is served instead.
    pub(super) fallback: Fallback,
    /// When to retry, if the error may be temporary.
    retry_at: Option<Instant>,
    /// The last delay before a retry. Set only if the version was rejected for a log file that Envoy could not open.
    /// Such a version stays in quarantine during a retry, so that the same failure is not reported again.
    log_file_delay: Option<Duration>,
}

impl Quarantine {
    /// Whether the rejected version is to be sent, to see if its log file can be opened now. `retry_at` is cleared when
    /// its time has come.
    pub(super) fn is_retrying(&self) -> bool {
        self.log_file_delay.is_some() && self.retry_at.is_none()
    }

    /// Schedules the next attempt to open the log file, with twice the last delay.
    fn schedule_log_file_retry(&mut self, now: Instant) {
        let (first, longest) = limits::LOG_FILE_RETRY;
        let delay = self.log_file_delay.map_or(first, |last| longest.min(last * 2));
        self.log_file_delay = Some(delay);
        self.retry_at = Some(now + delay);
    }

    /// Whether `nack` says that a retry of the log file has failed with the same error as the first attempt.
    fn is_repeated_by(&self, nack: &Nack) -> bool {
        let Fallback::WithoutLogs(_, first_messages) = &self.fallback else { return false };
        self.is_retrying()
            && self.rejected.version == nack.resource.version
            && first_messages.starts_with(&*nack.message)
    }
}

impl Subscription {
    /// Whether response `first_nonce` or a later one is unacknowledged, or a NACK is still being bisected.
    pub(crate) fn has_unacked_since(&self, first_nonce: Nonce) -> bool {
        self.unacked.range(first_nonce..).next().is_some() || !self.candidates.is_finished()
    }

    /// Stops waiting for the reply to the group that the bisection sent last (its current *test*).
    pub(crate) fn end_bisection_test(&mut self) {
        self.candidates.end_bisection_test();
    }

    /// Ends the current bisection test at this time, unless a reply arrives first.
    pub(crate) fn end_bisection_test_at(&mut self, deadline: Instant) {
        self.candidates.set_deadline(deadline);
    }

    /// Handles an ACK. Returns the accepted resources, and a rejection for each listener among them that is served
    /// without its access logs.
    pub(crate) fn handle_ack(&mut self, nonce: Nonce) -> (Vec<Arc<Resource>>, Vec<Nack>) {
        self.candidates.record_reply(nonce);

        let mut applied = Vec::new();
        let mut access_log_nacks = Vec::new();
        for name in self.unacked.remove(&nonce).unwrap_or_default() {
            let resource = match self.take_in_flight(&name, nonce) {
                Some(SentUpdate::Resource(resource)) => resource,
                Some(SentUpdate::Removal) => {
                    self.sent_versions.remove(&name);
                    continue;
                }
                None => continue,
            };
            self.record_accepted(&resource);

            let Some(quarantine) = self.quarantine_for_fallback(&resource) else {
                applied.push(resource);
                continue;
            };
            // What was accepted is a fallback. If it only lacks access logs, the original counts as applied and the
            // logs as rejected. With any other fallback, the rejection stands.
            if let Fallback::WithoutLogs(_, message) = &quarantine.fallback {
                applied.push(Arc::clone(&quarantine.rejected));
                access_log_nacks.push(Nack {
                    resource: Arc::clone(&quarantine.rejected),
                    reason: NackReason::AccessLog,
                    message: Arc::clone(message),
                });
            }
        }
        (applied, access_log_nacks)
    }

    /// If `resource` is the fallback for a quarantined version, returns that version's quarantine entry.
    fn quarantine_for_fallback(&self, resource: &Resource) -> Option<&Quarantine> {
        let quarantine = self.quarantined.get(&resource.name)?;
        let fallback = quarantine.fallback.resource()?;
        (fallback.version == resource.version).then_some(quarantine)
    }

    /// Records that the proxy accepted a resource.
    fn record_accepted(&mut self, resource: &Arc<Resource>) {
        if let Some(sent) = self.sent_versions.get_mut(&resource.name) {
            sent.accepted_version = Some(Arc::clone(&resource.version));
            sent.last_good = Some(Arc::clone(resource));
        }

        // A version that was rejected has now succeeded.
        if let Some(quarantine) = self.quarantined.get(&resource.name)
            && quarantine.rejected.version == resource.version
        {
            self.quarantined.remove(&resource.name);
        }

        if let Some(isolation) = self.tables.get_mut(&resource.name) {
            let has_next_variant = isolation.ack(&resource.version);
            if has_next_variant {
                self.pending.insert(Arc::clone(&resource.name));
            }
            if let Some(dropped) = isolation.take_report() {
                self.reports.push((Arc::clone(&resource.name), dropped));
            }
        }
    }

    /// Takes the update that response `nonce` held for this name. `None` if a later response superseded it.
    fn take_in_flight(&mut self, name: &str, nonce: Nonce) -> Option<SentUpdate> {
        let sent = self.sent_versions.get_mut(name)?;
        let in_flight = sent.in_flight.take_if(|in_flight| in_flight.nonce == nonce)?;
        Some(in_flight.update)
    }

    /// Handles a NACK, and returns the resources that are known to be at fault. Those resources are quarantined.
    ///
    /// The response's other resources are sent again: together if the fault is known, or else in ever smaller groups. If
    /// a route table is at fault and a single rule may be the cause, another variant of the table is sent instead.
    pub(crate) fn handle_nack(&mut self, nonce: Nonce, message: &str, now: Instant) -> Vec<Nack> {
        self.candidates.record_reply(nonce);
        if is_temporary(message) {
            self.rule_retry = Some(now + limits::MODULE_RETRY);
        }

        let mut resources = Vec::new();
        let mut removed = Vec::new();
        let mut any_superseded = false;
        for name in self.unacked.remove(&nonce).unwrap_or_default() {
            match self.take_in_flight(&name, nonce) {
                Some(SentUpdate::Resource(resource)) => resources.push(resource),
                Some(SentUpdate::Removal) => removed.push(name),
                None => any_superseded = true,
            }
        }

        if resources.is_empty() {
            // The response held no resource that is still in flight, only removals or superseded updates. A proxy cannot reject a
            // removal, and sending it again would not help, so the removals count as done.
            for name in &removed {
                self.sent_versions.remove(name);
            }
        } else {
            // The removals were rejected along with the resources, so they are sent again.
            self.pending.extend(removed);
        }

        // If the NACK names nothing and the response held only one resource, that resource is at fault. The exception is
        // a response that also held a version that has been superseded since: that version may have been the cause.
        let mut nacks = nack::parse_rejected(message, &resources);
        if nacks.is_empty()
            && !any_superseded
            && let [only] = resources.as_slice()
        {
            match self.isolate_rules(only, message) {
                NackOutcome::Continue => {
                    self.pending.insert(Arc::clone(&only.name));
                    return Vec::new();
                }
                NackOutcome::TableRejected(table) => nacks.push(Nack::new(table, message)),
            }
        }

        let names = resources.iter().map(|resource| Arc::clone(&resource.name));
        if nacks.is_empty() {
            self.candidates.add(names.collect());
        } else {
            self.pending.extend(names);
        }

        let mut to_report = Vec::new();
        for nack in nacks {
            to_report.extend(self.fall_back(nack, now));
        }
        to_report
    }

    /// Quarantines a rejected resource and chooses its fallback. Returns the rejection to report. `None` if it was
    /// already reported, or if the reply to the fallback must first show whether only an access log was at fault.
    fn fall_back(&mut self, mut nack: Nack, now: Instant) -> Option<Nack> {
        let sent = Arc::clone(&nack.resource);
        let name = &sent.name;

        // The log file still cannot be opened. The fallback stays as it is.
        if let Some(quarantine) = self.quarantined.get_mut(name)
            && quarantine.is_repeated_by(&nack)
        {
            quarantine.schedule_log_file_retry(now);
            return None;
        }

        // If `sent` was itself a fallback, the NACK is attributed to the version that it stood in for.
        let mut previous_fallback = None;
        if let Some(previous) = self.quarantine_for_fallback(&sent) {
            nack.resource = Arc::clone(&previous.rejected);
            previous_fallback = Some(previous.fallback.clone());
        }

        self.quarantine(&nack, now);
        let has_accepted_version =
            self.sent_versions.get(name).is_some_and(|versions| versions.accepted_version.is_some());
        let quarantine = self.quarantined.get_mut(name)?;

        // The previous fallback was a version that refuses the traffic, and even that was rejected. Only removal keeps the
        // proxy from serving that traffic with its older, unprotected version.
        if let Some(Fallback::Closed(_)) = previous_fallback {
            quarantine.fallback = Fallback::Removed;
            return None;
        }

        // An access log may be the cause, so try the listener without logs. An ACK of that fallback will confirm it.
        if let Some(fallback) = fallback::without_logs(&sent, &nack, previous_fallback.as_ref()) {
            quarantine.fallback = fallback;
            if nack.is_about_log_file() {
                quarantine.schedule_log_file_retry(now);
            }
            self.resend.insert(Arc::clone(name)); // an ACK is needed even if Envoy already has it
            return None;
        }

        // The rejected version may add a protection, such as authentication, that the proxy's older version lacks. If so,
        // the older version must not go on serving that traffic.
        quarantine.fallback = if !has_accepted_version {
            // The proxy has no older version that could serve traffic unprotected, so it can be left as it is.
            Fallback::LastGood
        } else if let Some(isolation) = self.tables.get(name) {
            isolation.fail_closed().map_or(Fallback::LastGood, |table| Fallback::Closed(Arc::new(table)))
        } else {
            fallback::for_rejected(&nack.resource, quarantine.last_good.as_deref())
        };
        Some(nack)
    }

    /// Passes a NACK to the search for faulty rules, if the resource is a route table. Any other resource is rejected
    /// as a whole.
    fn isolate_rules(&mut self, rejected: &Arc<Resource>, message: &str) -> NackOutcome {
        match self.tables.get_mut(&rejected.name) {
            Some(isolation) => isolation.nack(rejected, message),
            None => NackOutcome::TableRejected(Arc::clone(rejected)),
        }
    }

    /// Handles a native proxy's NACK, and returns the accepted resources and the rejected ones. Such a NACK is usually
    /// *partial*: it rejects only the resources that it names. If it is not partial, it rejects the whole response.
    pub(crate) fn handle_partial_nack(
        &mut self,
        nonce: Nonce,
        message: &str,
        now: Instant,
    ) -> (Vec<Arc<Resource>>, Vec<Nack>) {
        if !nack::is_partial(message) {
            return (Vec::new(), self.handle_nack(nonce, message, now));
        }

        // The list may be empty, if later responses have superseded the named resources.
        let nacks = nack::parse_rejected(message, &self.resources_in_flight(nonce));
        for nack in &nacks {
            let name = &nack.resource.name;
            self.take_in_flight(name, nonce);
            self.quarantine(nack, now);
            self.pending.insert(Arc::clone(name)); // the fallback may differ from what the proxy has
        }

        // The rest of the response counts as acknowledged.
        let (applied, _access_log_nacks) = self.handle_ack(nonce);
        (applied, nacks)
    }

    /// The resources of response `nonce` that no later response has superseded.
    fn resources_in_flight(&self, nonce: Nonce) -> Vec<Arc<Resource>> {
        let Some(names) = self.unacked.get(&nonce) else { return Vec::new() };

        let mut resources = Vec::new();
        for name in names {
            if let Some(sent) = self.sent_versions.get(name)
                && let Some(InFlight { nonce: sent_nonce, update: SentUpdate::Resource(resource) }) =
                    &sent.in_flight
                && *sent_nonce == nonce
            {
                resources.push(Arc::clone(resource));
            }
        }
        resources
    }

    /// Records the rejected version, with the last accepted one as its fallback.
    fn quarantine(&mut self, nack: &Nack, now: Instant) {
        let name = &nack.resource.name;

        // The proxy may reject a version that it accepted earlier. That version cannot be its own fallback, because it
        // would be resent and rejected forever.
        let mut last_good = None;
        if let Some(sent) = self.sent_versions.get_mut(name) {
            sent.last_good.take_if(|accepted| accepted.version == nack.resource.version);
            last_good = sent.last_good.clone();
        }
        // An earlier quarantine may remember a version that was accepted on another stream.
        if last_good.is_none()
            && let Some(previous) = self.quarantined.get(name)
        {
            last_good =
                previous.last_good.clone().filter(|accepted| accepted.version != nack.resource.version);
        }

        let quarantine = Quarantine {
            rejected: Arc::clone(&nack.resource),
            last_good,
            fallback: Fallback::LastGood,
            retry_at: (nack.reason == NackReason::CannotBind).then(|| now + limits::BIND_RETRY),
            log_file_delay: None,
        };
        self.quarantined.insert(Arc::clone(name), quarantine);
    }

    /// Acts on the timers that have expired: ends an overdue bisection test, and marks as pending the rules and
    /// quarantined resources whose retry is due.
    pub(crate) fn retry(&mut self, now: Instant) {
        if self.candidates.deadline().is_some_and(|deadline| deadline <= now) {
            self.end_bisection_test();
        }

        if self.rule_retry.take_if(|due| *due <= now).is_some() {
            for (name, isolation) in &mut self.tables {
                let has_next_variant = isolation.retry();
                if has_next_variant {
                    self.pending.insert(Arc::clone(name));
                }
            }
        }

        // A resource that is retried leaves the quarantine, so that it is sent like any other. If the retry is for a
        // log file (`is_retrying`), the resource stays, so that the same failure is not reported again.
        let pending = &mut self.pending;
        self.quarantined.retain(|name, quarantine| {
            let is_due = quarantine.retry_at.take_if(|due| *due <= now).is_some();
            if is_due {
                pending.insert(Arc::clone(name));
            }
            let leaves_quarantine = is_due && !quarantine.is_retrying();
            !leaves_quarantine
        });
    }

    /// When the next timer expires, so that `retry` has work to do.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.quarantined
            .values()
            .filter_map(|quarantine| quarantine.retry_at)
            .chain(self.candidates.deadline())
            .chain(self.rule_retry)
            .min()
    }
}
