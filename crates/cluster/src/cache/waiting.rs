//! Changes that *wait* beyond their deadline, because we cannot see what they depend on.
//!
//! The delivered version is served meanwhile. A deletion never waits, nor does an edit that only tightens a protection.
//!
//! An edit that both tightens a protection and admits more traffic can be neither served nor put off. Its object is
//! blocked until the edit can be delivered.

use super::WatchCache;
use super::deferred::DeferredObject;
use super::exposure::EditEffect;
use super::received::ReceivedObject;
use crate::kinds::{WatchScope, watch_scope};
use crate::limits::MAX_DEFERRAL;
use crate::reads::Dependency;
use portcullis_api::{Diagnostic, FieldPath, ObjectKey, Rule, Severity};
use portcullis_store::AdmissionError;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The diagnostic of a change that waits.
pub static CHANGE_WAITS: Rule = Rule {
    code: "PC0129",
    severity: Severity::Error,
    summary: "a change in a cluster is not applied, because a kind that it depends on cannot be read",
    hint: "restore the controller's access to that kind; the change is then applied",
};

impl WatchCache {
    /// The objects whose change waits.
    pub(crate) fn waiting(&self) -> &BTreeSet<ObjectKey> {
        &self.waiting
    }

    /// Whether a policy that we have not seen may be meant for this version. Such a policy may be in the object's own
    /// namespace, or in that of an object that it refers to.
    pub(super) fn may_lack_policy(&self, received: &ReceivedObject, effect: EditEffect) -> bool {
        if !effect.widens {
            return false;
        }
        let mut keys = std::iter::once(&received.key).chain(received.targets.iter());
        keys.any(|key| !self.are_protections_known(&key.namespace))
    }

    /// Whether a change still needs a dependency after its deadline.
    pub(super) fn outlasts_deadline(&self, dependency: &Dependency, effect: EditEffect) -> bool {
        if effect.widens && dependency.kind().can_protect() {
            return true;
        }

        // A protection does not wait. Without what it refers to, it blocks its traffic, which is the right result.
        if effect.tightens {
            return false;
        }

        let is_unknown = !self.state(dependency.kind(), dependency.namespace()).is_known();
        // A slow read is no loss if a watch brings the object too. The watches of Secrets and ConfigMaps bring only
        // metadata.
        let is_only_source = watch_scope(dependency.kind()) == WatchScope::Referenced;
        is_unknown || is_only_source || self.has_failed(dependency)
    }

    /// Records that a change is still deferred after its deadline. Blocks the object if the change cannot be put off.
    pub(super) fn begin_waiting(&mut self, key: &ObjectKey) {
        if self.waiting.insert(key.clone()) {
            tracing::info!(object = %key, "a change waits until the policies and references that it depends on are read");
            self.has_waiting_changed = true;
        }

        let written = self.deferred.get_mut(key).and_then(DeferredObject::take_text_to_block);
        let Some(written) = written else { return };
        let message = "the edit changes a protection and admits more traffic, whose policies cannot be read";
        let diagnostic = Diagnostic::new(&CHANGE_WAITS, FieldPath::ROOT, message).about(key.clone());
        self.block(key, Arc::new(AdmissionError { diagnostics: vec![diagnostic], written }));
    }

    pub(super) fn end_waiting(&mut self, key: &ObjectKey) {
        self.has_waiting_changed |= self.waiting.remove(key);
    }

    /// Reconsiders the changes that waited for policies, after a kind has become known.
    pub(super) fn resume_waiting(&mut self) {
        let mut resumed = BTreeSet::new();
        for (key, deferred) in &self.deferred {
            if deferred.waits_for_protections && !self.change_may_lack_policy(deferred) {
                resumed.insert(key.clone());
            }
        }

        // A policy that is itself deferred may be the one that a resumed change has waited for.
        let policies = self.deferred_protections(|_| true);
        for key in resumed {
            self.await_dependencies(&key, self.now + MAX_DEFERRAL);
            self.add_dependencies(&key, &policies);
        }
        self.deliver_ready();
    }
}
