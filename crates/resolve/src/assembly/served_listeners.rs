//! Builds the model's listeners and [`ports`] from the accepted listeners, their routes and their policies.
//!
//! [`tls`] loads their certificates. [`state`] (with the engine's reports) and [`overlaps`] (in TLS names) are the inputs
//! of their status. [`listed_hosts`] adds the listeners of hosts that have owners.

mod blocked_backends;
mod client_options;
mod host_certificates;
mod listed_hosts;
mod name_counts;
mod overlaps;
mod ports;
mod state;
#[cfg(test)]
mod tests;
mod tls;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    AccessLog, BindAddress, ClientOptions, Failure, FailureReason, L4Routes, Listener, ListenerFilters,
    ListenerId, ListenerOptions, ListenerProtocol, Origin, Ports, Target, TlsServer, Transport,
};

use crate::assembly::attached_routes::ListenerRoutes;
use crate::assembly::mesh_frontends::AllFrontends;
use crate::attachment::acme::http_challenges;
use crate::attachment::gateways::{ClientCertificate, FleetOf, GroupOf};
use crate::attachment::host_owners::has_host_owners;
use crate::attachment::ingress::{default_tracing, gateway_defaults};
use crate::attachment::listener_acceptance::{Decisions, IsServed};
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners, FiltersOf, supports_filters};
use crate::attachment::mesh::mesh_fleet;
use crate::attachment::policy_attachment::{PolicyBlock, UnappliedPolicies, blocks_on_listener};
use crate::attachment::routes::ServedRoute;
use crate::base::aggregate::AggregateOf;
use crate::base::engine::Capability;
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::protocol::Protocol;
use crate::base::view::View;
use crate::policy_kinds::client_traffic::{client_policy, is_displaced};
use crate::policy_kinds::patch_policy::PatchesOf;
use crate::references::envoy_proxy::SettingsOf;
use blocked_backends::BlockedBackends;
use client_options::client_options;
use host_certificates::WithHostCertificates;
use listed_hosts::SplitPortOf;
use ports::PortsOf;
use tls::ListenerTls;

pub(crate) use client_options::OptionsWithDefaultHost;
pub(crate) use name_counts::Overlap;
pub(crate) use overlaps::overlap;
pub(crate) use state::{ListenerState, ListenerStates, Programmed};

/// Query: a listener in the model. `None` unless it is accepted or fails closed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ServedListener {
    pub(crate) gateway: ObjectKey,
    /// The Gateway or ListenerSet that declares the listener.
    pub(crate) owner: ObjectKey,
    pub(crate) name: Arc<str>,
}

impl ServedListener {
    fn with_host_certificates(
        &self,
        view: &View<'_>,
        index: usize,
        listener: &DeclaredListener,
    ) -> Option<Arc<TlsServer>> {
        let with_hosts = view.get(&WithHostCertificates {
            tls: ListenerTls { owner: self.owner.clone(), index },
            routes: ListenerRoutes { owner: self.owner.clone(), name: Arc::clone(&self.name) },
            hostname: listener.hostname.clone(),
        });
        Option::as_ref(&with_hosts).map(|with_hosts| Arc::clone(&with_hosts.server))
    }

    fn copies_forwarding_headers(&self, view: &View<'_>, listener: &DeclaredListener) -> bool {
        !view.engine().has(Capability::ReceivedForwardingHeaders)
            && listener.accepts_ingresses
            && !view.attached(Kind::IngressClass, &self.owner).is_empty()
    }

    /// Those of the EnvoyProxy, or else the one that an IngressClass configures.
    fn access_logs(&self, view: &View<'_>, index: usize, own: &Arc<[AccessLog]>) -> Arc<[AccessLog]> {
        let defaults = gateway_defaults(view, &self.owner, index).filter(|_| own.is_empty());
        Arc::clone(defaults.as_ref().map_or(own, |defaults| &defaults.access_logs))
    }

    /// The options of the EnvoyProxy, with the tracing that an IngressClass configures if they have none.
    fn with_tracing(
        &self,
        view: &View<'_>,
        index: usize,
        own: &Arc<ListenerOptions>,
    ) -> Arc<ListenerOptions> {
        match default_tracing(view, &self.owner, index) {
            None => Arc::clone(own),
            tracing => Arc::new(ListenerOptions { tracing, ..ListenerOptions::clone(own) }),
        }
    }

    fn index_if_served(&self, view: &View<'_>) -> Option<usize> {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let index = listeners.iter().position(|listener| listener.name.as_str() == &*self.name)?;
        let decisions = view.get(&Decisions { owner: self.owner.clone() });
        decisions.get(index).is_some_and(|decision| decision.holds_port()).then_some(index)
    }
}

impl Query for ServedListener {
    type Value = Option<Arc<Listener>>;

