//! The routes that an Ingress is lowered to.

use std::sync::Arc;

use portcullis_model::{Cluster, HostTls, L4Route, Origin, Route};

use crate::attachment::listeners::DeclaredListener;
use crate::base::protocol::Protocol;

/// An Ingress in the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IngressRoutes {
    pub(crate) origin: Origin,
    pub(crate) hosts: Vec<HostRoute>,
    /// For TLS listeners, with `ssl-passthrough`.
    pub(crate) passthrough: Option<Arc<L4Route>>,
    /// The cluster variants that its annotations call for.
    pub(crate) clusters: Vec<Arc<Cluster>>,
}

/// The rules of one host, for listeners with or without TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostRoute {
    pub(crate) route: Arc<Route>,
    pub(crate) is_tls: bool,
    pub(crate) tls: HostTls,
}

impl IngressRoutes {
    pub(crate) fn routes(&self) -> impl Iterator<Item = &Arc<Route>> {
        self.hosts.iter().map(|host| &host.route)
    }
}

impl HostRoute {
    /// Whether a listener that accepts the Ingress serves this route.
    pub(crate) fn is_for(&self, listener: &DeclaredListener) -> bool {
        self.is_tls != (listener.protocol == Some(Protocol::Http))
            && !listener.is_passthrough()
            && self.route.hostnames.iter().any(|host| host.intersects(&listener.hostname))
    }
}
