//! Adds the certificates of Ingresses to the TLS settings of their listener.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use portcullis_model::{Difference, HostPattern, HostTls, TlsServer};

use super::tls::ListenerTls;
use crate::assembly::attached_routes::{IngressCertificates, ListenerRoutes};
use crate::base::memo::{Changes, Query};
use crate::base::view::View;

/// Query: a listener's TLS settings with those certificates.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WithHostCertificates {
    pub(super) tls: ListenerTls,
    pub(super) routes: ListenerRoutes,
    pub(super) hostname: HostPattern,
}

/// The TLS settings of a listener that has a usable certificate.
pub(super) struct ServerWithHosts {
    pub(super) server: Arc<TlsServer>,
    /// What it was built from, so that the next version visits only the hosts that differ.
    offered: Arc<IngressCertificates>,
    /// The version before. By the next change engines have let go of it, so it can be updated in place. Copying
    /// thousands of hosts would cost more than the rest of that change.
    spare: Mutex<Option<HostMap>>,
}

/// A version of [`TlsServer::by_host`], and what it was built from.
struct HostMap {
    by_host: Arc<BTreeMap<HostPattern, HostTls>>,
    offered: Arc<IngressCertificates>,
}

impl ServerWithHosts {
    fn host_map(&self) -> HostMap {
        HostMap { by_host: Arc::clone(&self.server.by_host), offered: Arc::clone(&self.offered) }
    }
}

impl PartialEq for ServerWithHosts {
    fn eq(&self, other: &ServerWithHosts) -> bool {
        self.server == other.server
    }
}

impl Query for WithHostCertificates {
    type Value = Option<ServerWithHosts>;

    const INCREMENTAL: bool = true;

    fn compute(&self, view: &View<'_>) -> Option<ServerWithHosts> {
        let server = view.get(&self.tls).server.clone()?;
        let offered = view.get(&CertificatesOf(self.routes.clone()));
        let by_host = by_host(&server, &self.hostname, offered.iter().map(|((host, _), tls)| (host, tls)));
        let server = Arc::new(TlsServer { by_host: Arc::new(by_host), ..TlsServer::clone(&server) });
        Some(ServerWithHosts { server, offered, spare: Mutex::default() })
    }

    fn update_incrementally(
        &self,
        view: &View<'_>,
        old: &Self::Value,
        changed: &Changes,
    ) -> Option<Self::Value> {
        changed.only::<CertificatesOf>()?;
        let old = old.as_ref()?;
        let offered = view.get(&CertificatesOf(self.routes.clone()));
        let spare = old.spare.lock().unwrap_or_else(PoisonError::into_inner).take();
        let mut map = spare.unwrap_or_else(|| old.host_map());

        let Difference { gone, new } = offered.since(&map.offered);
        let hosts = Arc::make_mut(&mut map.by_host);
        for ((host, _), _) in gone.iter().chain(&new).map(Arc::as_ref) {
            let offers = offered.equal_range(|(other, _)| other.cmp(host)).map(|(_, tls)| (host, tls));
            hosts.remove(host);
            hosts.extend(by_host(&old.server, &self.hostname, offers));
        }

        let server = Arc::new(TlsServer { by_host: map.by_host, ..TlsServer::clone(&old.server) });
        Some(Some(ServerWithHosts { server, offered, spare: Mutex::new(Some(old.host_map())) }))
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
