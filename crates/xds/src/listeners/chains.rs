//! The filter chains of a port: one for plaintext, and one for each server name that is handled differently.

use std::sync::Arc;

use envoy_types::pb::envoy::config::listener::v3::{FilterChain, FilterChainMatch};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::CodecType;
use portcullis_model::{ACME_TLS_ALPN, TlsOptions, BindAddress, HostPattern, L4Routes, Listener, ListenerProtocol, Port, SessionResumption, TlsServer};

use super::alt_svc::AltSvc;
use super::authorization::split_by_client;
use super::certificate_order;
use super::http::{self, Downstream};
use super::{l4, plaintext};
use crate::connection_options::unless_zero;
use crate::filters::client_certificate::record_authorities;
use crate::names;
use crate::routes::{Hostnames, UpstreamRecorder, domain, routable_hostnames};
use crate::settings::Settings;
use crate::tls;
use crate::values::transport_socket;

/// Envoy's `transport_protocol` for TLS.
pub(super) const TLS: &str = "tls";
/// Envoy's `transport_protocol` for plaintext.
const PLAINTEXT: &str = "raw_buffer";
/// The name of Envoy's transport socket for TLS.
const TLS_SOCKET: &str = "envoy.transport_sockets.tls";

/// The chains of a port, plaintext first.
pub(super) fn for_port(
    address: &BindAddress,
    port: &Port,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> Vec<FilterChain> {
    let alt_svc = AltSvc::new(port, settings);
    let context = PortContext { address, settings, upstreams, server_names: server_names(port), alt_svc };

    let mut chains = Vec::new();
    let plaintext_listeners = plaintext(port);
    if !plaintext_listeners.is_empty() {
        chains.push(context.plaintext_chain(&plaintext_listeners));
    }
    for listener in &port.listeners {
        chains.extend(context.chains(listener));
    }
    chains
}

/// The hostnames of all listeners that accept TLS connections.
pub(super) fn server_names(port: &Port) -> Hostnames<'_> {
    let accepts_tls = |listener: &&Arc<Listener>| {
        !matches!(
            listener.protocol,
            ListenerProtocol::Http | ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_)
        )
    };
    port.listeners.iter().filter(accepts_tls).map(|listener| &listener.hostname).collect()
}

/// What all chains of one port are built from.
struct PortContext<'m> {
    address: &'m BindAddress,
    settings: &'m Settings,
    upstreams: &'m UpstreamRecorder<'m>,
    /// The hostnames of all the port's listeners that accept TLS.
    server_names: Hostnames<'m>,
    alt_svc: AltSvc<'m>,
}

