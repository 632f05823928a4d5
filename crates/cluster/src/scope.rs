//! [`NamespaceScope`]: the namespaces that a controller reads, and so also the only ones in which it writes.

mod selector;

use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

pub use selector::{InvalidNamespaceSelector, NamespaceSelector};

/// The namespaces whose objects are read. The default is all. Kinds without a namespace are always read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceScope {
    names: BTreeSet<Arc<str>>,
    selector: Option<NamespaceSelector>,
}

impl NamespaceScope {
    /// The namespaces that have one of these names or match the selector. With no names and no selector, all namespaces.
    #[must_use]
    pub fn new(names: impl IntoIterator<Item = Arc<str>>, selector: Option<NamespaceSelector>) -> Self {
        Self { names: names.into_iter().collect(), selector }
    }

    /// Whether the scope is limited to certain namespaces, rather than covering all.
    #[must_use]
    pub fn is_limited(&self) -> bool {
        !self.names.is_empty() || self.selector.is_some()
    }

    /// This scope with one more namespace. An unlimited scope stays unlimited.
    #[must_use]
    pub fn including(mut self, namespace: &str) -> Self {
        if self.is_limited() {
            self.names.insert(namespace.into());
        }
        self
    }

    /// The namespaces that the scope lists by name.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.names.iter()
    }

    /// Whether a limited scope includes this Namespace.
    ///
    /// A namespace that is being deleted leaves the scope at once. Kubernetes deletes its objects in no particular order, so
    /// a policy may be deleted before the route that it protects. The Roles that let us read the namespace are deleted too.
    pub(crate) fn selects(&self, namespace: &ObjectMeta) -> bool {
        let is_named = namespace.name.as_deref().is_some_and(|name| self.names.contains(name));
        let matches_selector = self.selector.as_ref().is_some_and(|selector| selector.matches(namespace));
        (is_named || matches_selector) && namespace.deletion_timestamp.is_none()
    }
}
