//! Classifies the changes that were read from files but not yet applied to the store, so that the caller can decide
//! which must wait.
//!
//! A file may be read while it is half-written. Applying that state could remove a *protection* (authentication, an
//! allow list, or anything else that restricts requests), or add a route before its protection. Such changes are
//! deferred until the files have settled. A *rejected* object is an invalid one, for which the store denies traffic.

use super::{Catalog, protections};
use crate::contents::Definition;
use portcullis_api::{Kind, Object, ObjectKey};
use std::cell::LazyCell;
use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

/// What a change means for the protections being served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impact {
    /// The change may remove a protection, or switches an object over to a duplicate definition. A half-written file
    /// can cause either.
    Removes,
    /// The change adds a protecting policy, and no policy of its kind is being served. So it cannot allow more than is
    /// allowed now.
    Protects,
    /// The change extends a protecting policy, or adds one that may override another. If it is half-written, it can
    /// allow more than both the old and the finished version: an Allow rule may still lack its last condition, for
    /// example.
    Overrides,
    /// The change adds a route, a match or a listener, whose protection may not be written yet.
    Exposes,
    /// The change adds an object that a protecting policy may refer to.
    Supports,
    /// The change has no bearing on protections.
    Other,
}

/// A change to one object.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PendingChange {
    pub(crate) key: ObjectKey,
    pub(crate) impact: Impact,
    /// The new version. `None` if the object is removed or rejected.
    pub(crate) object: Option<Object>,
    /// The file that defined the object before, and the one that defines it now.
    pub(crate) files: Vec<Arc<Path>>,
}

impl Catalog {
    /// The pending changes, each with its impact. Empty if there is nothing to protect, so that no change needs to wait.
    pub(crate) fn pending_changes(&self) -> Vec<PendingChange> {
        if !self.may_defer() {
            return Vec::new();
        }

        let protecting_kinds = LazyCell::new(|| self.protecting_kinds());
        let mut changes = Vec::new();
        for key in &self.dirty {
            let Some(mut change) = self.pending_change(key) else { continue };
            // If a policy of the same kind is served already, the new one may override it, and so allow more.
            if change.impact == Impact::Protects && protecting_kinds.contains(&key.kind) {
                change.impact = Impact::Overrides;
            }
            changes.push(change);
        }
        changes
    }

    /// The pending change to a dirty object. `None` if the object turns out to be unchanged.
    fn pending_change(&self, key: &ObjectKey) -> Option<PendingChange> {
        let old_file = self.origins.get(key).map(|origin| &origin.path);
        let chosen = self.chosen(key);
        let new_file = chosen.as_ref().map(|(origin, _)| &origin.path);
        let definition = chosen.as_ref().map(|(_, definition)| *definition);

        // The object is defined in two files, and the other file's definition takes over. But the original may be
        // missing only because its file is half-written, so treat this like a removal.
        let is_takeover = self.duplicates.contains_key(key) && old_file != new_file;
        let impact = if is_takeover { Impact::Removes } else { self.impact(key, definition)? };

        Some(PendingChange {
            key: key.clone(),
            impact,
            object: definition.and_then(|definition| definition.object.clone()),
            files: old_file.into_iter().chain(new_file).cloned().collect(),
        })
    }

    /// The objects whose changes were not passed on yet.
    pub(crate) fn pending_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.dirty.iter()
    }

    /// The objects that were passed on before, and that no file defines any more.
    pub(crate) fn pending_deletions(&self) -> impl Iterator<Item = &ObjectKey> {
        self.dirty.iter().filter(|key| self.origins.contains_key(*key) && !self.defined_in.contains_key(*key))
    }

    /// Whether any change might have to wait. That is so only if there is a protection to lose, or a duplicate
    /// definition that could take over.
    pub(super) fn may_defer(&self) -> bool {
        self.has_protections() || !self.duplicates.is_empty()
    }

    /// Whether any served object holds a protection. A rejected object counts, since it blocks traffic.
    fn has_protections(&self) -> bool {
        !self.protections.is_empty() || !self.rejections.is_empty()
    }

    /// The kinds of the served objects that hold a protection.
    fn protecting_kinds(&self) -> HashSet<Kind> {
        self.protections.iter().map(|key| key.kind).collect()
    }

    /// The impact of giving an object this `definition`, or for `None` of removing it. Returns `None` if the object is
    /// unchanged.
    fn impact(&self, key: &ObjectKey, definition: Option<&Definition>) -> Option<Impact> {
        let old = self.served.get(key);
        let new = definition.and_then(|definition| definition.object.as_ref());

        // A rejection blocks traffic, so to change or end one may remove a protection.
        // `written` is what the invalid object's manifest says, so this compares the manifests, not the messages.
        let old_rejection = self.rejections.get(key).map(|error| &error.written);
        let new_rejection =
            definition.and_then(|new| new.admission_error.as_ref()).map(|error| &error.written);
        if old_rejection.is_some() && old_rejection != new_rejection {
            return Some(Impact::Removes);
        }

        // A rejected definition weakens nothing: the object keeps its last good version, and the rejection can only deny
        // traffic. And if no protection is being served, no change can weaken one.
        let is_rejected = definition.is_some() && new.is_none();
        if is_rejected || !self.has_protections() {
            return Some(Impact::Other);
        }

        Some(match (old, new) {
            _ if old == new => return None,
            (Some(old), _) if protections::loses_content(old, new) => Impact::Removes,
            // A new policy without settings can override a broader policy, and so remove its protection.
            (None, Some(new)) if protections::is_empty_policy(new) => Impact::Removes,
            (_, Some(new)) if key.kind.can_protect() && protections::is_protection(new) => Impact::Protects,
            (None, _) if protections::exposes_no_traffic(key.kind) => Impact::Supports,
            (_, Some(new)) if protections::adds_traffic(old, new) => Impact::Exposes,
            _ => Impact::Other,
        })
    }
}
