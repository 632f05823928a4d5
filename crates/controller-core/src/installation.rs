//! [`Installation`]: the settings that let several installations of Portcullis share one Kubernetes cluster.

use std::sync::Arc;

use portcullis_cluster::NamespaceScope;

/// What sets an installation apart from the others in its cluster. The default is one that has the cluster to itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Installation {
    /// The controller name in this installation's GatewayClasses and IngressClasses. `None` for the built-in names.
    pub own_controller_name: Option<Arc<str>>,
    /// The namespaces that this installation watches. A controller also watches the namespaces that hold its leader election
    /// Lease and the Secret for its xDS server.
    pub namespaces: NamespaceScope,
}
