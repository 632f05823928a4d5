//! Finds our resources by Envoy Gateway's names for them, in both of its naming schemes.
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
    /// As it is.
    Whole(Arc<str>),
    /// A listener, with its plaintext HTTP chain as the default filter chain, and these chains renamed.
    Listener { name: Arc<str>, chains: Vec<ChainName> },
    /// A route table, with only the virtual hosts of these listeners.
    Routes { name: Arc<str>, listeners: Vec<&'m Listener>, is_scheme_v2: bool },
}

/// The two names of a filter chain.
pub(super) struct ChainName {
    pub(super) ours: String,
    pub(super) envoy_gateways: String,
}

impl PatchTarget<'_> {
    pub(super) fn name(&self) -> &Arc<str> {
        let (PatchTarget::Whole(name)
        | PatchTarget::Listener { name, .. }
        | PatchTarget::Routes { name, .. }) = self;
        name
    }
}

/// The listeners of the Gateways that a policy targets, by address.
pub(super) struct PatchScope<'m>(pub(super) Vec<(&'m BindAddress, Vec<&'m Listener>)>);

impl<'m> PatchScope<'m> {
    pub(super) fn of(set: &XdsPatchSet, model: &'m Model) -> PatchScope<'m> {
        let has_set =
            |listener: &&Listener| listener.tuning.patches.iter().any(|own| own.origin == set.origin);
        let ports = model.ports.iter().map(|(address, port)| {
            (address, port.listeners.iter().map(AsRef::as_ref).filter(has_set).collect::<Vec<_>>())
        });
        PatchScope(ports.filter(|(_, listeners)| !listeners.is_empty()).collect())
    }

    /// The route tables that the listener with this name uses. QUIC shares those of TCP.
    pub(super) fn tables_of(&self, name: &str) -> BTreeSet<Arc<str>> {
        let ports = self.0.iter().filter(|(address, listeners)| is_listener_name(name, address, listeners));
        let tables = ports.flat_map(|(address, listeners)| {
            listeners.iter().filter_map(|listener| {
                table_name(&BindAddress { transport: Transport::Tcp, ..**address }, listener)
            })
        });
        tables.collect()
    }

    /// What a name stands for. A Gateway with several addresses has a resource for each.
    pub(super) fn targets(&self, kind: ResourceType, name: &str) -> Vec<PatchTarget<'m>> {
        let ports = self.0.iter();
        match kind {
            ResourceType::Listener => ports
                .filter(|(address, listeners)| is_listener_name(name, address, listeners))
                .map(|(address, listeners)| PatchTarget::Listener {
                    name: names::listener(address),
                    chains: listeners.iter().copied().filter_map(chain_name).collect(),
                })
                .collect(),
            ResourceType::Routes => {
                ports.filter_map(|(address, listeners)| route_table(name, address, listeners)).collect()
            }
            ResourceType::Secret => {
                let servers = ports.flat_map(|(_, listeners)| listeners).filter_map(|one| one.protocol.tls());
                let mut origins =
                    servers.flat_map(|server| server.all_certificates()).map(|one| one.origin());
                let origin = origins.find(|origin| origin.qualified_name().to_string() == name);
                origin.map(|origin| PatchTarget::Whole(names::certificate(origin))).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }
}

/// `tcp-80`, or the name of any of the port's listeners. That of a QUIC listener ends in `-quic`.
fn is_listener_name(name: &str, address: &BindAddress, listeners: &[&Listener]) -> bool {
    let is_quic =
        |listener: &&Listener| address.transport == Transport::Udp && listener.protocol.tls().is_some();
    let (transport, name) = match name.strip_suffix("-quic") {
        _ if !listeners.iter().any(is_quic) => (address.transport, name),
        Some(name) => (Transport::Udp, name),
        None => return false,
    };
    name == format!("{transport}-{}", address.port) || listeners.iter().any(|one| listener_name(one) == name)
}

/// The chain of an HTTPS listener has the listener's name there, and that of a TCP listener its route's.
fn chain_name(listener: &Listener) -> Option<ChainName> {
    let envoy_gateways = match &listener.protocol {
        ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => listener_name(listener),
        ListenerProtocol::Tcp(routes) => route_name(&served_tcp_route(routes)?.origin),
        _ => return None,
    };
    Some(ChainName { ours: names::listener_id(&listener.id), envoy_gateways })
}

/// `httproute/shop/cart`.
pub(super) fn route_name(route: &Origin) -> String {
    format!("{}/{}", route.kind.to_ascii_lowercase(), route.qualified_name())
}

/// The table of a TLS listener has its name. That of a port's plaintext listeners is `http-80`, or has any of theirs.
fn route_table<'m>(name: &str, address: &BindAddress, listeners: &[&'m Listener]) -> Option<PatchTarget<'m>> {
    let is_plaintext = |listener: &&Listener| matches!(listener.protocol, ListenerProtocol::Http);
    let is_scheme_v2 = name == format!("http-{}", address.port);
    let is_named = |listener: &&Listener| {
        if is_scheme_v2 { is_plaintext(listener) } else { listener_name(listener) == name }
    };
    let named = listeners.iter().copied().find(is_named)?;
    let name = table_name(address, named)?;
    let listeners = if is_plaintext(&named) {
        listeners.iter().copied().filter(is_plaintext).collect()
    } else {
        vec![named]
    };
    Some(PatchTarget::Routes { name, listeners, is_scheme_v2 })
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

/// `namespace/gateway/listener`, with the ListenerSet's namespace and name before the listener's if it has one.
pub(super) fn listener_name(listener: &Listener) -> String {
    let id = &listener.id;
    match id.gateway == id.owner {
        true => format!("{}/{}", id.gateway.qualified_name(), id.name),
        false => format!("{}/{}/{}", id.gateway.qualified_name(), id.owner.qualified_name(), id.name),
    }
}

/// Whether a listener's virtual hosts must have route lists and not match trees, because patches expect those.
pub(crate) fn needs_route_lists(listener: &Listener) -> bool {
    let mut patches = listener.tuning.patches.iter().flat_map(|set| &set.patches);
    patches.any(|patch| &*patch.type_url == ResourceType::Routes.url())
}
