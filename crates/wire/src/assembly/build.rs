//! On the proxy: builds ports, listeners and the whole model from the resources that the controller sent.
//!
//! Resources refer to each other by name, and a lookup by name has three outcomes:
//! - `Ok(Some(_))`: the resource is usable.
//! - `Ok(None)`: the resource is *unusable*, for example because it could not be decoded. The model is built without it.
//! - `Err(MissingResource)`: the resource has not arrived yet. No model is built until it has.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{
    Certificate, HostTls, Listener, ListenerFilters, ListenerProtocol, Model, Port, Ports, TlsServer,
};

use super::CompleteModel;
use super::incremental::UpstreamUses;
use super::routes::{Routes, routes_by_listener};
use super::store::{MissingResource, ResourceStore};
use super::upstreams::{Upstreams, Used};
use crate::body::{ListenerBody, PortBody, ProtocolBody, Reference, ServerBody};
use crate::references::AnyRoute;

/// Builds a model from the received resources.
pub(super) struct Builder<'a> {
    store: &'a ResourceStore,
    previous: Option<&'a CompleteModel>,
    upstreams: Upstreams<'a>,
    routes: Routes<'a>,
    /// The listeners built so far, by resource name. Several ports may share one.
    listeners: HashMap<Reference, Arc<Listener>>,
}

/// Wraps `new` in an `Arc`, or returns `previous` if the two are equal. So the unchanged parts of a rebuilt model can be
/// recognized by comparing pointers.
pub(super) fn reuse<T: PartialEq>(previous: Option<&Arc<T>>, new: T) -> Arc<T> {
    match previous {
        Some(previous) if **previous == new => Arc::clone(previous),
        _ => Arc::new(new),
    }
}

