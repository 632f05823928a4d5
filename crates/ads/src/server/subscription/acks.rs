//! Handles ACKs and NACKs.
//!
//! A rejected version is quarantined: a fallback takes its place, and only a failed bind, a missing module or a log file is
//! retried. If a NACK names no resource, the response is bisected to find the one at fault.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Nonce, Subscription};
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
    retry: Option<Instant>,
    /// The last delay, if the fallback lacks a log file that Envoy could not open. Such a version stays in quarantine during a
    /// retry, so that the same failure is not reported again.
    log_file_delay: Option<Duration>,
}

impl Quarantine {
    /// Whether the rejected version is to be sent, to see if its log file can be opened now.
    pub(super) fn is_retrying(&self) -> bool {
        self.log_file_delay.is_some() && self.retry.is_none()
    }

    fn schedule_log_file_retry(&mut self, now: Instant) {
        let (first, longest) = limits::LOG_FILE_RETRY;
        let delay = self.log_file_delay.map_or(first, |last| longest.min(last * 2));
        self.log_file_delay = Some(delay);
        self.retry = Some(now + delay);
    }

    /// Whether a retry has failed as the first attempt did.
    fn is_repeated_by(&self, nack: &Nack) -> bool {
        self.is_retrying()
            && self.rejected.version == nack.resource.version
            && matches!(&self.fallback, Fallback::WithoutLogs(_, message) if message.starts_with(&*nack.message))
    }
}

impl Subscription {
    /// Whether a response since `from` is unacknowledged, or a NACK is still being bisected.
    pub(crate) fn has_unacked_since(&self, from: Nonce) -> bool {
        self.unacked.range(from..).next().is_some() || !self.candidates.is_finished()
    }

    /// Ends the current bisection test without a result.
    pub(crate) fn end_bisection_test(&mut self) {
        self.candidates.end_bisection_test();
    }

    /// Ends the current bisection test at this time, unless a reply arrives first.
    pub(crate) fn end_bisection_test_at(&mut self, at: Instant) {
        self.candidates.set_deadline(at);
    }

    /// Handles an ACK. Returns the accepted resources, and the listeners among them that are served without access
    /// logs.
    pub(crate) fn handle_ack(&mut self, nonce: Nonce) -> (Vec<Arc<Resource>>, Vec<Nack>) {
        self.candidates.record_reply(nonce);
        let (mut applied, mut access_log_nacks) = (Vec::new(), Vec::new());
        for name in self.unacked.remove(&nonce).unwrap_or_default() {
            match self.take_in_flight(&name, nonce) {
                Some(Some(resource)) => {
                    self.record_accepted(&resource);
                    match self.quarantine_for_fallback(&resource) {
                        None => applied.push(resource),
                        Some(Quarantine {
                            rejected, fallback: Fallback::WithoutLogs(_, message), ..
                        }) => {
                            applied.push(Arc::clone(rejected));
                            let (resource, message) = (Arc::clone(rejected), Arc::clone(message));
                            access_log_nacks.push(Nack { resource, reason: NackReason::AccessLog, message });
                        }
                        Some(_) => {} // a fallback was accepted, so the rejection stands
                    }
                }
                Some(None) => {
                    self.sent_versions.remove(&name);
                }
                None => {}
            }
        }
        (applied, access_log_nacks)
    }

    /// The quarantine entry of which this resource is the fallback.
    fn quarantine_for_fallback(&self, resource: &Resource) -> Option<&Quarantine> {
        let is_sent = |entry: &&Quarantine| {
            entry.fallback.resource().is_some_and(|fallback| fallback.version == resource.version)
        };
        self.quarantined.get(&resource.name).filter(is_sent)
    }

