//! The objects that routes attach to.

use std::sync::Arc;

use portcullis_api::references::ParentRef;
use portcullis_api::{Kind, ObjectKey};

use crate::listeners::{DeclaredListener, DeclaredListeners, parent_of};
use crate::origin::namespace_or;
use crate::view::View;

/// An object of a kind that routes can attach to: a Gateway or ListenerSet. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RouteParent(ObjectKey);

impl RouteParent {
    /// `None` if routes cannot attach to objects of this kind.
    pub(crate) fn new(key: ObjectKey) -> Option<RouteParent> {
        matches!(key.kind, Kind::Gateway | Kind::ListenerSet).then_some(RouteParent(key))
    }

    /// The parent that a parentRef of `child` names.
    pub(crate) fn of(reference: &ParentRef, child: &ObjectKey) -> Option<RouteParent> {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        let namespace = namespace_or(reference.namespace.as_ref(), &child.namespace);
        RouteParent::new(ObjectKey::new(kind, namespace, reference.name.shared()))
    }

    pub(crate) fn key(&self) -> &ObjectKey {
        &self.0
    }

    /// The Gateway that serves its routes, if any.
    pub(crate) fn gateway(&self, view: &View<'_>) -> Option<ObjectKey> {
        parent_of(view, &self.0)
    }

    /// Its own listeners.
    pub(crate) fn listeners(&self, view: &View<'_>) -> Arc<Vec<DeclaredListener>> {
        view.get(&DeclaredListeners { owner: self.0.clone() })
    }
}
