//! Adds the certificates of Ingresses to the TLS settings of their listener.
//!
//! Each Ingress *offers* a certificate and a client validation for each of its hosts. The listener takes at most one of
//! each for a host.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use portcullis_model::{Difference, HostPattern, HostTls, TlsServer};

use super::tls::ListenerTls;
use crate::assembly::attached_routes::{IngressCertificates, ListenerRoutes};
use crate::base::memo::{Changes, Query};
use crate::base::view::View;

/// Query: a listener's TLS settings with the certificates of its Ingresses. `None` if the listener has no usable
/// certificate of its own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WithHostCertificates {
    pub(super) tls: ListenerTls,
    pub(super) routes: ListenerRoutes,
    pub(super) hostname: HostPattern,
}

/// The TLS settings of a listener that has a usable certificate.
pub(super) struct ServerWithHosts {
    pub(super) server: Arc<TlsServer>,
    /// The offers that `server` was built from, so that the next version visits only the hosts that differ.
    offered: Arc<IngressCertificates>,
    /// The previous version's map of hosts. By the next change engines have let go of it, so it can be updated in place.
    /// Copying thousands of hosts would cost more than the rest of that change.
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
        let offers = offered.iter().map(|((host, _), tls)| (host, tls));
        let by_host = choose_host_settings(&server, &self.hostname, offers);
        let server = Arc::new(TlsServer { by_host: Arc::new(by_host), ..TlsServer::clone(&server) });
        Some(ServerWithHosts { server, offered, spare: Mutex::default() })
    }

    /// If only the offers have changed, chooses again for just the hosts whose offers differ.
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
            hosts.extend(choose_host_settings(&old.server, &self.hostname, offers));
        }

        let server = Arc::new(TlsServer { by_host: map.by_host, ..TlsServer::clone(&old.server) });
        Some(Some(ServerWithHosts { server, offered, spare: Mutex::new(Some(old.host_map())) }))
    }
}

/// Chooses the TLS settings by host for a listener with this hostname, from those that Ingresses offer. For each host,
/// the first offer of a certificate wins, and so does the first offer of a client validation.
pub(super) fn choose_host_settings<'o>(
    server: &TlsServer,
    hostname: &HostPattern,
    offered: impl Iterator<Item = (&'o HostPattern, &'o HostTls)>,
) -> BTreeMap<HostPattern, HostTls> {
    let mut by_host: BTreeMap<HostPattern, HostTls> = BTreeMap::new();
    for (host, tls) in offered.filter(|(host, _)| host.intersects(hostname)) {
        // The certificate and the client validation of a host may come from different namespaces.
        let chosen = by_host.entry(host.clone()).or_default();
        if chosen.certificate.is_none() && !keeps_own_certificate(server, hostname, host) {
            chosen.certificate.clone_from(&tls.certificate);
        }
        if chosen.clients.is_none() {
            chosen.clients.clone_from(&tls.clients);
        }
    }

    by_host.retain(|_, tls| *tls != HostTls::default());
    by_host
}

/// Whether the listener's own certificates serve `host`, whatever an Ingress offers. An Ingress replaces only a wildcard
/// of the listener, and only for narrower hosts.
fn keeps_own_certificate(server: &TlsServer, listener_hostname: &HostPattern, host: &HostPattern) -> bool {
    let certificate_names = server.certificates.iter().flat_map(|certificate| certificate.names());
    // The intersection is `name` itself if `name` is at least as narrow as `host`.
    certificate_names.chain([listener_hostname]).any(|name| name.meet(host) == Some(name))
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
