//! Adds the certificates of Ingresses to the TLS settings of their listener.

use std::collections::BTreeMap;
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
        let offered = view.get(&CertificatesOf(self.routes.clone()));
        let by_host = by_host(&server, &self.hostname, offered.iter().map(|((host, _), tls)| (host, tls)));
        Some(Arc::new(TlsServer { by_host: Arc::new(by_host), ..TlsServer::clone(&server) }))
    }
}

/// What a listener with this hostname takes of the settings that Ingresses offer for their hosts.
pub(super) fn by_host<'o>(
    server: &TlsServer,
    hostname: &HostPattern,
    offered: impl Iterator<Item = (&'o HostPattern, &'o HostTls)>,
) -> BTreeMap<HostPattern, HostTls> {
    // An Ingress replaces only a wildcard of the listener, and only for narrower hosts.
    let is_listeners = |host: &HostPattern| {
        let names = server.certificates.iter().flat_map(|certificate| certificate.names());
        names.chain([hostname]).any(|name| name.meet(host) == Some(name))
    };
    // The certificate and the client validation of a host may come from different namespaces.
    let mut by_host: BTreeMap<HostPattern, HostTls> = BTreeMap::new();
    for (host, tls) in offered.filter(|(host, _)| host.intersects(hostname)) {
        let merged = by_host.entry(host.clone()).or_default();
        if merged.certificate.is_none() && !is_listeners(host) {
            merged.certificate.clone_from(&tls.certificate);
        }
        if merged.clients.is_none() {
            merged.clients.clone_from(&tls.clients);
        }
    }
    by_host.retain(|_, tls| *tls != HostTls::default());
    by_host
}

/// Query: only the certificates of a listener's routes, so that other edits of routes change nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CertificatesOf(pub(super) ListenerRoutes);

impl Query for CertificatesOf {
    type Value = IngressCertificates;

    fn compute(&self, view: &View<'_>) -> IngressCertificates {
        view.get(&self.0).certificates.clone()
    }
}