impl PortContext<'_> {
    /// The chain for plaintext HTTP. If the port has no TLS listeners, the chain takes every connection, and so does not
    /// match on the transport protocol.
    fn plaintext_chain(&self, listeners: &[&Arc<Listener>]) -> FilterChain {
        let table = names::plaintext_routes(self.address);
        let transport_protocol = if self.server_names.is_empty() { "" } else { PLAINTEXT }.to_owned();
        FilterChain {
            name: table.to_string(),
            filter_chain_match: Some(FilterChainMatch { transport_protocol, ..FilterChainMatch::default() }),
            filters: http::network_filters(
                &table,
                &Downstream::Plaintext,
                listeners,
                self.upstreams,
                self.settings,
            ),
            ..FilterChain::default()
        }
    }

    /// The chains of one listener. Plaintext HTTP listeners have no chain of their own, because they all share one.
    fn chains(&self, listener: &Arc<Listener>) -> Vec<FilterChain> {
        match &listener.protocol {
            ListenerProtocol::Http | ListenerProtocol::Udp(_) => Vec::new(),
            ListenerProtocol::Https(server) | ListenerProtocol::Http3(server) => {
                self.https_chains(listener, server.as_deref())
            }
            ListenerProtocol::TlsTerminate(server, routes) => {
                self.chains_by_sni(listener, routes, |host, chain| match server {
                    Some(server) => {
                        with_tls(chain, listener, &certificate_order::for_host(server, host), self.upstreams)
                    }

                    // Without a certificate, the chain closes its connections.
                    None => FilterChain { filters: Vec::new(), ..chain },
                })
            }
            ListenerProtocol::TlsPassthrough(routes) => {
                // The backend terminates TLS, so the chain needs no transport socket.
                self.chains_by_sni(listener, routes, |_, chain| chain)
            }
            ListenerProtocol::Tcp(routes) => {
                let route = l4::served_tcp_route(routes);
                let chain = FilterChain {
                    name: names::listener_id(&listener.id),
                    filters: l4::network_filters(listener, route, self.upstreams, self.settings),
                    ..FilterChain::default()
                };
                split_by_client(chain, route.map(Arc::as_ref))
            }
        }
    }

    /// The chains of an HTTPS listener: one for its hostname, one for each host with its own certificate or settings,
    /// and one for a pending ACME challenge.
    fn https_chains(&self, listener: &Arc<Listener>, server: Option<&TlsServer>) -> Vec<FilterChain> {
        let reordered_server = server.map(|server| certificate_order::for_host(server, &listener.hostname));
        let mut chains = vec![self.https_chain(listener, &listener.hostname, reordered_server.as_ref())];
        chains.extend(host_chains(listener, &self.server_names, |host, server| {
            self.https_chain(listener, host, Some(server))
        }));
        chains.extend(self.acme_challenge(listener));
        chains
    }

    /// The chain for HTTPS with the settings of `host`. It matches the listener's hostname, which `host_chains` narrows to
    /// `host` in its copies.
    ///
    /// A listener without a certificate (`server` is `None`) still gets a chain, which closes connections. Otherwise a
    /// listener with a broader hostname would get them.
    fn https_chain(
        &self,
        listener: &Arc<Listener>,
        host: &HostPattern,
        server: Option<&TlsServer>,
    ) -> FilterChain {
        let mut chain = sni_chain(names::listener_id(&listener.id), &listener.hostname);
        let Some(server) = server else { return chain };

        let table = names::tls_routes(self.address, listener);
        let downstream = match self.alt_svc.value(listener) {
            Some(value) => Downstream::TlsWithQuic(server, value),
            None => Downstream::Tls(server),
        };
        chain.filters =
            http::network_filters(&table, &downstream, &[listener], self.upstreams, self.settings);

        // A host of an Ingress may have its own validation of client certificates. It applies only if the listener does not
        // validate clients for all hosts.
        if server.clients.is_none()
            && let Some(host_settings) = server.by_host.get(host)
            && let Some(clients) = &host_settings.clients
        {
            chain.filters.insert(0, record_authorities(clients));
            let validating_server = TlsServer { clients: Some(clients.clone()), ..server.clone() };
            // A filter checks for each request that Envoy has validated the certificate. Envoy does not report that for a
            // resumed session, so resumption is turned off.
            let no_resumption = Some(SessionResumption { stateful: false, stateless: false });
            return with_tls_and_resumption(
                chain,
                listener,
                &validating_server,
                no_resumption,
                self.upstreams,
            );
        }
        with_tls(chain, listener, server, self.upstreams)
    }

    /// The chain for a pending TLS-ALPN-01 challenge (RFC 8737). The challenge has a chain of its own, so that adding and
    /// removing it drains no other chain's connections.
    fn acme_challenge(&self, listener: &Arc<Listener>) -> Option<FilterChain> {
        let certificates = vec![Arc::clone(listener.acme_challenge.as_ref()?)];
        let server = TlsServer {
            by_host: Arc::default(),
            certificates,
            options: TlsOptions::default(),
            clients: None,
        };
        let alpn = vec![ACME_TLS_ALPN.to_owned()];
        let resumption = None;
        let context = tls::downstream(&server, resumption, alpn.clone(), self.upstreams);

        let mut chain = sni_chain(format!("{}/acme", names::listener_id(&listener.id)), &listener.hostname);
        chain.filter_chain_match.as_mut()?.application_protocols = alpn;
        Some(FilterChain {
            // The challenge needs only the handshake. But Envoy closes the connections of a chain without filters before
            // the handshake, so the chain gets a filter that responds 421 to any request.
            filters: vec![http::misdirected(listener, CodecType::Http1, self.settings, self.upstreams)],
            transport_socket: Some(transport_socket(TLS_SOCKET, &context)),
            transport_socket_connect_timeout: listener.client.timeouts.tls_handshake.and_then(unless_zero),
            ..chain
        })
    }

    /// The chains of a TLS listener: one for each server name that may select a different route or certificate.
    /// `add_transport` completes the chain of a server name, for example with TLS termination.
    fn chains_by_sni(
        &self,
        listener: &Arc<Listener>,
        routes: &L4Routes,
        add_transport: impl Fn(&HostPattern, FilterChain) -> FilterChain,
    ) -> Vec<FilterChain> {
        let certificate_names =
            listener.protocol.tls().map_or_default(|server| certificate_order::hosts(server));
        let hostnames = routes.iter().flat_map(|route| &route.hostnames).chain(certificate_names);
        let table = l4::table(routes);

        let mut chains = Vec::new();
        for pattern in routable_hostnames(listener, hostnames, &self.server_names) {
            let Some(server_name) = domain(pattern) else { continue };
            let name = format!("{}/{server_name}", names::listener_id(&listener.id));
            let route = l4::select_route(&table, pattern);
            let filters = l4::network_filters(listener, route, self.upstreams, self.settings);

            let chain = add_transport(pattern, FilterChain { filters, ..sni_chain(name, pattern) });
            chains.extend(split_by_client(chain, route.map(Arc::as_ref)));
        }
        chains
    }
}

