//! `Explainer`, the entry point for tracing requests through a *model* (the proxy's configuration).
//!
//! Building the routing tables is costly, and commands such as `diff` trace many requests. So an `Explainer` builds
//! each port's tables once, and keeps them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use portcullis_model::{BindAddress, Model, Origin, Port, Reason, Transport};
use portcullis_resolve::{Capability, Engine, mesh_fleet};

use super::explanation::{Explanation, Rejection};
use super::listeners::{PortTables, binds};
use super::{Detail, RequestQuery, nearest, trace};

/// The headers that Envoy removes or replaces in a request from an external client, without their prefix `x-envoy-`. A
/// rule that matches on one of them therefore never sees the client's value.
///
/// An end-to-end test checks this list against a real Envoy.
const CONTROL_HEADERS: [&str; 18] = [
    "decorator-operation",
    "downstream-service-cluster",
    "downstream-service-node",
    "expected-rq-timeout-ms",
    "external-address",
    "force-trace",
    "internal",
    "ip-tags",
    "max-retries",
    "original-path",
    "retriable-header-names",
    "retriable-status-codes",
    "retry-grpc-on",
    "retry-on",
    "upstream-alt-stat-name",
    "upstream-rq-per-try-timeout-ms",
    "upstream-rq-timeout-alt-response",
    "upstream-rq-timeout-ms",
];

/// Explains requests against one model. A port's tables are built when a request first reaches it, and then kept.
pub struct Explainer {
    model: Model,
    /// The TCP ports of the model and of its Gateways' fleets.
    ports: Vec<BoundPort>,
    /// Whether the engine removes a client's [`CONTROL_HEADERS`].
    removes_control_headers: bool,
}

/// A TCP port at one address, with its lookup tables once a request has reached it.
struct BoundPort {
    address: SocketAddr,
    port: Arc<Port>,
    /// The Gateways of the port's listeners.
    gateways: BTreeSet<Origin>,
    tables: OnceLock<PortTables>,
}

impl BoundPort {
    fn new(bind_address: &BindAddress, port: &Arc<Port>) -> BoundPort {
        BoundPort {
            address: SocketAddr::new(bind_address.ip, bind_address.port),
            port: Arc::clone(port),
            gateways: port.listeners.iter().map(|listener| listener.id.gateway.clone()).collect(),
            tables: OnceLock::new(),
        }
    }

    fn tables(&self) -> &PortTables {
        self.tables.get_or_init(|| PortTables::build(&self.port))
    }

    /// Whether this port has the request's port number and, if the request names them, its IP address and Gateway.
    fn accepts(&self, query: &RequestQuery) -> bool {
        Some(self.address.port()) == query.listener_port()
            && query.server_address().is_none_or(|ip| binds(self.address.ip(), ip))
            && query.gateway.as_ref().is_none_or(|(namespace, name)| self.has_gateway(namespace, name))
    }

    fn has_gateway(&self, namespace: &str, name: &str) -> bool {
        self.gateways.iter().any(|gateway| *gateway.namespace == *namespace && *gateway.name == *name)
    }
}

/// The ports of a model and of its Gateways' fleets (their own groups of proxies), without those of the mesh.
pub(crate) fn gateway_ports(model: &Model) -> impl Iterator<Item = (&BindAddress, &Arc<Port>)> {
    let fleets = model.fleets.iter().filter(|(fleet, _)| **fleet != mesh_fleet());
    model.ports.iter().chain(fleets.flat_map(|(_, ports)| ports.iter()))
}

impl Explainer {
    /// An explainer for a model. It keeps a copy, which shares memory with the original.
    pub fn new(model: &Model) -> Explainer {
        let tcp_ports = gateway_ports(model).filter(|(bind, _)| bind.transport == Transport::Tcp);
        let ports = tcp_ports.map(|(bind, port)| BoundPort::new(bind, port)).collect();
        Explainer { model: model.clone(), ports, removes_control_headers: false }
    }

