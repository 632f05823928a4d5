//! A request's dynamic metadata: values that filters record for later filters, as in Envoy. It is grouped in *namespaces*, which are
//! named after filters and have nothing to do with those of Kubernetes.

pub(crate) mod proto;

use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;

use envoy_types::pb::google::protobuf::Struct;
use serde_json::{Map, Value};
use smallvec::SmallVec;

/// JSON objects by namespace, such as `envoy.filters.http.jwt_authn`. Clones refer to the same metadata, so a filter's
/// state can keep one for its response hooks.
#[derive(Clone, Default)]
pub struct DynamicMetadata(Rc<MetadataStore>);

#[derive(Default)]
struct MetadataStore {
    namespaces: RefCell<Map<String, Value>>,
    /// Entries that have been set but not yet copied into `namespaces`, and that override it. For most requests nothing reads
    /// them, so they are copied only on demand.
    deferred: RefCell<SmallVec<DeferredEntry, 2>>,
}

/// An entry that many requests share.
pub(crate) struct MetadataEntry {
    pub(crate) namespace: &'static str,
    pub(crate) key: Box<str>,
    pub(crate) value: Value,
}

/// An entry that is set without allocating.
pub(crate) enum DeferredEntry {
    Shared(Rc<MetadataEntry>),
    Text { namespace: &'static str, key: &'static str, text: &'static str },
}

impl DeferredEntry {
    /// The entry's namespace and key.
    fn path(&self) -> (&str, &str) {
        match self {
            DeferredEntry::Shared(entry) => (entry.namespace, &entry.key),
            DeferredEntry::Text { namespace, key, .. } => (namespace, key),
        }
    }

    fn value(&self) -> Cow<'_, Value> {
        match self {
            DeferredEntry::Shared(entry) => Cow::Borrowed(&entry.value),
            DeferredEntry::Text { text, .. } => Cow::Owned((*text).into()),
        }
    }
}

impl MetadataStore {
    /// Copies the deferred entries to `namespaces`, oldest first.
    fn apply_deferred(&self) {
        for entry in self.deferred.take() {
            let (namespace, key) = entry.path();
            self.insert(namespace, key, entry.value().into_owned());
        }
    }

    fn insert(&self, namespace: &str, key: &str, value: Value) {
        let mut namespaces = self.namespaces.borrow_mut();
        if let Value::Object(fields) = namespaces.entry(namespace).or_insert_with(|| Map::new().into()) {
            fields.insert(key.to_owned(), value);
        }
    }
}

impl DynamicMetadata {
    /// Sets a key of a namespace.
    pub fn set(&self, namespace: &str, key: &str, value: Value) {
        self.0.apply_deferred();
        self.0.insert(namespace, key, value);
    }

    /// Like [`set`](DynamicMetadata::set), but copies nothing until the entry is needed.
    pub(crate) fn set_deferred(&self, entry: DeferredEntry) {
        self.0.deferred.borrow_mut().push(entry);
    }

    /// Sets the keys of a namespace that a gRPC service has sent.
    pub(crate) fn merge(&self, namespace: &str, fields: &Struct) {
        for (key, value) in &fields.fields {
            self.set(namespace, key, proto::to_json(value.clone()));
        }
    }

    /// Removes a namespace.
    pub(crate) fn remove(&self, namespace: &str) {
        self.0.deferred.borrow_mut().retain(|entry| entry.path().0 != namespace);
        self.0.namespaces.borrow_mut().remove(namespace);
    }

    /// A copy of the value at a path, which starts with the namespace.
    #[must_use]
    pub fn get<'k>(&self, path: impl IntoIterator<Item = &'k str>) -> Option<Value> {
        self.read(|namespaces| {
            let mut path = path.into_iter();
            let namespace = namespaces.get(path.next()?)?;
            path.try_fold(namespace, |value, key| value.get(key)).cloned()
        })
    }

    /// Reads all namespaces without copying them. `read` must not call [`set`](DynamicMetadata::set).
    pub fn read<T>(&self, read: impl FnOnce(&Map<String, Value>) -> T) -> T {
        self.0.apply_deferred();
        read(&self.0.namespaces.borrow())
    }

    /// Reads one entry without copying it. `None` if it is absent. `read` must not use the metadata.
    pub(crate) fn read_entry<T>(
        &self,
        namespace: &str,
        key: &str,
        read: impl FnOnce(&Value) -> T,
    ) -> Option<T> {
        match self.0.deferred.borrow().iter().rfind(|entry| entry.path() == (namespace, key)) {
            Some(entry) => Some(read(&entry.value())),
            None => self.0.namespaces.borrow().get(namespace)?.get(key).map(read),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn deferred_entries_take_effect_in_the_order_of_all_changes() {
        let metadata = DynamicMetadata::default();
        let shared = Rc::new(MetadataEntry { namespace: "a", key: "k".into(), value: json!("shared") });
        let share = || metadata.set_deferred(DeferredEntry::Shared(Rc::clone(&shared)));
        let entry = || metadata.read_entry("a", "k", Value::clone);

        metadata.set("a", "k", json!("first"));
        share();
        assert_eq!(entry(), Some(json!("shared")));
        metadata.set("a", "k", json!("last"));
        assert_eq!(entry(), Some(json!("last")));

        share();
        metadata.set_deferred(DeferredEntry::Text { namespace: "b", key: "k", text: "text" });
        metadata.remove("a");
        assert_eq!(entry(), None);
        assert_eq!(Value::from(metadata.read(Clone::clone)), json!({"b": {"k": "text"}}));
    }
}
