//! Adds the certificates of Ingresses to the TLS settings of their listener.
//!
//! An Ingress may *offer* a certificate and a client validation (mTLS) for each of its hosts. Several Ingresses may make
//! offers for the same host. The listener takes at most one certificate and one client validation for each host.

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
    /// The offers that `server` was built from. The next update compares against them, to visit only the changed hosts.
    offered: Arc<IngressCertificates>,
    /// The map of hosts of the version before this one, kept for reuse.
    ///
    /// An update needs a map that it can change. The current map is in use by the engines, so it would have to be copied,
    /// and with thousands of hosts that costs more than the rest of the update. But by the time of the next update, the
    /// engines have dropped the older map, so that one can be brought up to date in place. The two maps thus take turns.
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
        // Returning `None` here makes the caller run `compute` instead.
        changed.only::<CertificatesOf>()?;
        let old = old.as_ref()?;
        let offered = view.get(&CertificatesOf(self.routes.clone()));

        let spare = old.spare.lock().unwrap_or_else(PoisonError::into_inner).take();
        let mut map = spare.unwrap_or_else(|| old.host_map());

        // The spare map is one version behind, so the difference is taken from the offers that it was built from.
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
        // The certificate and the client validation are chosen separately, and may come from different Ingresses, even
        // in different namespaces.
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

/// Whether the listener keeps using its own certificates for `host`, whatever an Ingress offers. It does if its own
/// hostname, or a name in one of its certificates, is `host` or narrower. So an Ingress can only override a wildcard of
/// the listener, and only for a more specific host.
fn keeps_own_certificate(server: &TlsServer, listener_hostname: &HostPattern, host: &HostPattern) -> bool {
    let certificate_names = server.certificates.iter().flat_map(|certificate| certificate.names());
    // The intersection is `name` itself if `name` is at least as narrow as `host`.
    certificate_names.chain([listener_hostname]).any(|name| name.meet(host) == Some(name))
}

/// Query: only the certificates that a listener's Ingresses offer. Other edits of routes leave this result equal, and so
/// do not rerun the queries that read it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CertificatesOf(pub(super) ListenerRoutes);

impl Query for CertificatesOf {
    type Value = IngressCertificates;

    fn compute(&self, view: &View<'_>) -> IngressCertificates {
        view.get(&self.0).certificates.clone()
    }
}
