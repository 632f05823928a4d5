//! Builders for model values, so that a new field needs a default here and not in every test.

use std::sync::Arc;

use portcullis_model::{
    HostPattern, Listener, ListenerFilters, ListenerId, ListenerProtocol, Origin, Route, RouteOrder,
    RuleExtras, RuleOptions, SharedList,
};

/// An object in the namespace `default`.
#[must_use]
pub fn origin(kind: &str, name: &str) -> Origin {
    Origin { kind: kind.into(), namespace: "default".into(), name: name.into() }
}

/// Builds a [`Listener`]. By default it serves plaintext HTTP on port 80 for any host and has no routes.
#[must_use]
pub struct ListenerBuilder(Listener);

impl ListenerBuilder {
    /// The listener `name` of `gateway`.
    pub fn new(gateway: Origin, name: &str) -> Self {
        Self(Listener {
            id: ListenerId { gateway: gateway.clone(), owner: gateway, name: name.into() },
            port: 80,
            hostname: HostPattern::Any,
            consumer_namespace: None,
            copies_forwarding_headers: false,
            protocol: ListenerProtocol::Http,
            filters: ListenerFilters::default(),
            client_certificate: None,
            backend_tls: None,
            route_order: RouteOrder::default(),
            access_logs: Arc::default(),
            tuning: Arc::default(),
            routes: SharedList::new(),
            grpc_routes: SharedList::new(),
            acme_challenge: None,
            client: Arc::default(),
        })
    }

    /// Sets the port.
    pub fn port(mut self, port: u16) -> Self {
        self.0.port = port;
        self
    }

    /// Sets the hostname, which may be a wildcard. The empty string matches any host.
    pub fn hostname(mut self, hostname: &str) -> Self {
        self.0.hostname = HostPattern::parse(hostname);
        self
    }

    /// Sets the protocol.
    pub fn protocol(mut self, protocol: ListenerProtocol) -> Self {
        self.0.protocol = protocol;
        self
    }

    /// Sets the attached HTTP routes.
    pub fn routes(mut self, routes: impl Into<SharedList<Route>>) -> Self {
        self.0.routes = routes.into();
        self
    }

    /// The listener.
    #[must_use]
    pub fn build(self) -> Arc<Listener> {
        Arc::new(self.0)
    }
}

/// Options of a rule whose extras have a value of the wrong type.
pub fn with_malformed_extras() -> RuleOptions {
    let mut extras = RuleExtras::default();
    extras.keeps_accept_encoding = true;
    let mut options = RuleOptions::default();
    options.set_extras(&extras);

    Arc::make_mut(&mut options.filter_policies[0]).fields[0].value = r#"{"limitKeys": 1}"#.into();
    options
}
