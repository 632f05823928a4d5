//! Changes that *wait* beyond their deadline, because we cannot see what they depend on.
//!
//! The delivered version is served meanwhile. A deletion never waits, nor does an edit that only tightens a protection. One that
//! widens too can be neither served nor put off, so its object is blocked until then.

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

    /// Whether a policy that we have not seen may be meant for this version: in its namespace, or one that it refers to.
    pub(super) fn may_lack_policy(&self, received: &ReceivedObject, effect: EditEffect) -> bool {
        let mut keys = [&received.key].into_iter().chain(received.targets.iter());
        effect.widens && !keys.all(|key| self.are_protections_known(&key.namespace))
    }

    /// Whether a change still needs a dependency after its deadline.
    pub(super) fn outlasts_deadline(&self, dependency: &Dependency, effect: EditEffect) -> bool {
        if effect.widens && dependency.kind().can_protect() {
            return true;
        }
        // Without what it refers to, a protection blocks its traffic, which is the right result.
        let is_unknown = !self.state(dependency.kind(), dependency.namespace()).is_known();
        // A slow read is no loss if a watch brings the object too. That of Secrets and ConfigMaps brings only metadata.
        let is_only_source = watch_scope(dependency.kind()) == WatchScope::Referenced;
        !effect.tightens && (is_unknown || is_only_source || self.has_failed(dependency))
    }

    /// Records that a change is still deferred after its deadline.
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
        let resumed = self.deferred.iter().filter(|(_, deferred)| {
            let may_lack_policy = |received| self.may_lack_policy(received, deferred.effect);
            deferred.waits_for_protections && !deferred.received().is_some_and(may_lack_policy)
        });
        let resumed: BTreeSet<ObjectKey> = resumed.map(|(key, _)| key.clone()).collect();
        // They may be what a resumed change has waited for.
        let policies = self.deferred_protections(|_| true);
        for key in resumed {
            self.await_dependencies(&key, self.now + MAX_DEFERRAL);
            self.add_dependencies(&key, &policies);
        }
        self.deliver_ready();
    }
}
