//! The objects that routes attach to.

use std::sync::Arc;

use portcullis_api::references::ParentRef;
use portcullis_api::{Kind, ObjectKey};

use crate::attachment::gateways::parent_of;
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners};
use crate::base::origin::namespace_or;
use crate::base::view::View;

/// An object of a kind that routes can attach to: a Gateway, a ListenerSet or, in the mesh, a Service. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RouteParent(ObjectKey);

impl RouteParent {
    /// `None` unless `key` is that of a Gateway or ListenerSet.
    pub(crate) fn new(key: ObjectKey) -> Option<RouteParent> {
        matches!(key.kind, Kind::Gateway | Kind::ListenerSet).then_some(RouteParent(key))
    }

    /// The Gateway or ListenerSet that a parentRef of `child` names. `None` if it names another kind.
    pub(crate) fn from_reference(reference: &ParentRef, child: &ObjectKey) -> Option<RouteParent> {
        RouteParent::new(referenced_object(reference, child)?)
    }

    /// The Service that a parentRef of `child` names. `None` if it names another kind.
    pub(crate) fn from_service_reference(reference: &ParentRef, child: &ObjectKey) -> Option<RouteParent> {
        referenced_object(reference, child).map(RouteParent).filter(RouteParent::is_service)
    }

    pub(crate) fn is_service(&self) -> bool {
        self.0.kind == Kind::Service
    }

    pub(crate) fn key(&self) -> &ObjectKey {
        &self.0
    }

    /// The Gateway that serves the parent's routes, if any. A Service has no Gateway, and is returned in its place.
    pub(crate) fn gateway(&self, view: &View<'_>) -> Option<ObjectKey> {
        if self.is_service() { Some(self.0.clone()) } else { parent_of(view, &self.0) }
    }

    /// The listeners that the parent declares itself. A Gateway's do not include those of its ListenerSets.
    pub(crate) fn listeners(&self, view: &View<'_>) -> Arc<Vec<DeclaredListener>> {
        view.get(&DeclaredListeners { owner: self.0.clone() })
    }
}

/// The object that a parentRef of `child` names. `None` if its kind is unknown.
fn referenced_object(reference: &ParentRef, child: &ObjectKey) -> Option<ObjectKey> {
    let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
    Some(ObjectKey::new(
        kind,
        namespace_or(reference.namespace.as_ref(), &child.namespace),
        reference.name.shared(),
    ))
}
