//! Computes the next delta xDS response for one resource type on one stream.
//!
//! For each pending name, it compares what the proxy has, or was last sent, with what it should have. That is normally
//! the published resource. After a NACK it is the resource's fallback or, for a route table, a *variant*: the table
//! without the rules that this proxy rejects.
//!
//! If a NACK names no resource, the resources of that response are *candidates*. They are sent again in ever smaller
//! groups, until the rejected ones are found.

use std::mem;
use std::sync::Arc;

use super::{Batch, ChangeKind, Lookup, Nonce, SentVersion, Subscription};
use crate::limits;
use crate::recovery::Fallback;
use crate::resource::Resource;

/// The version of a resource that the proxy may or may not have, because it subscribed again or was sent an update
/// before it replied.
const UNKNOWN: &str = "";

/// What to send for a name.
enum PendingUpdate {
    /// The proxy needs no update.
    Nothing,
    /// The resource is only in a newer snapshot than the one being sent, so the name stays pending.
    NextRound,
    Send(Arc<Resource>),
    /// The proxy subscribed to a name that does not exist.
    ReportAbsent,
    Remove,
}

impl Subscription {
    /// The content of response `nonce`, if anything is due.
    pub(crate) fn next_batch(
        &mut self,
        change_kind: ChangeKind,
        nonce: Nonce,
        find: impl Fn(&str) -> Lookup,
    ) -> Option<Batch> {
        if !self.started || (self.pending.is_empty() && self.candidates.is_finished() && !self.response_due) {
            return None;
        }
        let mut batch = Batch::default();
        for name in mem::take(&mut self.pending) {
            if self.candidates.contains(&name) || !self.add_to_batch(&name, change_kind, &find, &mut batch) {
                self.pending.insert(name);
            }
        }
        // Candidates for an unexplained NACK are sent alone, so that the reply is about their group only.
        while batch.is_empty() && change_kind != ChangeKind::Removals {
            let Some(group) = self.candidates.next_group(nonce) else { break };
            for name in group {
                if !self.add_to_batch(&name, change_kind, &find, &mut batch) {
                    self.pending.insert(name);
                }
            }
            if batch.is_empty() {
                self.candidates.record_reply(nonce); // nothing is left to send for this group
            }
        }
        let response_due = change_kind != ChangeKind::Removals && mem::take(&mut self.response_due);
        if batch.is_empty() && !response_due {
            return None;
        }
        self.record_sent(nonce, &batch);
        Some(batch)
    }

    /// Adds what is due for a name to the batch. False if it has to wait.
    fn add_to_batch(
        &mut self,
        name: &Arc<str>,
        change_kind: ChangeKind,
        find: impl Fn(&str) -> Lookup,
        batch: &mut Batch,
    ) -> bool {
        let found = find(name);
        if matches!(found, Lookup::Absent) {
            self.quarantined.remove(name);
            self.tables.remove(name);
        }
        if !self.wildcard && !self.names.contains(name) {
            self.sent_versions.remove(name);
            self.resend.remove(name);
            return true;
        }
        let found = match found {
            Lookup::Found(resource) => Lookup::Found(self.variant(name, resource)),
            Lookup::Absent | Lookup::NextRound => found,
        };
        match self.pending_update(name, found) {
            PendingUpdate::Nothing => {}
            PendingUpdate::Send(resource) if change_kind != ChangeKind::Removals => {
                batch.resources.push(resource);
            }
            PendingUpdate::ReportAbsent if change_kind != ChangeKind::Removals => {
                batch.removed.push(Arc::clone(name));
            }
            PendingUpdate::Remove if change_kind != ChangeKind::Additions => {
                batch.removed.push(Arc::clone(name));
            }
            PendingUpdate::NextRound
            | PendingUpdate::Send(_)
            | PendingUpdate::ReportAbsent
            | PendingUpdate::Remove => return false,
        }
        // The proxy may have discarded it, and this response may be rejected or not contain it.
        if self.resend.remove(name)
            && let Some(SentVersion { accepted_version: Some(accepted_version), .. }) =
                self.sent_versions.get_mut(name)
        {
            *accepted_version = UNKNOWN.into();
        }
        true
    }

    /// The variant of a route table to send, which may lack some rules.
    fn variant(&mut self, name: &Arc<str>, complete_table: Arc<Resource>) -> Arc<Resource> {
        let is_rejected = self
            .quarantined
            .get(name)
            .is_some_and(|quarantine| quarantine.rejected.version == complete_table.version);
        if complete_table.table.is_none() {
            self.tables.remove(name); // the search in an earlier version says nothing about this one
        }
        let Some(recovery) = complete_table.table.as_ref().filter(|_| !is_rejected) else {
            return complete_table;
        };
        let sent_versions = self.sent_versions.get(name).filter(|sent_versions| sent_versions.sent.is_none());
        let rules = self.tables.entry(Arc::clone(name)).or_insert_with(|| recovery.isolation());
        let variant = rules.variant(
            &complete_table,
            sent_versions.and_then(|sent_versions| sent_versions.accepted_version.as_ref()),
        );
        self.reports.extend(rules.take_report().map(|dropped| (Arc::clone(name), dropped)));
        variant
    }

    /// Compares what the proxy has or was sent with what it should have: the resource, or its fallback if rejected.
    fn pending_update(&self, name: &str, found: Lookup) -> PendingUpdate {
        let latest = self.sent_versions.get(name).and_then(SentVersion::latest);
        let resend = self.resend.contains(name);
        let absent = if resend { PendingUpdate::ReportAbsent } else { PendingUpdate::Nothing };
        let resource = match found {
            Lookup::NextRound if latest.is_none() => return PendingUpdate::NextRound,
            Lookup::Absent if latest.is_none() => return absent,
            Lookup::Absent | Lookup::NextRound => return PendingUpdate::Remove,
            Lookup::Found(resource) => match self.quarantined.get(name) {
                Some(quarantine)
                    if quarantine.rejected.version == resource.version && !quarantine.is_retrying() =>
                {
                    match &quarantine.fallback {
                        Fallback::Removed => {
                            return if latest.is_some() { PendingUpdate::Remove } else { absent };
                        }
                        fallback => fallback.resource().or(quarantine.last_good.as_ref()).cloned(),
                    }
                }
                _ => Some(resource),
            },
        };
        match resource {
            Some(resource) if latest == Some(&resource.version) && !resend => PendingUpdate::Nothing,
            Some(resource) => PendingUpdate::Send(resource),
            // Rejected, and there is no fallback to send: the proxy keeps what it has.
            None if latest.is_some() => PendingUpdate::Nothing,
            None => absent,
        }
    }

    /// Marks the batch as in flight until the proxy replies to `nonce`.
    fn record_sent(&mut self, nonce: Nonce, batch: &Batch) {
        let sent = batch.resources.iter().map(|resource| (&resource.name, Some(Arc::clone(resource))));
        let removed = batch.removed.iter().map(|name| (name, None));
        let mut names = Vec::with_capacity(batch.resources.len() + batch.removed.len());
        for (name, update) in sent.chain(removed) {
            let sent_versions = self.sent_versions.entry(Arc::clone(name)).or_default();
            if sent_versions.sent.replace((nonce, update)).is_some() {
                sent_versions.accepted_version = Some(UNKNOWN.into());
            }
            names.push(Arc::clone(name));
        }
        self.unacked.insert(nonce, names);
        if self.unacked.len() > limits::MAX_UNACKED {
            self.unacked.pop_first();
        }
    }
}
