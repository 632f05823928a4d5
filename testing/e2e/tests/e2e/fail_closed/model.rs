//! Follows a request through the model that a text resolves to.
//!
//! This is the oracle of the fail-closed tests: it decides without a running proxy whether a request is served
//! unprotected.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use portcullis_api::{Diagnostic, Object, Severity};
use portcullis_model::{
    Action, ClientMode, Filter, HeaderName, HeaderValue, Listener, Model, Rule, TlsVersion,
};
use portcullis_resolve::{Engine, resolve};
use portcullis_routing::{PortTable, Request, Scheme};
use portcullis_store::{Change, Report, Store};

use crate::fail_closed::world::Probe;

pub(crate) struct Resolution {
    model: Arc<Model>,
    /// Whether admission accepts every object.
    pub(crate) is_admitted: bool,
    /// Whether there is neither an error nor a warning.
    pub(crate) is_clean: bool,
}

impl Resolution {
    pub(crate) fn of(text: &str) -> Resolution {
        let mut loaded = portcullis_files::read(Path::new("all.yaml"), text.as_bytes());
        let mut store = Store::new();
        store.apply(loaded.take_changes());
        Resolution::of_store(store, &loaded.diagnostics)
    }

    /// `admission` are the diagnostics of the files that the store was filled from.
    pub(crate) fn of_store(mut store: Store, admission: &[Diagnostic]) -> Resolution {
        let addresses = Report::DefaultAddresses([Ipv4Addr::LOCALHOST.into()].into());
        store.apply([Change::Report(addresses)]);
        let resolved = resolve(&store, &Engine::native_from_files().assuming_bound());
        let mut all = admission.iter().chain(resolved.diagnostics.values().flat_map(|found| found.iter()));
        let is_invalid = |object: &Object| matches!(object, Object::Ingress(it) if it.problems.iter().any(Diagnostic::is_error));
        Resolution {
            is_admitted: !admission.iter().any(Diagnostic::is_error) && !store.objects().any(is_invalid),
            is_clean: all.all(|found| found.severity() == Severity::Info),
            model: Arc::clone(&resolved.model),
        }
    }

    /// Whether the request reaches a backend without passing a protection.
    pub(crate) fn reaches_backend(&self, probe: &Probe) -> bool {
        self.rule(probe).is_some_and(|(listener, rule)| self.forwards(&listener, &rule, probe))
    }

    /// Whether something listens at the request's port.
    pub(crate) fn binds(&self, probe: &Probe) -> bool {
        self.model.ports.keys().any(|address| address.port == probe.port)
    }

    fn rule(&self, probe: &Probe) -> Option<(Arc<Listener>, Arc<Rule>)> {
        let (_, port) = self.model.ports.iter().find(|(address, _)| address.port == probe.port)?;
        let table = PortTable::build(port, |_, _, _| ());
        let table =
            table.listener_for_host(if probe.is_tls { Scheme::Https } else { Scheme::Http }, probe.host)?;
        let listener = table.listener();
        let accepts_handshake = listener.protocol.tls().is_some_and(|server| {
            let clients = server.clients.as_ref().map(|clients| clients.mode);
            server.options.min_version < TlsVersion::V1_3 && clients != Some(ClientMode::AllowValidOnly)
        });
        if probe.is_tls && !accepts_handshake || !listener.filters.is_empty() {
            return None;
        }
        let headers: &[_] = &[(HeaderName::new("x-team")?, HeaderValue::new(b"a")?)];
        let matched = table.lookup(&Request::new(probe.host, probe.path, "", "GET", headers))?;
        Some((Arc::clone(listener), Arc::clone(matched.entry().rule())))
    }

    fn forwards(&self, listener: &Listener, rule: &Rule, probe: &Probe) -> bool {
        let Action::Forward(forward) = &rule.action else { return false };
        let mut clusters =
            forward.backends.iter().filter_map(|backend| self.model.clusters.get(backend.cluster()?));
        let is_unprotected = clusters.any(|cluster| match &cluster.tls {
            Some(tls) => {
                let min_version = tls.with_defaults(listener.backend_tls.as_deref()).options.min_version;
                probe.needs_backend_tls13 && min_version < TlsVersion::V1_3
            }
            None => true,
        });
        // Every filter in these scenarios is a protection, except CORS and the defaults of an Ingress.
        is_unprotected
            && rule.filters.iter().all(|filter| {
                matches!(
                    filter,
                    Filter::Cors(_)
                        | Filter::BodyLimit(_)
                        | Filter::ProxyHeaders(_)
                        | Filter::ResponseHeaders(_)
                )
            })
    }
}
