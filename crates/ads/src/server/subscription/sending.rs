//! Computes the next response of a subscription.

use std::mem;
use std::sync::Arc;

use super::{Batch, Found, Nonce, Part, Subscription, Told};
use crate::limits;
use crate::recovery::Fallback;
use crate::resource::Resource;

/// The version of a resource that the proxy may or may not have, because it subscribed again or was sent an update
/// before it replied.
const UNKNOWN: &str = "";

/// What to send for a name.
enum Due {
    Nothing,
    Later,
    Send(Arc<Resource>),
    /// The proxy subscribed to a name that does not exist.
    SayAbsent,
    Remove,
}

impl Subscription {
    /// The content of response `nonce`, if anything is due.
    pub(crate) fn take(&mut self, part: Part, nonce: Nonce, find: impl Fn(&str) -> Found) -> Option<Batch> {
        if !self.started || (self.pending.is_empty() && self.suspects.are_none() && !self.owed) {
            return None;
        }
        let mut batch = Batch::default();
        for name in mem::take(&mut self.pending) {
            if self.suspects.withhold(&name) || !self.put(&name, part, &find, &mut batch) {
                self.pending.insert(name);
            }
        }
        while batch.is_empty() && part != Part::Removals {
            let Some(group) = self.suspects.next_group(nonce) else { break };
            for name in group {
                if !self.put(&name, part, &find, &mut batch) {
                    self.pending.insert(name);
                }
            }
            if batch.is_empty() {
                self.suspects.answered(nonce); // nothing is left to send for this group
            }
        }
        let owed = part != Part::Removals && mem::take(&mut self.owed);
        if batch.is_empty() && !owed {
            return None;
        }
        self.remember(nonce, &batch);
        Some(batch)
    }

    /// Adds what is due for a name to the batch. False if it has to wait.
    fn put(&mut self, name: &Arc<str>, part: Part, find: impl Fn(&str) -> Found, batch: &mut Batch) -> bool {
        let found = find(name);
        if matches!(found, Found::Absent) {
            self.quarantined.remove(name);
            self.tables.remove(name);
        }
        if !self.wildcard && !self.names.contains(name) {
            self.told.remove(name);
            self.asked.remove(name);
            return true;
        }
        let found = match found {
            Found::Is(resource) => Found::Is(self.form(name, resource)),
            Found::Absent | Found::Later => found,
        };
        match self.due(name, found) {
            Due::Nothing => {}
            Due::Send(resource) if part != Part::Removals => batch.resources.push(resource),
            Due::SayAbsent if part != Part::Removals => batch.removed.push(Arc::clone(name)),
            Due::Remove if part != Part::Additions => batch.removed.push(Arc::clone(name)),
            Due::Later | Due::Send(_) | Due::SayAbsent | Due::Remove => return false,
        }
        // The proxy may have discarded it, and this response may be rejected or not contain it.
        if self.asked.remove(name)
            && let Some(Told { has: Some(has), .. }) = self.told.get_mut(name)
        {
            *has = UNKNOWN.into();
        }
        true
    }

    /// The variant of a route table to send, which may lack some rules.
    fn form(&mut self, name: &Arc<str>, whole: Arc<Resource>) -> Arc<Resource> {
        let is_refused = self.quarantined.get(name).is_some_and(|one| one.refused.version == whole.version);
        let Some(recovery) = whole.table.as_ref().filter(|_| !is_refused) else { return whole };
        let told = self.told.get(name).filter(|told| told.sent.is_none());
        let rules = self.tables.entry(Arc::clone(name)).or_insert_with(|| recovery.isolation());
        let form = rules.variant(&whole, told.and_then(|told| told.has.as_ref()));
        self.news.extend(rules.take_report().map(|dropped| (Arc::clone(name), dropped)));
        form
    }

    fn due(&self, name: &str, found: Found) -> Due {
        let latest = self.told.get(name).and_then(Told::latest);
        let asked = self.asked.contains(name);
        let absent = if asked { Due::SayAbsent } else { Due::Nothing };
        let resource = match found {
            Found::Later if latest.is_none() => return Due::Later,
            Found::Absent if latest.is_none() => return absent,
            Found::Absent | Found::Later => return Due::Remove,
            Found::Is(resource) => match self.quarantined.get(name) {
                Some(one) if one.refused.version == resource.version => match &one.fallback {
                    Fallback::Removed => return if latest.is_some() { Due::Remove } else { absent },
                    fallback => fallback.resource().or(one.good.as_ref()).cloned(),
                },
                _ => Some(resource),
            },
        };
        match resource {
            Some(resource) if latest == Some(&resource.version) && !asked => Due::Nothing,
            Some(resource) => Due::Send(resource),
            None if latest.is_some() => Due::Nothing,
            None => absent,
        }
    }

    fn remember(&mut self, nonce: Nonce, batch: &Batch) {
        let sent = batch.resources.iter().map(|resource| (&resource.name, Some(Arc::clone(resource))));
        let removed = batch.removed.iter().map(|name| (name, None));
        let mut names = Vec::with_capacity(batch.resources.len() + batch.removed.len());
        for (name, what) in sent.chain(removed) {
            let told = self.told.entry(Arc::clone(name)).or_default();
            if told.sent.replace((nonce, what)).is_some() {
                told.has = Some(UNKNOWN.into());
            }
            names.push(Arc::clone(name));
        }
        self.unanswered.insert(nonce, names);
        if self.unanswered.len() > limits::UNANSWERED {
            self.unanswered.pop_first();
        }
    }
}