    /// Adapts the explainer to the proxy that `engine` describes. By default it behaves like the native proxy. The only
    /// difference is that Envoy removes the `CONTROL_HEADERS`.
    pub(crate) fn for_engine(self, engine: &Engine) -> Explainer {
        Explainer { removes_control_headers: engine.has(Capability::ControlHeaders), ..self }
    }

    /// The model against which requests are explained.
    pub fn model(&self) -> &Model {
        &self.model
    }

    /// What happens to a request, and why the other rules lost. Linear in the number of rules for its host.
    ///
    /// [`Explanation::not_served`] is left empty, since the model lacks those routes: see
    /// [`Offline::unserved_routes`](crate::Offline::unserved_routes).
    pub fn explain(&self, query: &RequestQuery) -> Explanation {
        self.explain_with_detail(query, Detail::Alternatives)
    }

    /// The Gateways that would serve a request, each at an address of its own.
    pub(crate) fn gateways(&self, query: &RequestQuery) -> BTreeSet<&Origin> {
        let ports = self.ports.iter().filter(|port| port.accepts(query));
        let listeners = ports.filter_map(|port| port.tables().listener_for_host(query));
        listeners.map(|listener| &listener.id.gateway).collect()
    }

    /// The request without the headers that the engine removes on arrival.
    fn as_received<'q>(&self, query: &'q RequestQuery) -> Cow<'q, RequestQuery> {
        if !self.removes_control_headers {
            return Cow::Borrowed(query);
        }

        let mut received = query.clone();
        received.headers.retain(|(name, _)| !is_control_header(name.as_str()));
        Cow::Owned(received)
    }

    /// Explains a request in the given detail. With [`Detail::Outcome`] that costs one lookup.
    pub(crate) fn explain_with_detail(&self, query: &RequestQuery, detail: Detail) -> Explanation {
        let mut explanation = Explanation::new(query);
        let query = &*self.as_received(query);

        let traced = match self.reached_port(query) {
            Ok(port) => {
                explanation.address = Some(port.address.to_string());
                trace(&self.model, port.tables(), query, detail, &mut explanation)
            }
            Err(rejection) => Err(rejection),
        };
        if let Err(rejection) = traced {
            if detail == Detail::Alternatives && rejection.may_be_a_typo() {
                explanation.nearest = nearest::misses(&self.model, query, &explanation);
            }
            explanation.reject(rejection, query.is_grpc());
        }
        explanation
    }

    /// The port that the client reaches. Several Gateways can have the same port number on different addresses, and the
    /// query need not say which it means. Then the first with a rule for the request is chosen, or else the first with
    /// a listener for its host.
    fn reached_port(&self, query: &RequestQuery) -> Result<&BoundPort, Rejection> {
        let mut accepting = self.ports.iter().filter(|port| port.accepts(query));
        let mut with_listener =
            accepting.clone().filter(|port| port.tables().listener_for_host(query).is_some());

        let is_ambiguous = with_listener.clone().nth(1).is_some();
        if is_ambiguous && let Some(port) = with_listener.clone().find(|port| self.has_rule(port, query)) {
            return Ok(port);
        }
        with_listener.next().or_else(|| accepting.next()).ok_or_else(|| no_listener(query))
    }

    /// Whether a rule on `port` matches the request.
    fn has_rule(&self, port: &BoundPort, query: &RequestQuery) -> bool {
        let mut explanation = Explanation::new(query);
        // Ignore the result: even if the request is rejected in the end, `route` shows whether a rule matched.
        let _ = trace(&self.model, port.tables(), query, Detail::Outcome, &mut explanation);
        explanation.route.is_some()
    }
}

fn is_control_header(name: &str) -> bool {
    name.strip_prefix("x-envoy-").is_some_and(|rest| CONTROL_HEADERS.contains(&rest))
}

/// The rejection of a request to a port that no listener is bound to.
fn no_listener(query: &RequestQuery) -> Rejection {
    let owner = match &query.gateway {
        Some((namespace, name)) => format!(" of Gateway {namespace}/{name}"),
        None => String::new(),
    };
    Rejection::closed(Reason::NoListener, format!("no listener{owner} is bound to port {}", query.port))
}
