//! Keeps the old version of a policy in effect while its new version waits for a download, such as a Wasm module.
//!
//! Without the download, the new version cannot work, and its routes would fail meanwhile. We only learn that a download is needed from
//! *resolution*, which computes the proxy configuration from the store. So the edit first goes into the store. If resolution then lacks a
//! download, we put the previous version back (called *working* here, because it has no errors), and *defer* the edit until the
//! first attempt at the download has ended.
//!
//! An edit that changes the policy's targets is never deferred, because a new target would be served without the policy meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::policy::PolicySpec;
use portcullis_api::{Object, ObjectKey, Severity};
use portcullis_downloads::Downloader;
use portcullis_resolve::Resolver;
use portcullis_store::{Change, ChangeSet, DownloadKey, Store};

/// The edits that wait for downloads.
#[derive(Default)]
pub(super) struct DeferredEdits {
    /// The working versions of the policies that were edited since the last resolution.
    working: BTreeMap<ObjectKey, Object>,
    /// The edits that were taken out of the store again, by policy.
    deferred: BTreeMap<ObjectKey, DeferredEdit>,
}

struct DeferredEdit {
    /// The policy's new version.
    edited: Object,
    /// The downloads that the edit waits for. These are all that the policy's namespace needs once the edit is applied.
    downloads: Vec<DownloadKey>,
}

impl DeferredEdits {
    /// Applies `changes` to the store, and then the deferred edits whose downloads have ended.
    pub(super) fn apply(
        &mut self,
        changes: Vec<Change>,
        store: &mut Store,
        resolver: &Resolver,
    ) -> ChangeSet {
        self.observe(&changes, store, resolver);
        let mut change_set = store.apply(changes);
        // A `Put` with unchanged content is no edit. It causes no resolution, so `defer` would never remove its entry from `working`.
        self.working.retain(|key, _| change_set.objects.contains(key));

        let ready = self.take_ready(store);
        change_set.merge(store.apply(ready));
        change_set
    }

    /// Remembers the current version of each policy that `changes` are about to replace, in case it has to be put back. If an earlier edit of the same
    /// policy is still deferred, that edit is dropped.
    fn observe(&mut self, changes: &[Change], store: &Store, resolver: &Resolver) {
        for change in changes {
            let (key, edited) = match change {
                Change::Put(edited) if targets(edited).is_some() => (edited.key(), Some(edited)),
                Change::Remove(key) => (key.clone(), None),
                Change::Put(_) | Change::Report(_) | Change::Retract(_) => continue,
            };
            self.deferred.remove(&key);
            self.working.remove(&key);

            // Only a version without errors is worth serving for longer.
            if let Some(edited) = edited
                && let Some(current) = store.get(&key)
                && targets(current) == targets(edited)
                && !has_errors(resolver, &key)
            {
                self.working.insert(key, current.clone());
            }
        }
    }

    /// Call this after resolution. Defers each edit whose only problem is a download that has not ended. Returns the changes that put the working
    /// versions back into the store.
    pub(super) fn defer(
        &mut self,
        store: &Store,
        resolver: &Resolver,
        downloader: &Downloader,
    ) -> Vec<Change> {
        let mut undo = Vec::new();
        for (key, working) in std::mem::take(&mut self.working) {
            let Some(edited) = store.get(&key) else { continue };
            if !resolver.lacks_only_downloads(&key) {
                continue;
            }

            let wanted = resolver.downloads();
            let downloads: Vec<DownloadKey> =
                wanted.iter().filter(|download| download.namespace == key.namespace).cloned().collect();
            let is_outstanding = |download: &DownloadKey| {
                store.download(download).is_none() && !downloader.has_content(download)
            };
            if downloads.iter().any(is_outstanding) {
                tracing::info!("{key}: serving the previous version until the downloads of the new one end");
                self.deferred.insert(key, DeferredEdit { edited: edited.clone(), downloads });
                undo.push(Change::Put(working));
            }
        }
        undo
    }

    /// The downloads that resolution wants, and those of the deferred edits.
    pub(super) fn with_downloads(&self, wanted: Arc<BTreeSet<DownloadKey>>) -> Arc<BTreeSet<DownloadKey>> {
        if self.deferred.is_empty() {
            return wanted;
        }
        let deferred = self.deferred.values().flat_map(|edit| &edit.downloads);
        Arc::new(wanted.iter().chain(deferred).cloned().collect())
    }

    /// Takes the edits whose downloads have all succeeded or failed.
    fn take_ready(&mut self, store: &Store) -> Vec<Change> {
        let has_result = |download: &DownloadKey| store.download(download).is_some();
        let ready = self.deferred.extract_if(.., |_, edit| edit.downloads.iter().all(has_result));
        ready.map(|(_, edit)| Change::Put(edit.edited)).collect()
    }
}

/// The targets of a policy, if its kind can need downloads. `None` for any other object.
fn targets(object: &Object) -> Option<&PolicySpec> {
    match object {
        Object::SecurityPolicy(policy) => Some(&policy.spec.targets),
        Object::EnvoyExtensionPolicy(policy) => Some(&policy.spec.targets),
        _ => None,
    }
}

fn has_errors(resolver: &Resolver, policy: &ObjectKey) -> bool {
    let diagnostics = resolver.resolved().diagnostics.get(policy);
    diagnostics.is_some_and(|diagnostics| {
        diagnostics.iter().any(|diagnostic| diagnostic.severity() == Severity::Error)
    })
}

#[cfg(test)]
mod tests {
    use portcullis_resolve::Engine;

    use super::*;

    fn put_policy(default_action: &str) -> Vec<Change> {
        let manifest = format!(
            "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: SecurityPolicy\nmetadata: {{name: p}}\nspec:\n  \
             targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}]\n  \
             authorization: {{defaultAction: {default_action}}}\n"
        );
        portcullis_files::read("-".as_ref(), manifest.as_bytes()).take_changes().collect()
    }

    #[test]
    fn only_a_put_that_changes_a_policy_leaves_a_working_version() {
        let (mut edits, mut store) = (DeferredEdits::default(), Store::new());
        let resolver = Resolver::new(Engine::native_from_files(), &store);
        for (name, default_action, working) in
            [("new", "Deny", 0), ("same", "Deny", 0), ("edited", "Allow", 1)]
        {
            edits.apply(put_policy(default_action), &mut store, &resolver);
            assert_eq!(edits.working.len(), working, "{name}");
        }
    }
}