    fn record_accepted(&mut self, resource: &Arc<Resource>) {
        if let Some(sent_versions) = self.sent_versions.get_mut(&resource.name) {
            sent_versions.accepted_version = Some(Arc::clone(&resource.version));
            sent_versions.last_good = Some(Arc::clone(resource));
        }
        if self.quarantined.get(&resource.name).is_some_and(|q| q.rejected.version == resource.version) {
            self.quarantined.remove(&resource.name);
        }
        if let Some(rules) = self.tables.get_mut(&resource.name) {
            if rules.ack(&resource.version) {
                self.pending.insert(Arc::clone(&resource.name));
            }
            let reports = rules.take_report().map(|dropped| (Arc::clone(&resource.name), dropped));
            self.reports.extend(reports);
        }
    }

    /// What response `nonce` held for this name: `Some(None)` for a removal, and `None` if a later response
    /// superseded it.
    fn take_in_flight(&mut self, name: &str, nonce: Nonce) -> Option<Option<Arc<Resource>>> {
        let sent_versions = self.sent_versions.get_mut(name)?;
        match sent_versions.sent.take() {
            Some((sent, resource)) if sent == nonce => Some(resource),
            later => {
                sent_versions.sent = later;
                None
            }
        }
    }

    /// Handles a NACK, and returns the resources known to be at fault. These are quarantined. The others are sent
    /// again: together if the fault is known, otherwise in ever smaller groups. For a faulty route table, another
    /// variant is sent if a single rule may be the cause.
    pub(crate) fn handle_nack(&mut self, nonce: Nonce, message: &str, now: Instant) -> Vec<Nack> {
        self.candidates.record_reply(nonce);
        if is_temporary(message) {
            self.rule_retry = Some(now + limits::MODULE_RETRY);
        }
        let (mut resources, mut removed, mut superseded) = (Vec::new(), Vec::new(), false);
        for name in self.unacked.remove(&nonce).unwrap_or_default() {
            match self.take_in_flight(&name, nonce) {
                Some(Some(resource)) => resources.push(resource),
                Some(None) => removed.push(name),
                None => superseded = true, // the superseded version may be the cause
            }
        }
        if resources.is_empty() {
            // Removals cannot be rejected, and sending them again would not help.
            removed.iter().for_each(|name| drop(self.sent_versions.remove(name)));
        } else {
            self.pending.extend(removed);
        }
        let mut nacks = nack::parse_rejected(message, &resources);
        // The NACK names nothing, but the response held only one resource, so that one is at fault.
        if let ([], [only], false) = (&nacks[..], &resources[..], superseded) {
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
        nacks.into_iter().filter_map(|nack| self.fall_back(nack, now)).collect()
    }

    /// Quarantines a rejected resource and chooses its fallback. Returns the rejection, unless it is not final yet
    /// or was already reported.
    fn fall_back(&mut self, mut nack: Nack, now: Instant) -> Option<Nack> {
        let sent = Arc::clone(&nack.resource);
        if let Some(quarantine) =
            self.quarantined.get_mut(&sent.name).filter(|entry| entry.is_repeated_by(&nack))
        {
            quarantine.schedule_log_file_retry(now);
            return None;
        }
        // If `sent` was itself a fallback, the NACK is attributed to the version that it stood in for.
        let previous_fallback = self
            .quarantine_for_fallback(&sent)
            .map(|entry| (Arc::clone(&entry.rejected), entry.fallback.clone()));
        let previous_fallback = previous_fallback.map(|(rejected, fallback)| {
            nack.resource = rejected;
            fallback
        });
        self.quarantine(&nack, now);
        let name = &sent.name;
        let has_accepted_version = self
            .sent_versions
            .get(name)
            .is_some_and(|sent_versions| sent_versions.accepted_version.is_some());
        let quarantine = self.quarantined.get_mut(name)?;
        // Even the version that refuses the traffic was rejected, so only removal is safe.
        if let Some(Fallback::Closed(_)) = previous_fallback {
            quarantine.fallback = Fallback::Removed;
            return None;
        }
        if let Some(fallback) = fallback::without_logs(&sent, &nack, previous_fallback.as_ref()) {
            quarantine.fallback = fallback;
            if nack.is_about_log_file() {
                quarantine.schedule_log_file_retry(now);
            }
            self.resend.insert(Arc::clone(name)); // an ACK is needed even if Envoy already has it
            return None;
        }
        quarantine.fallback = match self.tables.get(name) {
            _ if !has_accepted_version => Fallback::LastGood,
            Some(rules) => {
                rules.fail_closed().map_or(Fallback::LastGood, |table| Fallback::Closed(Arc::new(table)))
            }
            None => fallback::for_rejected(&nack.resource, quarantine.last_good.as_deref()),
        };
        Some(nack)
    }

    fn isolate_rules(&mut self, rejected: &Arc<Resource>, message: &str) -> NackOutcome {
        match self.tables.get_mut(&rejected.name) {
            Some(rules) => rules.nack(rejected, message),
            None => NackOutcome::TableRejected(Arc::clone(rejected)),
        }
    }

    /// Handles a NACK that rejects only the resources it names. Returns the accepted and the rejected ones. Any
    /// other NACK rejects the whole response.
    pub(crate) fn handle_partial_nack(
        &mut self,
        nonce: Nonce,
        message: &str,
        now: Instant,
    ) -> (Vec<Arc<Resource>>, Vec<Nack>) {
        let sent = |name: &Arc<str>| match &self.sent_versions.get(name)?.sent {
            Some((sent_nonce, Some(resource))) if *sent_nonce == nonce => Some(Arc::clone(resource)),
            _ => None,
        };
        let resources: Vec<_> = self.unacked.get(&nonce).into_iter().flatten().filter_map(sent).collect();
        if !nack::is_partial(message) {
            return (Vec::new(), self.handle_nack(nonce, message, now));
        }
        // May be empty, if the named resources were superseded.
        let nacks = nack::parse_rejected(message, &resources);
        for nack in &nacks {
            let name = &nack.resource.name;
            self.take_in_flight(name, nonce);
            self.quarantine(nack, now);
            self.pending.insert(Arc::clone(name)); // the fallback may differ from what the proxy has
        }
        (self.handle_ack(nonce).0, nacks)
    }

    /// Records the rejected version, with the last accepted one as its fallback.
    fn quarantine(&mut self, nack: &Nack, now: Instant) {
        let name = &nack.resource.name;
        // A version that was accepted once but is rejected now must not be resent forever.
        let is_rejected = |last_good: &Resource| last_good.version == nack.resource.version;
        let last_accepted = self.sent_versions.get_mut(name).and_then(|sent_versions| {
            sent_versions.last_good.take_if(|last_good| is_rejected(last_good));
            sent_versions.last_good.clone()
        });
        let previous = self.quarantined.get(name).and_then(|quarantine| quarantine.last_good.clone());
        let last_good = last_accepted.or(previous.filter(|last_good| !is_rejected(last_good)));
        let retry = (nack.reason == NackReason::CannotBind).then(|| now + limits::BIND_RETRY);
        let (rejected, fallback) = (Arc::clone(&nack.resource), Fallback::LastGood);
        let quarantine = Quarantine { rejected, last_good, fallback, retry, log_file_delay: None };
        self.quarantined.insert(Arc::clone(name), quarantine);
    }

    /// Releases the resources whose retry is due.
    pub(crate) fn retry(&mut self, now: Instant) {
        if self.candidates.deadline().is_some_and(|deadline| deadline <= now) {
            self.end_bisection_test();
        }
        if self.rule_retry.take_if(|at| *at <= now).is_some() {
            let retried =
                self.tables.iter_mut().filter_map(|(name, rules)| rules.retry().then(|| Arc::clone(name)));
            self.pending.extend(retried);
        }
        let pending = &mut self.pending;
        self.quarantined.retain(|name, quarantine| {
            let is_due = quarantine.retry.take_if(|at| *at <= now).is_some();
            if is_due {
                pending.insert(Arc::clone(name));
            }
            !is_due || quarantine.is_retrying()
        });
    }

    /// When the next retry is due.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.quarantined
            .values()
            .filter_map(|quarantine| quarantine.retry)
            .chain(self.candidates.deadline())
            .chain(self.rule_retry)
            .min()
    }
}
