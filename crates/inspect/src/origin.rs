//! The names of objects in the model.

use portcullis_api::ObjectKey;
use portcullis_model::Origin;

/// The model's name for an object.
pub(crate) fn origin(key: &ObjectKey) -> Origin {
    Origin { kind: key.kind.as_str().into(), namespace: key.namespace.clone(), name: key.name.clone() }
}
