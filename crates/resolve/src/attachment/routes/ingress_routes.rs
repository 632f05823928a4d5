//! The routes of the model that an Ingress is translated to.

use std::sync::Arc;

use portcullis_model::{Cluster, HostTls, L4Route, Origin, Route};

use crate::attachment::listeners::DeclaredListener;
use crate::base::protocol::Protocol;

/// An Ingress in the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IngressRoutes {
    pub(crate) origin: Origin,
    pub(crate) hosts: Vec<HostRoute>,
    /// The route for TLS passthrough listeners, if the Ingress has `ssl-passthrough`.
    pub(crate) passthrough: Option<Arc<L4Route>>,
    /// The clusters that differ from their Services' plain ones, because of the Ingress's annotations.
    pub(crate) clusters: Vec<Arc<Cluster>>,
}

/// The rules of one host, for listeners with or without TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostRoute {
    pub(crate) route: Arc<Route>,
    pub(crate) is_tls: bool,
    /// The host's certificate and client certificate validation. The default, which has neither, if `is_tls` is false.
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
        let is_tls_listener = listener.protocol != Some(Protocol::Http);
        self.is_tls == is_tls_listener
            && !listener.is_passthrough()
            && self.route.hostnames.iter().any(|host| host.intersects(&listener.hostname))
    }
}