impl<'a> Builder<'a> {
    pub(super) fn new(store: &'a ResourceStore, previous: Option<&'a CompleteModel>) -> Builder<'a> {
        Builder {
            store,
            previous,
            upstreams: Upstreams::new(store, previous.map(|complete| &*complete.model)),
            routes: Routes::new(store, previous.map(|complete| &complete.routes)),
            listeners: HashMap::new(),
        }
    }

    /// Builds the whole model.
    ///
    /// # Errors
    /// When a referenced resource has not arrived.
    pub(super) fn build(mut self) -> Result<CompleteModel, MissingResource> {
        self.store.check_all_types_received()?;
        let route_names_by_listener = routes_by_listener(self.store);

        let mut ports = Ports::new();
        // Addresses with the same list of listeners share one `Port`.
        let mut equal_ports: HashMap<&[Reference], Arc<Port>> = HashMap::new();
        for (_, (address, body)) in self.store.ports.iter() {
            let port = match equal_ports.get(body.listeners.as_slice()) {
                Some(port) => Arc::clone(port),
                None => {
                    let port = self.port(body, &route_names_by_listener)?;
                    let previous = self.previous.and_then(|complete| complete.model.ports.get(address));
                    reuse(previous, port)
                }
            };
            equal_ports.entry(&body.listeners).or_insert_with(|| Arc::clone(&port));
            ports.insert(*address, port);
        }

        let used = self.upstreams.take_used();
        let model = self.model(ports, used);
        let listeners = self.listeners;
        let routes = self.routes.attached();
        let uses = UpstreamUses::count(&listeners, &routes);
        Ok(CompleteModel { model, listeners, routes, looked_up: self.upstreams.looked_up, uses })
    }

    /// Puts the parts together. Returns the previous model if none of them has changed.
    fn model(&self, ports: Ports, Used { clusters, endpoints }: Used) -> Arc<Model> {
        let previous = self.previous.map(|complete| &complete.model);
        let clusters = reuse(previous.map(|model| &model.clusters), clusters.into());
        let endpoints = reuse(previous.map(|model| &model.endpoints), endpoints.into());
        match previous {
            Some(model)
                if model.ports == ports
                    && Arc::ptr_eq(&model.clusters, &clusters)
                    && Arc::ptr_eq(&model.endpoints, &endpoints) =>
            {
                Arc::clone(model)
            }

            // A proxy is sent the ports of only its own fleet, so its model has no `fleets`.
            _ => Arc::new(Model { ports, fleets: Arc::default(), clusters, endpoints }),
        }
    }

    /// Builds a port's listeners, leaving out rejected ones. `attached` has the route names for each listener name.
    fn port(
        &mut self,
        body: &PortBody,
        attached: &HashMap<&'a str, Vec<&'a Reference>>,
    ) -> Result<Port, MissingResource> {
        let mut listeners = Vec::with_capacity(body.listeners.len());
        for name in &body.listeners {
            if let Some(existing) = self.listeners.get(name) {
                listeners.push(Arc::clone(existing));
                continue;
            }

            let Some(body) = self.store.listeners.get(ResourceType::NativeListener, name)? else { continue };
            let mut routes = Vec::new();
            for route in attached.get(&**name).into_iter().flatten() {
                if let Some(route) = self.routes.get(route, &mut self.upstreams)? {
                    routes.push(route);
                }
            }

            let previous = self.previous.and_then(|complete| complete.listeners.get(name));
            let listener = reuse(previous, self.listener(body, routes, previous)?);
            self.listeners.insert(Arc::clone(name), Arc::clone(&listener));
            listeners.push(listener);
        }
        Ok(Port { listeners: listeners.into() })
    }

    /// Builds a listener with its routes. Parts that equal those of `previous` share their allocations.
    fn listener(
        &mut self,
        body: &ListenerBody,
        attached: Vec<AnyRoute>,
        previous: Option<&Arc<Listener>>,
    ) -> Result<Listener, MissingResource> {
        let mut routes = Vec::new();
        let mut grpc_routes = Vec::new();
        let mut l4_routes = Vec::new();
        for route in attached {
            match route {
                AnyRoute::Http(route) => routes.push(route),
                AnyRoute::Grpc(route) => grpc_routes.push(route),
                AnyRoute::L4(route) => l4_routes.push(route),
            }
        }
        routes.sort_by(|one, other| one.key().cmp(&other.key()));
        grpc_routes.sort_by(|one, other| one.origin.cmp(&other.origin));
        l4_routes.sort_by(|one, other| one.origin.cmp(&other.origin));

        let previous_server = previous.and_then(|listener| listener.protocol.tls());
        let server = |body: &Option<ServerBody>| self.server(body.as_ref(), previous_server);
        let protocol = match &body.protocol {
            ProtocolBody::Http => ListenerProtocol::Http,
            ProtocolBody::Https(tls) => ListenerProtocol::Https(server(tls)?),
            ProtocolBody::Http3(tls) => ListenerProtocol::Http3(server(tls)?),
            ProtocolBody::TlsTerminate(tls) => ListenerProtocol::TlsTerminate(server(tls)?, l4_routes),
            ProtocolBody::TlsPassthrough => ListenerProtocol::TlsPassthrough(l4_routes),
            ProtocolBody::Tcp => ListenerProtocol::Tcp(l4_routes),
            ProtocolBody::Udp => ListenerProtocol::Udp(l4_routes),
        };

        let listener_options = &body.tuning;
        for collector in listener_options.collectors(&body.access_logs) {
            // The lookup adds the collector's cluster to the model. The listener works even if that cluster is unusable. The
            // telemetry for that collector is then dropped.
            self.upstreams.cluster(collector)?;
        }
        let access_logs = match previous {
            Some(previous) if previous.access_logs == body.access_logs => &previous.access_logs,
            _ => &body.access_logs,
        };
        Ok(Listener {
            id: body.id(),
            port: body.port,
            hostname: body.hostname(),
            consumer_namespace: body.consumer_namespace(),
            // Only Envoy needs a copy. The native proxy keeps the original headers anyway.
            copies_forwarding_headers: false,
            protocol,
            filters: self.filters(&body.filters)?,
            client_certificate: self.certificate(body.client_certificate.as_ref())?,
            backend_tls: body.backend_tls.as_ref().map(|defaults| Arc::new(defaults.to_model())),
            route_order: body.route_order,
            access_logs: Arc::clone(access_logs),
            tuning: Arc::clone(&body.tuning),
            routes: routes.into(),
            grpc_routes: grpc_routes.into(),
            // The certificate of an ACME challenge is never sent to a remote proxy.
            acme_challenge: None,
            client: body.client.clone().unwrap_or_default(),
        })
    }

    /// A listener's TLS settings. `None` if there is no usable certificate, or no usable CA for required client
    /// validation.
    fn server(
        &self,
        body: Option<&ServerBody>,
        previous: Option<&Arc<TlsServer>>,
    ) -> Result<Option<Arc<TlsServer>>, MissingResource> {
        let Some(body) = body else { return Ok(None) };
        let mut certificates = Vec::with_capacity(body.certificates.len());
        for name in &body.certificates {
            if let Some(certificate) = self.upstreams.certificate(name)? {
                certificates.push(certificate);
            }
        }

        let mut clients = None;
        if let Some(validation) = &body.clients {
            let existing = previous.and_then(|server| server.clients.as_ref());
            clients = self.upstreams.client_validation(validation, existing)?;

            // Without a usable CA, clients cannot be validated. Serving without validation would admit anyone.
            if clients.is_none() {
                return Ok(None);
            }
        }
        if certificates.is_empty() {
            return Ok(None);
        }

        // The hosts of Ingresses can have a certificate or a client validation of their own.
        let mut by_host: std::collections::BTreeMap<_, HostTls> = Default::default();
        for (host, name) in &body.by_host {
            by_host.entry(host.clone()).or_default().certificate = self.upstreams.certificate(name)?;
        }
        for (host, clients) in &body.clients_by_host {
            let existing = previous.and_then(|server| server.by_host.get(host)?.clients.as_ref());
            by_host.entry(host.clone()).or_default().clients =
                self.upstreams.client_validation(clients, existing)?;
        }

        let server =
            TlsServer { certificates, options: body.options.to_model(), clients, by_host: Arc::new(by_host) };
        Ok(Some(reuse(previous, server)))
    }

    /// A listener's filters, or a 500 response in their place if one of them needs an unusable cluster.
    fn filters(&mut self, filters: &ListenerFilters) -> Result<ListenerFilters, MissingResource> {
        for cluster in filters.clusters() {
            if self.upstreams.cluster(cluster)?.is_none() {
                return Ok(ListenerFilters::Fail(super::routes::failure()));
            }
        }
        Ok(filters.clone())
    }

    fn certificate(&self, name: Option<&Reference>) -> Result<Option<Arc<Certificate>>, MissingResource> {
        name.map_or(Ok(None), |name| self.upstreams.certificate(name))
    }
}