    fn compute(&self, view: &View<'_>) -> Option<Arc<Listener>> {
        let index = self.index_if_served(view)?;
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let listener = listeners.get(index)?;
        let attached = view.get(&ListenerRoutes { owner: self.owner.clone(), name: Arc::clone(&self.name) });
        let policy_blocks = listener_blocks(view, &self.owner, (index, listener));
        let fail_closed = listener.fail_closed.first().map(|finding| Failure {
            status: 500,
            reason: FailureReason::FilterUnresolved,
            message: Arc::clone(&finding.message),
        });
        // Requests must fail as well as handshakes, because a connection may predate the change.
        let failure = policy_blocks.first().map(PolicyBlock::failure).or(fail_closed);
        let tls = view.get(&ListenerTls { owner: self.owner.clone(), index });
        let server = match attached.certificates.is_empty() {
            true => tls.server.clone(),
            false => self.with_host_certificates(view, index, listener),
        };
        let tls_server =
            || server.clone().filter(|_| !policy_blocks.iter().any(PolicyBlock::fails_handshakes));
        let unapplied = UnappliedPolicies { gateway: self.gateway.clone() };
        let blocked_backends = BlockedBackends { view, policies: view.get(&unapplied) };
        let l4 = || with_failure(blocked_backends.block_l4(attached.l4(ServedRoute::l4)), failure.as_ref());
        let passthrough = || with_failure(attached.l4(ServedRoute::passthrough), failure.as_ref());
        let protocol = protocol(listener, tls_server, l4, passthrough)?;
        let filters = blocked_backends
            .block_filters(&view.get(&FiltersOf { owner: self.owner.clone(), index }).filters);
        // `Ask` holds the ExternalAuth checks, possibly none. Filters that already fail keep their own error.
        let filters = match failure.filter(|_| listener.protocol.is_some_and(supports_filters)) {
            Some(failure) if matches!(filters, ListenerFilters::Ask(_)) => ListenerFilters::Fail(failure),
            _ => filters,
        };
        let routes = blocked_backends.block_http(attached.http.clone());
        let settings = view.get(&SettingsOf { gateway: self.gateway.clone() });
        let loaded_certificate = view.get(&ClientCertificate { gateway: self.gateway.clone() });
        let client_certificate = loaded_certificate.as_ref().as_ref().and_then(|loaded| loaded.as_ref().ok());
        Some(Arc::new(Listener {
            id: ListenerId {
                gateway: origin(&self.gateway),
                owner: origin(&self.owner),
                name: Arc::clone(&self.name),
            },
            port: listener.port,
            hostname: listener.hostname.clone(),
            protocol,
            consumer_namespace: None,
            copies_forwarding_headers: self.copies_forwarding_headers(view, listener),
            acme_challenge: tls.acme_challenge.clone(),
            filters,
            client_certificate: client_certificate.cloned(),
            backend_tls: settings.backend_tls.clone(),
            route_order: settings.route_order,
            access_logs: self.access_logs(view, index, &settings.access_logs),
            // `tuning` is the model's name for the listener options from the EnvoyProxy.
            tuning: with_patches(
                view,
                &self.gateway,
                &self.with_tracing(view, index, &settings.listener_options),
            ),
            routes: http_challenges::added_to(routes, view, &self.gateway, listener),
            grpc_routes: blocked_backends.block_http(attached.grpc.clone()),
            client: with_alpn(client_options(view, &self.owner, index), listener, &self.owner),
        }))
    }
}

/// The options with the application protocols of the listener's `tls.options`.
fn with_alpn(
    mut options: Arc<ClientOptions>,
    listener: &DeclaredListener,
    owner: &ObjectKey,
) -> Arc<ClientOptions> {
    if let Some(protocols) = listener.tls.as_ref().and_then(|tls| tls.any_alpn.as_ref()) {
        Arc::make_mut(&mut options).set_default_alpn_protocols(protocols, &origin(owner));
    }
    options
}

/// The options with the Gateway's patches.
fn with_patches(
    view: &View<'_>,
    gateway: &ObjectKey,
    options: &Arc<ListenerOptions>,
) -> Arc<ListenerOptions> {
    let patches = view.engine().applies_patches.then(|| view.get(&PatchesOf { gateway: gateway.clone() }));
    match patches.filter(|patches| !patches.is_empty()) {
        Some(patches) => {
            Arc::new(ListenerOptions { patches: patches.to_vec(), ..ListenerOptions::clone(options) })
        }
        None => Arc::clone(options),
    }
}

/// A listener's protocol in the model, with the TLS server and the L4 routes that it needs.
fn protocol(
    listener: &DeclaredListener,
    tls_server: impl Fn() -> Option<Arc<TlsServer>>,
    l4: impl Fn() -> L4Routes,
    passthrough: impl Fn() -> L4Routes,
) -> Option<ListenerProtocol> {
    Some(match listener.protocol? {
        Protocol::Http => ListenerProtocol::Http,
        Protocol::Https => ListenerProtocol::Https(tls_server()),
        Protocol::Tls if listener.tls.is_some() || !listener.fail_closed.is_empty() => {
            ListenerProtocol::TlsTerminate(tls_server(), l4())
        }
        Protocol::Tls => ListenerProtocol::TlsPassthrough(passthrough()),
        Protocol::Tcp => ListenerProtocol::Tcp(l4()),
        Protocol::Udp => ListenerProtocol::Udp(l4()),
        Protocol::Http3 => ListenerProtocol::Http3(tls_server()),
    })
}

