//! Handles ACKs and NACKs.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use super::{Nonce, Subscription};
use crate::limits;
use crate::recovery::{Fallback, NackOutcome};
use crate::resource::Resource;
use crate::server::event::RefusalReason;
use crate::server::fallback;
use crate::server::refusal::{self, Refusal};

/// The rejected versions, by name.
pub(crate) type Quarantined = HashMap<Arc<str>, Quarantine>;

/// A version that the proxy rejected.
pub(crate) struct Quarantine {
    pub(super) refused: Arc<Resource>,
    /// The last accepted version.
    pub(super) good: Option<Arc<Resource>>,
    /// What is served instead.
    pub(super) fallback: Fallback,
    /// When to retry, if the error may be temporary.
    retry: Option<Instant>,
}

impl Subscription {
    /// Whether a response since `from` is unacknowledged, or a NACK is still being bisected.
    pub(crate) fn awaits(&self, from: Nonce) -> bool {
        self.unanswered.range(from..).next().is_some() || !self.suspects.are_none()
    }

    /// Ends the current bisection test without a result.
    pub(crate) fn acquit(&mut self) {
        self.suspects.acquit();
    }

    /// The same at a later time, unless a reply arrives first.
    pub(crate) fn acquit_at(&mut self, at: Instant) {
        self.suspects.limit(at);
    }

    /// Handles an ACK. Returns the accepted resources, and the listeners among them that are served without access
    /// logs.
    pub(crate) fn acknowledge(&mut self, nonce: Nonce) -> (Vec<Arc<Resource>>, Vec<Refusal>) {
        self.suspects.answered(nonce);
        let (mut applied, mut lacking) = (Vec::new(), Vec::new());
        for name in self.unanswered.remove(&nonce).unwrap_or_default() {
            match self.answered(&name, nonce) {
                Some(Some(resource)) => {
                    self.know(&resource);
                    match self.replaced_by(&resource) {
                        None => applied.push(resource),
                        Some(Quarantine { refused, fallback: Fallback::WithoutLogs(_, message), .. }) => {
                            applied.push(Arc::clone(refused));
                            let (resource, message) = (Arc::clone(refused), Arc::clone(message));
                            lacking.push(Refusal { resource, reason: RefusalReason::AccessLog, message });
                        }
                        Some(_) => {} // a fallback was accepted, so the rejection stands
                    }
                }
                Some(None) => {
                    self.told.remove(&name);
                }
                None => {}
            }
        }
        (applied, lacking)
    }

    /// The quarantine entry of which this resource is the fallback.
    fn replaced_by(&self, resource: &Resource) -> Option<&Quarantine> {
        let is_sent =
            |one: &&Quarantine| one.fallback.resource().is_some_and(|it| it.version == resource.version);
        self.quarantined.get(&resource.name).filter(is_sent)
    }

    fn know(&mut self, resource: &Arc<Resource>) {
        if let Some(told) = self.told.get_mut(&resource.name) {
            told.has = Some(Arc::clone(&resource.version));
            told.good = Some(Arc::clone(resource));
        }
        if self.quarantined.get(&resource.name).is_some_and(|q| q.refused.version == resource.version) {
            self.quarantined.remove(&resource.name);
        }
        if let Some(rules) = self.tables.get_mut(&resource.name) {
            if rules.ack(&resource.version) {
                self.pending.insert(Arc::clone(&resource.name));
            }
            let news = rules.take_report().map(|dropped| (Arc::clone(&resource.name), dropped));
            self.news.extend(news);
        }
    }

    /// What response `nonce` held for this name. `None` if a later response superseded it.
    fn answered(&mut self, name: &str, nonce: Nonce) -> Option<Option<Arc<Resource>>> {
        let told = self.told.get_mut(name)?;
        match told.sent.take() {
            Some((sent, resource)) if sent == nonce => Some(resource),
            later => {
                told.sent = later;
                None
            }
        }
    }

    /// Handles a NACK, and returns the resources known to be at fault. These are quarantined. The others are sent
    /// again: together if the fault is known, otherwise in ever smaller groups. For a faulty route table, another
    /// variant is sent if a single rule may be the cause.
    pub(crate) fn refuse(&mut self, nonce: Nonce, message: &str, now: Instant) -> Vec<Refusal> {
        self.suspects.answered(nonce);
        let (mut resources, mut removed, mut superseded) = (Vec::new(), Vec::new(), false);
        for name in self.unanswered.remove(&nonce).unwrap_or_default() {
            match self.answered(&name, nonce) {
                Some(Some(resource)) => resources.push(resource),
                Some(None) => removed.push(name),
                None => superseded = true, // the superseded version may be the cause
            }
        }
        if resources.is_empty() {
            // Removals cannot be rejected, and sending them again would not help.
            removed.iter().for_each(|name| drop(self.told.remove(name)));
        } else {
            self.pending.extend(removed);
        }
        let mut refusals = refusal::named(message, &resources);
        if let ([], [only], false) = (&refusals[..], &resources[..], superseded) {
            match self.sift(only, message) {
                NackOutcome::Continue => {
                    self.pending.insert(Arc::clone(&only.name));
                    return Vec::new();
                }
                NackOutcome::TableRejected(whole) => refusals.push(Refusal::new(whole, message)),
            }
        }
        let names = resources.iter().map(|resource| Arc::clone(&resource.name));
        if refusals.is_empty() {
            self.suspects.accuse(names.collect());
        } else {
            self.pending.extend(names);
        }
        refusals.into_iter().filter_map(|refusal| self.fall_back(refusal, now)).collect()
    }