/// A copy of a listener's chain for each host that has a certificate or TLS settings of its own. `listener_chain` builds
/// the listener's chain with a host's settings.
///
/// A host's certificate cannot simply be added to the listener's chain: Envoy would then present it for every name that it
/// lists, and not only for that host.
pub(super) fn host_chains(
    listener: &Listener,
    server_names: &Hostnames<'_>,
    listener_chain: impl Fn(&HostPattern, &TlsServer) -> FilterChain,
) -> Vec<FilterChain> {
    let Some(server) = listener.protocol.tls() else { return Vec::new() };
    let hosts = server.by_host.keys().chain(certificate_order::hosts(server));

    let mut chains = Vec::new();
    for host in routable_hostnames(listener, hosts, server_names) {
        // The listener's own chain serves its hostname.
        if *host == listener.hostname {
            continue;
        }

        let certificates = match server.host_certificate(host) {
            Some(certificate) => vec![Arc::clone(certificate)],
            None => certificate_order::certificates_for_host(server, host),
        };
        let mut chain = listener_chain(host, &TlsServer { certificates, ..TlsServer::clone(server) });
        chain.name = format!("{}/{host}", chain.name);

        if let Some(chain_match) = &mut chain.filter_chain_match
            && let Some(server_name) = domain(host)
        {
            chain_match.server_names = vec![server_name];
            chains.push(chain);
        }
    }
    chains
}

/// An empty chain for a server name, which closes connections.
fn sni_chain(name: String, pattern: &HostPattern) -> FilterChain {
    let server_names = match pattern {
        HostPattern::Any => Vec::new(),
        pattern => domain(pattern).into_iter().collect(),
    };
    let transport_protocol = TLS.to_owned();
    FilterChain {
        name,
        filter_chain_match: Some(FilterChainMatch {
            server_names,
            transport_protocol,
            ..FilterChainMatch::default()
        }),
        ..FilterChain::default()
    }
}

/// Adds TLS termination to a chain.
fn with_tls(
    chain: FilterChain,
    listener: &Listener,
    server: &TlsServer,
    upstreams: &UpstreamRecorder<'_>,
) -> FilterChain {
    with_tls_and_resumption(chain, listener, server, listener.client.tls.resumption, upstreams)
}

/// Adds TLS termination to a chain, with `resumption` in place of the listener's setting.
fn with_tls_and_resumption(
    chain: FilterChain,
    listener: &Listener,
    server: &TlsServer,
    resumption: Option<SessionResumption>,
    upstreams: &UpstreamRecorder<'_>,
) -> FilterChain {
    let alpn = match listener.parse_alpn_protocols() {
        Ok(protocols) => protocols.iter().map(ToString::to_string).collect(),
        Err(error) => {
            tracing::warn!(listener = %listener.id, %error, "invalid listener: its handshakes fail");
            // Envoy closes the connections of a chain without filters.
            return FilterChain { filters: Vec::new(), ..chain };
        }
    };

    let context = tls::downstream(server, resumption, alpn, upstreams);
    FilterChain {
        transport_socket: Some(transport_socket(TLS_SOCKET, &context)),
        transport_socket_connect_timeout: listener.client.timeouts.tls_handshake.and_then(unless_zero),
        ..chain
    }
}
