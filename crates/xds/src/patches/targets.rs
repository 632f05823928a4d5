//! Finds the resources that an EnvoyPatchPolicy's patch is meant for.
//!
//! A patch names its resource as Envoy Gateway would, in either of that project's two naming schemes. The first scheme
//! names resources after a Gateway listener, and the second after protocol and port. Our own names differ from both.
//!
//! Source: Envoy Gateway v1.9.1, "Envoy Patch Policy" and its runtime flag `XDSNameSchemeV2`.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{BindAddress, Listener, ListenerProtocol, Model, Origin, Transport, XdsPatchSet};

use crate::listeners::served_tcp_route;
use crate::names;

/// A resource to patch, and how the patch sees it.
pub(super) enum PatchTarget<'m> {
    /// The resource with this name, as it is.
    Whole(Arc<str>),
    /// A listener, with its plaintext HTTP chain as the default filter chain, and these chains renamed.
    Listener { name: Arc<str>, chains: Vec<ChainName> },
    /// A route table, with only the virtual hosts of these listeners. `is_scheme_v2` says that the patch uses Envoy
    /// Gateway's second naming scheme.
    Routes { name: Arc<str>, listeners: Vec<&'m Listener>, is_scheme_v2: bool },
}

/// The two names of a filter chain.
pub(super) struct ChainName {
    pub(super) ours: String,
    pub(super) in_envoy_gateway: String,
}

impl PatchTarget<'_> {
    pub(super) fn name(&self) -> &Arc<str> {
        let (PatchTarget::Whole(name)
        | PatchTarget::Listener { name, .. }
        | PatchTarget::Routes { name, .. }) = self;
        name
    }
}

/// The listeners of the Gateways that a policy targets.
pub(super) struct PatchScope<'m> {
    pub(super) ports: Vec<ScopedPort<'m>>,
}

/// An address, with those of its listeners that a policy targets. There is at least one.
pub(super) struct ScopedPort<'m> {
    pub(super) address: &'m BindAddress,
    pub(super) listeners: Vec<&'m Listener>,
}

impl<'m> PatchScope<'m> {
    pub(super) fn new(set: &XdsPatchSet, model: &'m Model) -> PatchScope<'m> {
        let has_set = |listener: &&Listener| {
            listener.tuning.patches.iter().any(|attached| attached.origin == set.origin)
        };

        let mut ports = Vec::new();
        for (address, port) in &model.ports {
            let listeners: Vec<_> = port.listeners.iter().map(AsRef::as_ref).filter(has_set).collect();
            if !listeners.is_empty() {
                ports.push(ScopedPort { address, listeners });
            }
        }
        PatchScope { ports }
    }

    /// The route tables of the Envoy listener that has this name in Envoy Gateway.
    pub(super) fn tables_of(&self, name: &str) -> BTreeSet<Arc<str>> {
        let mut tables = BTreeSet::new();
        for port in self.ports.iter().filter(|port| port.has_listener_name(name)) {
            // QUIC shares the tables of TCP.
            let tcp_address = BindAddress { transport: Transport::Tcp, ..*port.address };
            tables.extend(port.listeners.iter().filter_map(|listener| table_name(&tcp_address, listener)));
        }
        tables
    }

    /// The resources that one of Envoy Gateway's names stands for. A Gateway with several addresses has a resource for
    /// each.
    pub(super) fn targets(&self, kind: ResourceType, name: &str) -> Vec<PatchTarget<'m>> {
        let ports = self.ports.iter();
        match kind {
            ResourceType::Listener => {
                ports.filter(|port| port.has_listener_name(name)).map(ScopedPort::listener_target).collect()
            }
            ResourceType::Routes => ports.filter_map(|port| port.route_table_target(name)).collect(),
            ResourceType::Secret => self.certificate_target(name).into_iter().collect(),
            _ => Vec::new(),
        }
    }

    /// The Secret of the certificate that Envoy Gateway names `namespace/name`, if one of the listeners has it.
    fn certificate_target(&self, name: &str) -> Option<PatchTarget<'m>> {
        let listeners = self.ports.iter().flat_map(|port| &port.listeners);
        let servers = listeners.filter_map(|listener| listener.protocol.tls());
        let mut origins =
            servers.flat_map(|server| server.all_certificates()).map(|certificate| certificate.origin());

