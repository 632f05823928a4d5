//! Converts between the ways of naming an object: its key in the store, its *origin* in the model (the proxy's
//! configuration), and a reference to it in a spec or status.

use std::sync::Arc;

use portcullis_api::intern::intern;
use portcullis_api::names::{Group, KindName, Namespace, ObjectName};
use portcullis_api::references::ParentRef;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Origin;

/// The model's name for an object.
pub(crate) fn origin(key: &ObjectKey) -> Origin {
    Origin { kind: kind_name(key.kind), namespace: Arc::clone(&key.namespace), name: Arc::clone(&key.name) }
}

fn kind_name(kind: Kind) -> Arc<str> {
    intern(kind.as_str())
}

/// The namespace of a reference, which defaults to that of the referring object.
pub(crate) fn namespace_or(named: Option<&Namespace>, default: &Arc<str>) -> Arc<str> {
    named.map_or_else(|| Arc::clone(default), Namespace::shared)
}

/// The `ancestorRef` that names an object. `None` if its name is not valid in a reference.
pub(crate) fn ancestor_reference(object: &ObjectKey) -> Option<ParentRef> {
    Some(ParentRef {
        group: Group::new(intern(object.kind.group())).ok()?,
        kind: KindName::new(object.kind.as_str()).ok()?,
        // A cluster-scoped object has the empty namespace, which is not a valid name and so gives `None`.
        namespace: Namespace::new(Arc::clone(&object.namespace)).ok(),
        name: ObjectName::new(Arc::clone(&object.name)).ok()?,
        section_name: None,
        port: None,
    })
}
