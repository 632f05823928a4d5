//! The entry point of `portcullis explain`, which shows what the proxy would do with an HTTP request or an L4
//! connection.
//!
//! The *port offset* is a number that a proxy can add to every listener port, for example to serve port 80 on 8080.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use portcullis_controller_core::FatalError;
use portcullis_model::Model;
use portcullis_resolve::Resolved;
use portcullis_store::Store;
use portcullis_telemetry::EndpointsReport;
use serde::Serialize;

use super::connection_text;
use crate::offline::unserved_routes;
use crate::render::Paint;
use crate::trace::{Detail, Explainer, Explanation, Mesh, RequestQuery, l4, live_endpoints};
use crate::{Offline, acme, admin};

/// The traffic to explain.
#[derive(Clone, Debug)]
pub enum Query {
    /// An HTTP request.
    Request(RequestQuery),
    /// A TCP or TLS connection, or a UDP datagram.
    Connection(l4::ConnectionQuery),
}

/// What happens to the traffic, and why. It serializes to the output of `explain -o json`.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct Report(Layer);

/// The explanation of an HTTP request, or of an L4 connection or datagram.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Layer {
    Http(Box<Explanation>),
    L4(Box<l4::Explanation>),
}

impl Query {
    /// Traces the traffic through a configuration. With `admin`, endpoint states and the default port offset come from the
    /// proxy running there.
    ///
    /// # Errors
    /// If the admin endpoint cannot be queried.
    pub fn explain(&self, offline: &Offline, admin: Option<SocketAddr>) -> Result<Report, FatalError> {
        let live = admin.map(admin::endpoints).transpose()?;
        let resolved = offline.resolver.resolved();
        if let Some(report) = self.explain_call(offline.mesh(), live.as_ref()) {
            return Ok(report);
        }

        let port_offset = live.as_ref().and_then(|live| live.port_offset).map_or(0, NonZeroU16::get);
        let query = self.with_proxy_offset(port_offset, &resolved.model);
        let explainer = Explainer::new(&resolved.model).for_engine(offline.resolver.engine());
        let report = query.explain_with(&explainer, live.as_ref());
        Ok(query.with_diagnostics(report, &offline.store, resolved))
    }

    /// Makes the traffic a call from a pod in this namespace to the Service that its host names.
    #[must_use]
    pub fn with_client(mut self, namespace: &str) -> Query {
        let client = Some(namespace.to_owned());
        match &mut self {
            Query::Request(query) => query.client = client,
            Query::Connection(query) => query.client = client,
        }
        self
    }

    /// Sets the address that the connection comes from, or that its PROXY header names. Address lists and authorization
    /// rules are then evaluated for it.
    #[must_use]
    pub fn with_client_address(mut self, address: IpAddr) -> Query {
        match &mut self {
            Query::Request(query) => query.peer = Some(address),
            Query::Connection(query) => query.peer = Some(address),
        }
        self
    }

    /// Explains a call from a pod to a Service of the mesh.
    /// `None` if the query has no client namespace, and so is no such call.
    pub(crate) fn explain_call(&self, mesh: Mesh<'_>, live: Option<&EndpointsReport>) -> Option<Report> {
        let layer = match self {
            Query::Request(query) => {
                Layer::Http(Box::new(mesh.request(query.client.as_ref()?, query, Detail::Alternatives)))
            }
            Query::Connection(query) => Layer::L4(Box::new(mesh.connection(query.client.as_ref()?, query))),
        };
        Some(self.report(layer, live))
    }