        let origin = origins.find(|origin| origin.qualified_name().to_string() == name)?;
        Some(PatchTarget::Whole(names::certificate(origin)))
    }
}

impl<'m> ScopedPort<'m> {
    /// Whether Envoy Gateway could call this port's Envoy listener `name`: `tcp-80`, or the name of any of its Gateway
    /// listeners. The name of a QUIC listener also ends in `-quic`.
    fn has_listener_name(&self, name: &str) -> bool {
        let is_quic = self.address.transport == Transport::Udp
            && self.listeners.iter().any(|listener| listener.protocol.tls().is_some());
        let base_name = if is_quic { name.strip_suffix("-quic") } else { Some(name) };
        let Some(base_name) = base_name else { return false };

        base_name == format!("{}-{}", self.address.transport, self.address.port)
            || self.listeners.iter().any(|listener| listener_name(listener) == base_name)
    }

    fn listener_target(&self) -> PatchTarget<'m> {
        PatchTarget::Listener {
            name: names::listener(self.address),
            chains: self.listeners.iter().copied().filter_map(chain_name).collect(),
        }
    }

    /// The route table of this port that Envoy Gateway calls `name`.
    ///
    /// Envoy Gateway names a TLS listener's table after that listener. The plaintext listeners of a port share one table. In
    /// the second scheme it is called `http-80`, and in the first it has the name of any of those listeners.
    fn route_table_target(&self, name: &str) -> Option<PatchTarget<'m>> {
        let is_scheme_v2 = name == format!("http-{}", self.address.port);
        let mut candidates = self.listeners.iter().copied();
        let named_listener = if is_scheme_v2 {
            candidates.find(|listener| is_plaintext(listener))?
        } else {
            candidates.find(|listener| listener_name(listener) == name)?
        };

        let listeners = if is_plaintext(named_listener) {
            self.listeners.iter().copied().filter(|listener| is_plaintext(listener)).collect()
        } else {
            vec![named_listener]
        };
        Some(PatchTarget::Routes { name: table_name(self.address, named_listener)?, listeners, is_scheme_v2 })
    }
}

fn is_plaintext(listener: &Listener) -> bool {
    matches!(listener.protocol, ListenerProtocol::Http)
}

/// The two names of a listener's filter chain. In Envoy Gateway, the chain of an HTTPS listener has the listener's
/// name, and that of a TCP listener its route's. `None` for other listeners, whose chains keep our names.
fn chain_name(listener: &Listener) -> Option<ChainName> {
    let in_envoy_gateway = match &listener.protocol {
        ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => listener_name(listener),
        ListenerProtocol::Tcp(routes) => route_name(&served_tcp_route(routes)?.origin),
        _ => return None,
    };
    Some(ChainName { ours: names::listener_id(&listener.id), in_envoy_gateway })
}

/// Envoy Gateway's name for a route, such as `httproute/shop/cart`.
pub(super) fn route_name(route: &Origin) -> String {
    format!("{}/{}", route.kind.to_ascii_lowercase(), route.qualified_name())
}

/// Our name for a listener's route table. `None` if it has none at this address.
pub(super) fn table_name(address: &BindAddress, listener: &Listener) -> Option<Arc<str>> {
    match (address.transport, &listener.protocol) {
        (Transport::Tcp, ListenerProtocol::Http) => Some(names::plaintext_routes(address)),
        (Transport::Tcp, ListenerProtocol::Https(_) | ListenerProtocol::Http3(_)) => {
            Some(names::tls_routes(address, listener))
        }
        _ => None,
    }
}

/// Envoy Gateway's name for a listener: `namespace/gateway/listener`. If it belongs to a ListenerSet, the set's
/// namespace and name precede the listener's.
pub(super) fn listener_name(listener: &Listener) -> String {
    let id = &listener.id;
    if id.gateway == id.owner {
        format!("{}/{}", id.gateway.qualified_name(), id.name)
    } else {
        format!("{}/{}/{}", id.gateway.qualified_name(), id.owner.qualified_name(), id.name)
    }
}

/// Whether a listener's virtual hosts must have their routes in plain lists, not in match trees. That is so if any patch
/// targets its route tables, because patches are written for Envoy Gateway's lists.
pub(crate) fn needs_route_lists(listener: &Listener) -> bool {
    let mut patches = listener.tuning.patches.iter().flat_map(|set| &set.patches);
    patches.any(|patch| &*patch.type_url == ResourceType::Routes.url())
}
