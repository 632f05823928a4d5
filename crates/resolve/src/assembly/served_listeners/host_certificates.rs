//! Adds the certificates of Ingresses to the TLS settings of their listener.

use std::sync::Arc;

use portcullis_model::{HostPattern, HostTls, TlsServer};

use super::tls::ListenerTls;
use crate::assembly::attached_routes::{IngressCertificates, ListenerRoutes};
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: a listener's TLS settings with those certificates.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WithHostCertificates {
    pub(super) tls: ListenerTls,
    pub(super) routes: ListenerRoutes,
    pub(super) hostname: HostPattern,
}

impl Query for WithHostCertificates {
    type Value = Option<Arc<TlsServer>>;

    fn compute(&self, view: &View<'_>) -> Option<Arc<TlsServer>> {
        let server = view.get(&self.tls).server.clone()?;
        // An Ingress replaces only a wildcard of the listener, and only for narrower hosts.
        let is_listeners = |host: &HostPattern| {
            let names = server.certificates.iter().flat_map(|certificate| certificate.names());
            names.chain([&self.hostname]).any(|name| name.meet(host) == Some(name))
        };
        let offered = view.get(&CertificatesOf(self.routes.clone()));
        let accepted = offered.iter().filter(|((host, _), _)| host.intersects(&self.hostname)).map(
            |((host, _), tls)| {
                let certificate = tls.certificate.clone().filter(|_| !is_listeners(host));
                (host.clone(), HostTls { certificate, clients: tls.clients.clone() })
            },
        );
        let by_host = accepted.filter(|(_, tls)| *tls != HostTls::default()).collect();
        Some(Arc::new(TlsServer { by_host: Arc::new(by_host), ..TlsServer::clone(&server) }))
    }
}

/// Query: only the certificates of a listener's routes, so that other edits of routes change nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CertificatesOf(ListenerRoutes);

impl Query for CertificatesOf {
    type Value = IngressCertificates;

    fn compute(&self, view: &View<'_>) -> IngressCertificates {
        view.get(&self.0).certificates.clone()
    }
}
