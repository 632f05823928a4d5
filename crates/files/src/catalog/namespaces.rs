//! Makes up a Namespace object for each namespace that has objects, but that no file defines.
//!
//! In a cluster, every object's Namespace exists, and listeners select routes by its labels. These *implicit*
//! Namespaces give manifests from files the same behaviour.

use crate::contents::NAMESPACE_NAME;
use portcullis_api::k8s_openapi::api::core::v1::Namespace;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::Change;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// Counts the objects in each namespace, to know which implicit Namespaces must exist.
#[derive(Default)]
pub(crate) struct Namespaces {
    /// The number of objects in each namespace.
    object_counts: HashMap<Arc<str>, usize>,
    /// The Namespaces that we created implicitly.
    implicit: BTreeSet<Arc<str>>,
    /// The namespaces to reconsider in the next `take_changes`.
    dirty: BTreeSet<Arc<str>>,
}

impl Namespaces {
    /// Records that an object is now served.
    pub(super) fn added(&mut self, key: &ObjectKey) {
        let namespace = namespace_of(key);
        if key.kind.is_namespaced() {
            *self.object_counts.entry(Arc::clone(namespace)).or_default() += 1;
        }
        self.dirty.insert(Arc::clone(namespace));
    }

    /// Records that an object is no longer served.
    pub(super) fn removed(&mut self, key: &ObjectKey) {
        let namespace = namespace_of(key);
        if key.kind.is_namespaced()
            && let Some(count) = self.object_counts.get_mut(namespace)
        {
            *count -= 1;
            if *count == 0 {
                self.object_counts.remove(namespace);
            }
        }
        self.dirty.insert(Arc::clone(namespace));
    }

    /// Adds to `changes` the implicit Namespaces to create and to remove. `is_defined` says whether a file defines an object.
    pub(super) fn take_changes(
        &mut self,
        is_defined: impl Fn(&ObjectKey) -> bool,
        changes: &mut Vec<Change>,
    ) {
        for name in std::mem::take(&mut self.dirty) {
            let key = ObjectKey::new(Kind::Namespace, "", Arc::clone(&name));
            if is_defined(&key) {
                // The defined Namespace has replaced the implicit one in the store, so there is nothing to remove.
                self.implicit.remove(&name);
            } else if self.object_counts.contains_key(&name) {
                if self.implicit.insert(Arc::clone(&name)) {
                    changes.push(Change::Put(implicit(&name)));
                }
            } else if self.implicit.remove(&name) {
                changes.push(Change::Remove(key));
            }
        }
    }
}

/// The object's namespace, or its name if it is a Namespace.
fn namespace_of(key: &ObjectKey) -> &Arc<str> {
    if key.kind == Kind::Namespace { &key.name } else { &key.namespace }
}

/// An implicit Namespace, with the label for its name that an API server would add.
fn implicit(name: &str) -> Object {
    let mut namespace = Namespace::default();
    namespace.metadata.name = Some(name.to_owned());
    namespace.metadata.generation = Some(1);
    namespace.metadata.labels = Some([(NAMESPACE_NAME.to_owned(), name.to_owned())].into());
    namespace.into()
}