/// The routes with every backend replaced by the failure, if there is one.
fn with_failure(mut routes: L4Routes, failure: Option<&Failure>) -> L4Routes {
    if let Some(failure) = failure {
        let backends = routes.iter_mut().flat_map(|route| &mut Arc::make_mut(route).backends);
        backends.for_each(|backend| backend.target = Target::Fail(failure.clone()));
    }
    routes
}

/// Query: all bound ports and their listeners, on this machine and in every fleet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AllBoundPorts;

/// The ports bound on this machine, and those bound by each fleet in its own network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bindings {
    pub(crate) local: Ports,
    pub(crate) fleets: BTreeMap<Origin, Arc<Ports>>,
}

impl Query for AllBoundPorts {
    type Value = Bindings;

    fn compute(&self, view: &View<'_>) -> Bindings {
        let mut group_keys = BTreeSet::new();
        let mut bindings = Bindings::default();
        for gateway in view.all(Kind::Gateway) {
            // A fleet with nothing to serve still needs its empty configuration to become ready.
            if let Some(fleet) = view.get(&FleetOf { gateway: gateway.clone() }).as_ref() {
                bindings.fleets.entry(origin(fleet)).or_default();
            }
            if *view.get(&IsServed { gateway: gateway.clone() }) {
                group_keys.extend(view.get(&GroupOf { gateway }).key().cloned());
            }
        }
        for group_key in group_keys {
            let group = view.get(&GroupOf { gateway: group_key.clone() });
            let ports = view.get(&GroupPorts { group_key });
            match group.members.first().and_then(|member| member.fleet.as_ref()) {
                // The Gateways of one fleet share its addresses, so they form one group.
                Some(fleet) => drop(bindings.fleets.insert(origin(fleet), ports)),
                None => {
                    bindings.local.extend(ports.iter().map(|(address, port)| (*address, Arc::clone(port))));
                }
            }
        }
        if view.engine().mesh.is_some() {
            bindings.fleets.insert(mesh_fleet(), view.get(&AllFrontends));
        }
        bindings
    }
}

/// Query: the ports that a group of Gateways (those that share addresses) binds, and their listeners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct GroupPorts {
    group_key: ObjectKey,
}

impl Query for GroupPorts {
    type Value = Ports;

    fn compute(&self, view: &View<'_>) -> Ports {
        let group = view.get(&GroupOf { gateway: self.group_key.clone() });
        let addresses = group.members.iter().flat_map(|member| member.addresses.iter().copied());
        let has_owners = has_host_owners(view, &self.group_key);
        let mut ports = Ports::new();
        for ip in addresses.collect::<BTreeSet<IpAddr>>() {
            let members_at_ip = group.members.iter().filter(|member| member.covers(ip));
            let gateways: Arc<[ObjectKey]> = members_at_ip.map(|member| member.gateway.clone()).collect();
            let merged_ports = view.get(&AggregateOf(PortsOf { gateways: Arc::clone(&gateways) }));
            for (&(port, transport), merged) in &merged_ports.combined {
                // A QUIC port serves the same listeners as the TCP port of that number, so it shares that entry. A
                // UDP port has either one UDP listener or only QUIC listeners, so its first listener tells which it
                // is.
                let is_quic = transport == Transport::Udp && merged.port.serves_http3();
                let merged =
                    merged_ports.combined.get(&(port, Transport::Tcp)).filter(|_| is_quic).unwrap_or(merged);
                let is_split = has_owners && (transport == Transport::Tcp || is_quic);
                let split =
                    is_split.then(|| view.get(&SplitPortOf { gateways: Arc::clone(&gateways), port }));
                let served =
                    split.as_deref().and_then(Option::as_ref).map_or(&merged.port, |split| &split.port);
                ports.insert(BindAddress { ip, port, transport }, Arc::clone(served));
            }
        }
        ports
    }
}

/// All that blocks a listener: policies that cannot be enforced, and a ClientTrafficPolicy that does not fit it or its port.
fn listener_blocks(
    view: &View<'_>,
    owner: &ObjectKey,
    (index, listener): (usize, &DeclaredListener),
) -> Vec<PolicyBlock> {
    let mut blocks = blocks_on_listener(view, owner, listener);
    blocks.extend(client_policy(view, owner, index).and_then(|policy| policy.block.clone()));
    blocks.extend(is_displaced(view, owner, index).then(PolicyBlock::for_displaced));
    blocks
}
