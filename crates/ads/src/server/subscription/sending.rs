//! Computes the next delta xDS response for one resource type on one stream.
//!
//! A name is *pending* if it may need an update. For each pending name, this compares what the proxy has, or was last
//! sent, with what the proxy should have. That is normally the published resource. If the proxy rejected that version,
//! it is a *fallback*, such as the last accepted version. For a route table it may also be a *variant*: the table
//! without the rules that this proxy rejects.
//!
//! If a NACK names no resource, the resources of that response are *candidates*. They are sent again in ever smaller
//! groups, until the rejected ones are found.

use std::mem;
use std::sync::Arc;

use super::{Batch, ChangeKind, InFlight, Lookup, Nonce, SentUpdate, SentVersion, Subscription};
use crate::limits;
use crate::recovery::Fallback;
use crate::resource::Resource;

/// Stands in for the accepted version when the server cannot know what the proxy has. That happens if a resend was due,
/// as when the proxy subscribed to the name again, or if the proxy was sent a second update before it replied to the
/// first. This value equals no real version, so the resource is sent again.
const UNKNOWN_VERSION: &str = "";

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
    /// The content of response `nonce`, which is then recorded as sent. `None` if nothing is due. `look_up` finds the
    /// published resource for a name.
    pub(crate) fn next_batch(
        &mut self,
        change_kind: ChangeKind,
        nonce: Nonce,
        look_up: impl Fn(&str) -> Lookup,
    ) -> Option<Batch> {
        let is_idle = self.pending.is_empty() && self.candidates.is_finished() && !self.response_due;
        if !self.started || is_idle {
            return None;
        }

        let mut batch = Batch::default();
        for name in mem::take(&mut self.pending) {
            if self.candidates.contains(&name) {
                self.pending.insert(name);
            } else {
                self.add_or_keep_pending(name, change_kind, &look_up, &mut batch);
            }
        }

        // A group of candidates is sent only in an otherwise empty response, so that the reply is about that group alone.
        let allows_additions = change_kind != ChangeKind::Removals;
        while batch.is_empty() && allows_additions {
            let Some(group) = self.candidates.next_group(nonce) else { break };
            for name in group {
                self.add_or_keep_pending(name, change_kind, &look_up, &mut batch);
            }
            if batch.is_empty() {
                self.candidates.record_reply(nonce); // nothing is left to send for this group
            }
        }

        // A starting proxy waits for a first response, even if there are no resources to send.
        let mut send_even_if_empty = false;
        if allows_additions {
            send_even_if_empty = mem::take(&mut self.response_due);
        }
        if batch.is_empty() && !send_even_if_empty {
            return None;
        }
        self.record_sent(nonce, &batch);
        Some(batch)
    }

    /// Adds the update that is due for a name to the batch. The name stays pending if the update is not of the
    /// `change_kind` that is being sent now, or if the resource is only in a newer snapshot.
    fn add_or_keep_pending(
        &mut self,
        name: Arc<str>,
        change_kind: ChangeKind,
        look_up: impl Fn(&str) -> Lookup,
        batch: &mut Batch,
    ) {
        let published = look_up(&name);

        // The resource no longer exists, so its rejections are forgotten.
        if matches!(published, Lookup::Absent) {
            self.quarantined.remove(&name);
            self.tables.remove(&name);
        }

        let is_subscribed = self.wildcard || self.names.contains(&name);
        if !is_subscribed {
            self.sent_versions.remove(&name);
            self.resend.remove(&name);
            return;
        }

        let for_this_proxy = match published {
            Lookup::Found(resource) => Lookup::Found(self.table_variant(&name, resource)),
            Lookup::Absent | Lookup::NextRound => published,
        };
        match self.pending_update(&name, for_this_proxy) {
            PendingUpdate::Nothing => {}
            PendingUpdate::Send(resource) if change_kind != ChangeKind::Removals => {
                batch.resources.push(resource);
            }
            PendingUpdate::ReportAbsent if change_kind != ChangeKind::Removals => {
                batch.removed.push(Arc::clone(&name));
            }
            PendingUpdate::Remove if change_kind != ChangeKind::Additions => {
                batch.removed.push(Arc::clone(&name));
            }
            PendingUpdate::NextRound
            | PendingUpdate::Send(_)
            | PendingUpdate::ReportAbsent
            | PendingUpdate::Remove => {
                self.pending.insert(name);
                return;
            }
        }

        // A proxy that subscribed again may have discarded the resource. This response does not always restore it: the proxy
        // may reject the response, or the response may lack the resource. So the accepted version is no longer known.
        let was_resend = self.resend.remove(&name);
        if was_resend
            && let Some(SentVersion { accepted_version: Some(accepted_version), .. }) =
                self.sent_versions.get_mut(&name)
        {
            *accepted_version = UNKNOWN_VERSION.into();
        }
    }

    /// The variant of a route table to send, which may lack some rules. A resource that is no route table, or a table
    /// that was rejected as a whole, is returned as it is.
    fn table_variant(&mut self, name: &Arc<str>, resource: Arc<Resource>) -> Arc<Resource> {
        let Some(recovery) = &resource.table else {
            // If an earlier version was searched for faulty rules, that search says nothing about this version.
            self.tables.remove(name);
            return resource;
        };
        if let Some(quarantine) = self.quarantined.get(name)
            && quarantine.rejected.version == resource.version
        {
            return resource;
        }

        // While an update is in flight, it is not known which version the proxy has.
        let accepted_version = match self.sent_versions.get(name) {
            Some(sent) if sent.in_flight.is_none() => sent.accepted_version.as_ref(),
            _ => None,
        };
        let isolation = self.tables.entry(Arc::clone(name)).or_insert_with(|| recovery.isolation());
        let variant = isolation.variant(&resource, accepted_version);

        if let Some(dropped) = isolation.take_report() {
            self.reports.push((Arc::clone(name), dropped));
        }
        variant
    }

    /// Compares what the proxy has or was sent with what it should have: the resource, or its fallback if rejected.
    fn pending_update(&self, name: &str, lookup: Lookup) -> PendingUpdate {
        let proxy_version = self.sent_versions.get(name).and_then(SentVersion::latest);
        let must_resend = self.resend.contains(name);
        let update_if_absent = if proxy_version.is_some() {
            PendingUpdate::Remove
        } else if must_resend {
            PendingUpdate::ReportAbsent
        } else {
            PendingUpdate::Nothing
        };

        let mut resource = match lookup {
            Lookup::Found(resource) => resource,
            Lookup::NextRound if proxy_version.is_none() => return PendingUpdate::NextRound,
            Lookup::Absent | Lookup::NextRound => return update_if_absent,
        };

        // A rejected version is replaced by its fallback.
        if let Some(quarantine) = self.quarantined.get(name)
            && quarantine.rejected.version == resource.version
            && !quarantine.is_retrying()
        {
            if matches!(quarantine.fallback, Fallback::Removed) {
                return update_if_absent;
            }
            match quarantine.fallback.resource().or(quarantine.last_good.as_ref()) {
                Some(fallback) => resource = Arc::clone(fallback),
                // There is no fallback to send, so the proxy keeps what it has.
                None if proxy_version.is_some() => return PendingUpdate::Nothing,
                None => return update_if_absent,
            }
        }

        let is_up_to_date = proxy_version == Some(&resource.version) && !must_resend;
        if is_up_to_date { PendingUpdate::Nothing } else { PendingUpdate::Send(resource) }
    }

    /// Marks the batch as in flight until the proxy replies to `nonce`.
    fn record_sent(&mut self, nonce: Nonce, batch: &Batch) {
        let resources = batch
            .resources
            .iter()
            .map(|resource| (&resource.name, SentUpdate::Resource(Arc::clone(resource))));
        let removals = batch.removed.iter().map(|name| (name, SentUpdate::Removal));

        let mut names = Vec::with_capacity(batch.resources.len() + batch.removed.len());
        for (name, update) in resources.chain(removals) {
            let sent = self.sent_versions.entry(Arc::clone(name)).or_default();
            // The reply to a superseded update is ignored, so it will not be known whether the proxy accepted it.
            let superseded = sent.in_flight.replace(InFlight { nonce, update });
            if superseded.is_some() {
                sent.accepted_version = Some(UNKNOWN_VERSION.into());
            }
            names.push(Arc::clone(name));
        }
        self.unacked.insert(nonce, names);
        if self.unacked.len() > limits::MAX_UNACKED {
            self.unacked.pop_first();
        }
    }
}
