//! [`Installation`]: what sets one installation apart from the others in its cluster.

use std::sync::Arc;

use portcullis_cluster::NamespaceScope;

/// What sets an installation apart from the others in its cluster. The default is one that has the cluster to itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Installation {
    /// The name in its GatewayClasses and IngressClasses, instead of the built-in ones.
    pub own_controller_name: Option<Arc<str>>,
    /// The namespaces that it watches. A controller adds those of its Lease and its xDS Secret.
    pub namespaces: NamespaceScope,
}
