//! Decides which changes must *wait* beyond their deadline, because we cannot read what they depend on.
//!
//! The watch cache holds back (*defers*) a change while it reads the objects that the change depends on. Normally it gives up
//! at a deadline, and *delivers* the change to the store anyway. That is not safe if, for example, the policies that should
//! protect a new route cannot be read. Then the change waits, and the previous version of the object is served meanwhile.
//!
//! An edit *widens* an object if it admits more traffic. It *tightens* the object if it adds or changes a protection, such as
//! authentication. An edit that tightens without widening never waits, and neither does a deletion.
//!
//! If a waiting edit both widens and tightens, neither version is safe: the old version lacks the new protection, and the new
//! version may lack a policy. The object is then *blocked*: its traffic is refused until the edit can be delivered.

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
        // New traffic must never be served before the policies that may protect it have been read.
        if effect.widens && dependency.kind().can_protect() {
            return true;
        }

        // A new protection must take effect at once. If an object that the protection refers to is missing, the protected
        // traffic is refused. That is better than serving the traffic unprotected.
        if effect.tightens {
            return false;
        }

        // Any other change goes ahead if the read is merely slow, because the watch will bring the object too. It keeps
        // waiting if that watch does not work (`is_unknown`) or the read has failed. It also keeps waiting for a Secret or
        // ConfigMap: their watches bring only metadata, so the read is the only source.
        let is_unknown = !self.state(dependency.kind(), dependency.namespace()).is_known();
        let only_the_read_has_content = watch_scope(dependency.kind()) == WatchScope::Referenced;
        is_unknown || only_the_read_has_content || self.has_failed(dependency)
    }

    /// Records that a change is still deferred after its deadline. If the change both widens and tightens, blocks the object.
    pub(super) fn begin_waiting(&mut self, key: &ObjectKey) {
        if self.waiting.insert(key.clone()) {
            tracing::info!(object = %key, "a change waits until the policies and references that it depends on are read");
            self.has_waiting_changed = true;
        }

        // Only an edit that both widens and tightens has this text. It is taken, so the object is blocked only once.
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

        // The policy that a resumed change was missing may have arrived, but still be deferred itself. So each resumed change
        // also waits for all deferred policies.
        let policies = self.deferred_protections(|_| true);
        for key in resumed {
            self.await_dependencies(&key, self.now + MAX_DEFERRAL);
            self.add_dependencies(&key, &policies);
        }
        self.deliver_ready();
    }
}
