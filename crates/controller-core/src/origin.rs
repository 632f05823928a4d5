//! Finds the Kubernetes object that a part of the proxy's configuration was generated from.
//!
//! An `Origin` names that object with plain strings. The store is indexed by `ObjectKey`, which has a typed kind.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Origin;

/// The key of the object that an origin names, if its kind is known.
pub fn object_key(origin: &Origin) -> Option<ObjectKey> {
    let kind = Kind::ALL.iter().find(|kind| kind.as_str() == &*origin.kind)?;
    Some(ObjectKey::new(*kind, &origin.namespace, Arc::clone(&origin.name)))
}
