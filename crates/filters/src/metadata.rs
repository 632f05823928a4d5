//! A request's dynamic metadata: what filters record for later filters, as in Envoy.

pub(crate) mod proto;

use std::cell::RefCell;
use std::rc::Rc;

use envoy_types::pb::google::protobuf::Struct;
use serde_json::{Map, Value};

/// JSON objects by namespace, such as `envoy.filters.http.jwt_authn`. Clones refer to the same metadata, so a filter's
/// state can keep one for its response hooks.
#[derive(Clone, Default)]
pub struct DynamicMetadata(Rc<RefCell<Map<String, Value>>>);

impl DynamicMetadata {
    /// Sets a key of a namespace.
    pub fn set(&self, namespace: &str, key: &str, value: Value) {
        let mut namespaces = self.0.borrow_mut();
        if let Value::Object(fields) = namespaces.entry(namespace).or_insert_with(|| Map::new().into()) {
            fields.insert(key.to_owned(), value);
        }
    }

    /// Sets the keys of a namespace that a gRPC service has sent.
    pub(crate) fn merge(&self, namespace: &str, fields: &Struct) {
        for (key, value) in &fields.fields {
            self.set(namespace, key, proto::to_json(value.clone()));
        }
    }

    /// Removes a namespace.
    pub(crate) fn remove(&self, namespace: &str) {
        self.0.borrow_mut().remove(namespace);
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
        read(&self.0.borrow())
    }
}