    /// Quarantines a rejected resource and chooses its fallback. Returns the rejection, unless it is not final yet
    /// or was already reported.
    fn fall_back(&mut self, mut refusal: Refusal, now: Instant) -> Option<Refusal> {
        let sent = Arc::clone(&refusal.resource);
        let tried = self.replaced_by(&sent).map(|one| (Arc::clone(&one.refused), one.fallback.clone()));
        let tried = tried.map(|(refused, fallback)| {
            refusal.resource = refused;
            fallback
        });
        self.quarantine(&refusal, now);
        let name = &sent.name;
        let has_any = self.told.get(name).is_some_and(|told| told.has.is_some());
        let quarantine = self.quarantined.get_mut(name)?;
        if let Some(Fallback::Closed(_)) = tried {
            quarantine.fallback = Fallback::Removed;
            return None;
        }
        if let Some(fallback) = fallback::without_logs(&sent, &refusal, tried.as_ref()) {
            quarantine.fallback = fallback;
            self.asked.insert(Arc::clone(name)); // an ACK is needed even if Envoy already has it
            return None;
        }
        quarantine.fallback = match self.tables.get(name) {
            _ if !has_any => Fallback::LastGood,
            Some(rules) => {
                rules.fail_closed().map_or(Fallback::LastGood, |table| Fallback::Closed(Arc::new(table)))
            }
            None => fallback::protecting(&refusal.resource, quarantine.good.as_deref()),
        };
        Some(refusal)
    }

    fn sift(&mut self, refused: &Arc<Resource>, message: &str) -> NackOutcome {
        match self.tables.get_mut(&refused.name) {
            Some(rules) => rules.nack(refused, message),
            None => NackOutcome::TableRejected(Arc::clone(refused)),
        }
    }

    /// Handles a NACK that rejects only the resources it names. Returns the accepted and the rejected ones. Any
    /// other NACK rejects the whole response.
    pub(crate) fn accept_others(
        &mut self,
        nonce: Nonce,
        message: &str,
        now: Instant,
    ) -> (Vec<Arc<Resource>>, Vec<Refusal>) {
        let sent = |name: &Arc<str>| match &self.told.get(name)?.sent {
            Some((of, Some(resource))) if *of == nonce => Some(Arc::clone(resource)),
            _ => None,
        };
        let resources: Vec<_> = self.unanswered.get(&nonce).into_iter().flatten().filter_map(sent).collect();
        if !refusal::is_of_a_part(message) {
            return (Vec::new(), self.refuse(nonce, message, now));
        }
        // May be empty, if the named resources were superseded.
        let refusals = refusal::named(message, &resources);
        for refusal in &refusals {
            let name = &refusal.resource.name;
            self.answered(name, nonce);
            self.quarantine(refusal, now);
            self.pending.insert(Arc::clone(name)); // the fallback may differ from what the proxy has
        }
        (self.acknowledge(nonce).0, refusals)
    }

    fn quarantine(&mut self, refusal: &Refusal, now: Instant) {
        let name = &refusal.resource.name;
        // A version that was accepted once but is rejected now must not be resent forever.
        let is_refused = |good: &Resource| good.version == refusal.resource.version;
        let taken = self.told.get_mut(name).and_then(|told| {
            told.good.take_if(|good| is_refused(good));
            told.good.clone()
        });
        let before = self.quarantined.get(name).and_then(|quarantine| quarantine.good.clone());
        let good = taken.or(before.filter(|good| !is_refused(good)));
        let retry = (refusal.reason == RefusalReason::CannotBind).then(|| now + limits::BIND_RETRY);
        let (refused, fallback) = (Arc::clone(&refusal.resource), Fallback::LastGood);
        self.quarantined.insert(Arc::clone(name), Quarantine { refused, good, fallback, retry });
    }

    /// Releases the resources whose retry is due.
    pub(crate) fn retry(&mut self, now: Instant) {
        if self.suspects.until().is_some_and(|until| until <= now) {
            self.acquit();
        }
        let pending = &mut self.pending;
        self.quarantined.retain(|name, quarantine| {
            let stays = quarantine.retry.is_none_or(|at| at > now);
            if !stays {
                pending.insert(Arc::clone(name));
            }
            stays
        });
    }

    /// When the next retry is due.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.quarantined.values().filter_map(|quarantine| quarantine.retry).chain(self.suspects.until()).min()
    }
}
