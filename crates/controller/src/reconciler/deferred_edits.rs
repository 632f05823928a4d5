//! Defers an edit of a policy that needs a new download, such as a Wasm module, so that the working version is served
//! until the first attempt at the download ends.
//!
//! An edit that changes the policy's targets is never deferred: a new target would be served without the policy
//! meanwhile.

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
    /// The downloads of the policy's namespace, with the edit applied.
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
        // A put that changes nothing is no edit, and no resolution follows that would take its entry.
        self.working.retain(|key, _| change_set.objects.contains(key));

        let ready = self.take_ready(store);
        change_set.merge(store.apply(ready));
        change_set
    }

    /// Notes the working versions of the policies that `changes` are about to replace in the store. A change supersedes
    /// a deferred edit of the same object.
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

    /// Defers the observed edits that resolution has found to lack only downloads. Returns the changes that put the
    /// working versions back.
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

/// The targets of a policy whose kind has downloads. `None` for any other object.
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