    /// A copy of this query with the port offset of a running proxy, unless the query has its own offset.
    ///
    /// The user normally gives the port that clients connect to, such as 8080 for a listener on 80 with offset 8000.
    /// But the user may also give the port from the manifest, and then the offset must not be applied. That is assumed if
    /// the port is smaller than the offset, or if a listener has the port as given and none has the port minus the offset.
    pub(crate) fn with_proxy_offset(&self, proxy_offset: u16, model: &Model) -> Query {
        let mut query = self.clone();
        let (port, offset) = match &mut query {
            Query::Request(query) => (query.port, &mut query.port_offset),
            Query::Connection(query) => (query.port, &mut query.port_offset),
        };

        let has_listener = |port| model.ports.keys().any(|address| address.port == port);
        let is_client_port = match port.checked_sub(proxy_offset) {
            Some(manifest_port) => has_listener(manifest_port) || !has_listener(port),
            None => false,
        };
        if *offset == 0 && is_client_port {
            *offset = proxy_offset;
        }
        query
    }

    /// Adds what only the diagnostics can tell: the routes for this host and port that are not served, and the reason
    /// why an automatic (ACME) certificate cannot be obtained.
    pub(crate) fn with_diagnostics(&self, mut report: Report, store: &Store, resolved: &Resolved) -> Report {
        match (self, &mut report.0) {
            (Query::Request(query), Layer::Http(explanation)) => {
                explanation.not_served =
                    unserved_routes(store, resolved, &explanation.request.host, query.listener_port());
            }
            (Query::Connection(query), Layer::L4(explanation)) => {
                explanation.not_served = unserved_routes(store, resolved, &query.host, query.listener_port());
            }
            _ => {}
        }

        let tls = match &mut report.0 {
            Layer::Http(explanation) => &mut explanation.tls,
            Layer::L4(explanation) => &mut explanation.tls,
        };
        if let Some(tls) = tls {
            tls.acme_error =
                tls.listener.as_ref().and_then(|listener| acme::listener_error(store, resolved, listener));
        }
        report
    }

    /// Traces the traffic with an explainer that the caller keeps, and with the endpoint states of a running proxy if
    /// there is one. The report's list of routes that are not served stays empty: `with_diagnostics` fills it.
    pub fn explain_with(&self, explainer: &Explainer, live: Option<&EndpointsReport>) -> Report {
        let layer = match self {
            Query::Request(query) => Layer::Http(Box::new(explainer.explain(query))),
            Query::Connection(query) => Layer::L4(Box::new(l4::explain(explainer.model(), query))),
        };
        self.report(layer, live)
    }

    /// Wraps an explanation in a report. If `live` is given, the endpoints in the explanation first get the states that
    /// the running proxy reports.
    fn report(&self, mut layer: Layer, live: Option<&EndpointsReport>) -> Report {
        match (self, &mut layer, live) {
            (_, Layer::Http(explanation), Some(live)) => explanation.overlay_endpoints(live),
            (Query::Connection(query), Layer::L4(explanation), Some(live)) => {
                live_endpoints::overlay(live, query.transport_name(), explanation.endpoints());
            }
            _ => {}
        }
        Report(layer)
    }
}

impl Report {
    /// The human-readable form.
    pub fn text(&self, paint: Paint) -> String {
        match &self.0 {
            Layer::Http(explanation) => explanation.text(paint),
            Layer::L4(explanation) => connection_text::text(explanation, paint),
        }
    }

    /// The explanation of an HTTP request; `None` for a connection or datagram.
    pub fn http(&self) -> Option<&Explanation> {
        match &self.0 {
            Layer::Http(explanation) => Some(explanation),
            Layer::L4(_) => None,
        }
    }

    /// Whether the query's *granted* headers can have an effect. Those are headers that the user supplies in place of
    /// the ones that authentication would add. They have an effect if a listener's filter runs, or if an authentication
    /// filter of the rule sets one of them.
    pub fn uses_granted(&self) -> bool {
        self.http().is_some_and(|explanation| explanation.uses_granted)
    }

    /// Whether listener filters run before route matching.
    pub fn has_listener_filters(&self) -> bool {
        matches!(&self.0, Layer::Http(explanation) if !explanation.listener_filters.is_empty())
    }
}
