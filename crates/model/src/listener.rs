//! Ports and their listeners.
//!
//! Listeners also serve the service mesh (GEP-1294), where routes attach to a Service instead of a Gateway. Routes in
//! the Service's own namespace are *producer routes*, and apply to all its clients. Routes in another namespace are
//! *consumer routes*, and apply only to the pods of that *consumer namespace*. Each such set of routes gets a listener.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{
    AccessLog, BackendTlsDefaults, Certificate, ClientNetworks, ClientOptions, Difference, HostPattern,
    L4Route, L4Routes, ListenerFilters, ListenerOptions, Origin, Route, SharedList, SocketOptions, TlsServer,
    Transport,
};

/// The ALPN protocol of the TLS-ALPN-01 challenge (RFC 8737 §6.2).
pub const ACME_TLS_ALPN: &str = "acme-tls/1";

/// The listeners that share one address, port and transport. They differ in protocol or hostname. In the service
/// mesh, they differ in their consumer namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Port {
    /// All accepted listeners of the port, in the order in which Gateways and ListenerSets are merged.
    ///
    /// As an exception to the shared transport, a UDP port with an HTTP/3 listener also lists the listeners of the TCP port
    /// with the same number. Otherwise an HTTP/3 listener for `*.example.com` would get the requests for a host that has its
    /// own HTTPS listener.
    pub listeners: SharedList<Listener>,
}

/// A listener that was added, changed or removed.
#[derive(Debug)]
pub struct ListenerChange {
    /// The listener's previous version. `None` if it was added.
    pub old: Option<Arc<Listener>>,
    /// The listener's current version. `None` if it was removed.
    pub new: Option<Arc<Listener>>,
}

impl ListenerChange {
    /// The ID of the listener. `None` only if the change has neither version.
    #[must_use]
    pub fn id(&self) -> Option<&ListenerId> {
        self.new.as_ref().or(self.old.as_ref()).map(|listener| &listener.id)
    }
}

impl Port {
    /// The listeners that were added, changed or removed since an earlier version of the port, sorted by ID. Listeners
    /// are compared by pointer, not by content.
    #[must_use]
    pub fn since(&self, earlier: &Port) -> Vec<ListenerChange> {
        let Difference { gone: mut old_listeners, new: mut new_listeners } =
            self.listeners.since(&earlier.listeners);
        old_listeners.sort_by(|one, other| one.id.cmp(&other.id));
        new_listeners.sort_by(|one, other| one.id.cmp(&other.id));

        // Merge the sorted lists. An ID that is in both belongs to a listener that has changed.
        let mut old_listeners = old_listeners.into_iter().peekable();
        let mut changes = Vec::new();
        for new in new_listeners {
            while let Some(removed) = old_listeners.next_if(|old| old.id < new.id) {
                changes.push(ListenerChange { old: Some(removed), new: None });
            }
            let old = old_listeners.next_if(|old| old.id == new.id);
            changes.push(ListenerChange { old, new: Some(new) });
        }
        changes.extend(old_listeners.map(|removed| ListenerChange { old: Some(removed), new: None }));
        changes
    }

    /// The settings of the port's socket: those of its first listener.
    #[must_use]
    pub fn socket_options(&self) -> SocketOptions {
        self.listeners.iter().next().map_or_default(|listener| listener.client.socket)
    }

    /// The peers whose PROXY header is trusted: those of the first listener that names any. `None` trusts all.
    ///
    /// For a peer that is not trusted, the engines differ. The native proxy serves it, and takes the peer's own address
    /// as the client's. Envoy closes the connection.
    #[must_use]
    pub fn proxy_protocol_peers(&self) -> Option<&Arc<ClientNetworks>> {
        self.listeners.iter().find_map(|listener| listener.client.proxy_protocol_peers.as_ref())
    }

    /// The settings of the port's plaintext HTTP connections. Such a connection may carry requests for any of the
    /// port's HTTP listeners, so the first one's settings apply. `None` if the port has no HTTP listener.
    #[must_use]
    pub fn plaintext_options(&self) -> Option<&Arc<ClientOptions>> {
        let first =
            self.listeners.iter().find(|listener| matches!(listener.protocol, ListenerProtocol::Http))?;
        Some(&first.client)
    }

    /// In the mesh, the listener that serves the pods of a namespace: the one with that namespace's consumer routes,
    /// or else the one with the Service's producer routes (GEP-1294).
    #[must_use]
    pub fn mesh_listener(&self, namespace: &str) -> Option<&Arc<Listener>> {
        let consumer_listener = self.listeners.iter().find(|listener| {
            listener.consumer_namespace.as_ref().is_some_and(|consumer| consumer.as_str() == namespace)
        });
        consumer_listener.or_else(|| self.producer_listener())
    }

    /// In the mesh, the listener with the routes of the Service's own namespace.
    #[must_use]
    pub fn producer_listener(&self) -> Option<&Arc<Listener>> {
        self.listeners.iter().find(|listener| listener.consumer_namespace.is_none())
    }

    /// Whether HTTP/3 is served at this port number.
    #[must_use]
    pub fn serves_http3(&self) -> bool {
        self.listeners.iter().any(|listener| matches!(listener.protocol, ListenerProtocol::Http3(_)))
    }
}

/// An accepted listener.
///
/// A request goes to the listener with the most specific matching hostname, among the port's listeners for that
/// protocol. If that listener cannot serve the request, no other listener is tried (GatewayHTTPListenerIsolation).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Listener {
    /// Which listener this is.
    pub id: ListenerId,
    /// The configured port, before any port offset. Redirects use it.
    pub port: u16,
    /// The hosts that the listener matches.
    pub hostname: HostPattern,
    /// In the mesh, the namespace whose pods the listener serves. `None` for a Service's producer routes, and outside
    /// the mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_namespace: Option<ConsumerNamespace>,
    /// Whether Envoy must save a copy of the `X-Forwarded-*` headers as they arrive. The rules of Ingresses need them.
    ///
    /// This is set according to the IngressClasses, and not to whether an Ingress is attached right now. Each change of
    /// the value makes Envoy drain the listener's connections, so it must not change as Ingresses come and go.
    #[serde(skip)]
    pub copies_forwarding_headers: bool,
    /// The listener's protocol, with its TLS settings and L4 routes.
    pub protocol: ListenerProtocol,
    /// The certificate of a pending TLS-ALPN-01 challenge. A TCP client that offers the ALPN protocol [`ACME_TLS_ALPN`]
    /// gets a handshake with this certificate, and cannot send requests.
    ///
    /// Only HTTPS listeners that are configured from files have such a certificate. So it is never sent to a proxy in
    /// another process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acme_challenge: Option<Arc<Certificate>>,
    /// Filters that run before route matching. Only for HTTP protocols.
    pub filters: ListenerFilters,
    /// The Gateway's client certificate for TLS to backends.
    pub client_certificate: Option<Arc<Certificate>>,
    /// The Gateway's defaults for TLS to backends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_tls: Option<Arc<BackendTlsDefaults>>,
    /// The precedence between rules that match the same request.
    pub route_order: RouteOrder,
    /// The listener's access logs.
    pub access_logs: Arc<[AccessLog]>,
    /// Filter order, metrics and tracing.
    #[serde(skip_serializing_if = "ListenerOptions::is_default")]
    pub tuning: Arc<ListenerOptions>,
    /// Settings for client connections and requests.
    #[serde(skip_serializing_if = "is_default")]
    pub client: Arc<ClientOptions>,
    /// The attached HTTPRoutes, in no particular order. L4 routes are in `protocol`.
    pub routes: SharedList<Route>,
    /// The attached GRPCRoutes, in no particular order. Only gRPC calls are matched against them, before the
    /// HTTPRoutes.
    pub grpc_routes: SharedList<Route>,
}

impl Listener {
    /// The value of `hostname` on the wire and in the JSON of the `translate` command. It is the listener's hostname, except
    /// for a mesh listener with consumer routes. There it is the consumer namespace, because release 0.2.0 expects to find
    /// the namespace in that field.
    #[must_use]
    pub fn hostname_or_consumer(&self) -> HostPattern {
        match &self.consumer_namespace {
            Some(namespace) => HostPattern::parse(namespace.as_str()),
            None => self.hostname.clone(),
        }
    }

    /// A copy of the listener without its routes and without the TLS settings of their hosts. The copy's size does
    /// not grow with the configuration, so a connection may keep it.
    #[must_use]
    pub fn without_routes(&self) -> Listener {
        let server = self.protocol.tls().map(without_host_settings);
        let protocol = match self.protocol {
            ListenerProtocol::Http => ListenerProtocol::Http,
            ListenerProtocol::Https(_) => ListenerProtocol::Https(server),
            ListenerProtocol::Http3(_) => ListenerProtocol::Http3(server),
            ListenerProtocol::TlsTerminate(..) => ListenerProtocol::TlsTerminate(server, Vec::new()),
            ListenerProtocol::TlsPassthrough(_) => ListenerProtocol::TlsPassthrough(Vec::new()),
            ListenerProtocol::Tcp(_) => ListenerProtocol::Tcp(Vec::new()),
            ListenerProtocol::Udp(_) => ListenerProtocol::Udp(Vec::new()),
        };
        Listener { protocol, routes: SharedList::new(), grpc_routes: SharedList::new(), ..self.clone() }
    }
}

/// The TLS settings without the per-host ones. Shares the original if it has none of those.
fn without_host_settings(server: &Arc<TlsServer>) -> Arc<TlsServer> {
    if server.by_host.is_empty() {
        return Arc::clone(server);
    }
    Arc::new(TlsServer { by_host: Arc::default(), ..TlsServer::clone(server) })
}

/// In the mesh, a namespace that has routes for a Service of another namespace. These *consumer routes* serve only
/// the namespace's own pods (GEP-1294).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct ConsumerNamespace(Arc<str>);

impl ConsumerNamespace {
    /// The namespace with this name.
    #[must_use]
    pub fn new(name: impl Into<Arc<str>>) -> ConsumerNamespace {
        ConsumerNamespace(name.into())
    }

    /// The namespace's name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The precedence between two matches of the same request under one hostname.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RouteOrder {
    /// The more specific match wins. Ties are broken by the route's age, then its name, then the order within the route.
    #[default]
    BySpecificity,
    /// Specificity does not count. The older route wins. Ties are broken by the route's name, then the order within it.
    AsWritten,
}

/// Identifies a listener.
///
/// The operator can reserve a hostname for the routes of certain namespaces, in the host owners setting. Such a hostname
/// is a *listed host*. It is served by a separate copy of the listener, and that copy has its own ID.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenerId {
    /// The Gateway that the listener belongs to, directly or through a ListenerSet.
    pub gateway: Origin,
    /// The Gateway or ListenerSet that defines the listener.
    pub owner: Origin,
    /// The listener's name in its owner. The copy for a listed host has that host appended, as in `web@shop.example`.
    pub name: Arc<str>,
}

/// Separates a listener's name from a listed host. No name that an object declares can contain this character.
const LISTED_HOST_SEPARATOR: char = '@';

impl ListenerId {
    /// The ID of the copy of this listener that serves a listed host: a hostname reserved for certain namespaces.
    #[must_use]
    pub fn for_listed_host(&self, hostname: &HostPattern) -> ListenerId {
        ListenerId { name: format!("{}{LISTED_HOST_SEPARATOR}{hostname}", self.name).into(), ..self.clone() }
    }

    /// The listed host that this copy of a listener serves. `None` for a listener that an object declares.
    #[must_use]
    pub fn listed_host(&self) -> Option<&str> {
        self.name.split_once(LISTED_HOST_SEPARATOR).map(|(_, hostname)| hostname)
    }

    /// The ID of the listener that an object declares: this one, or the one that it is a copy of.
    #[must_use]
    pub fn declared(&self) -> ListenerId {
        match self.name.split_once(LISTED_HOST_SEPARATOR) {
            Some((name, _)) => ListenerId { name: name.into(), ..self.clone() },
            None => self.clone(),
        }
    }
}

impl fmt::Display for ListenerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.owner, self.name)
    }
}

/// A listener's protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ListenerProtocol {
    /// Plaintext HTTP/1.1, and HTTP/2 with prior knowledge.
    Http,
    /// HTTP over TLS. `None` means that the listener has no usable certificate. Its handshakes then fail, and do not fall
    /// back to a listener with a wider hostname.
    Https(Option<Arc<TlsServer>>),
    /// HTTP/3 over QUIC, plus [`ListenerProtocol::Https`] on the TCP port with the same number.
    Http3(Option<Arc<TlsServer>>),
    /// TLS is terminated here, and the decrypted stream goes to the route that SNI selects.
    TlsTerminate(Option<Arc<TlsServer>>, L4Routes),
    /// TLS is terminated by the backends of the route that SNI selects.
    TlsPassthrough(L4Routes),
    /// TCP connections, forwarded unchanged.
    Tcp(L4Routes),
    /// UDP datagrams, forwarded unchanged.
    Udp(L4Routes),
}

impl ListenerProtocol {
    /// The protocol's name in a listener's `protocol` field.
    #[must_use]
    pub fn as_str(&self) -> &'static str {
        match self {
            ListenerProtocol::Http => "HTTP",
            ListenerProtocol::Https(_) => "HTTPS",
            ListenerProtocol::Http3(_) => "microgateway.airlock.com/http3",
            ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_) => "TLS",
            ListenerProtocol::Tcp(_) => "TCP",
            ListenerProtocol::Udp(_) => "UDP",
        }
    }

    /// The transports on which a listener with this protocol binds its port.
    #[must_use]
    pub fn transports(&self) -> &'static [Transport] {
        match self {
            ListenerProtocol::Udp(_) => &[Transport::Udp],
            ListenerProtocol::Http3(_) => &[Transport::Tcp, Transport::Udp],
            _ => &[Transport::Tcp],
        }
    }

    /// The routes of an L4 protocol. Empty for HTTP.
    #[must_use]
    pub fn l4_routes(&self) -> &[Arc<L4Route>] {
        match self {
            ListenerProtocol::Http | ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => &[],
            ListenerProtocol::TlsTerminate(_, routes)
            | ListenerProtocol::TlsPassthrough(routes)
            | ListenerProtocol::Tcp(routes)
            | ListenerProtocol::Udp(routes) => routes,
        }
    }

    /// The TLS termination settings. `None` if the listener does not terminate TLS, or has no usable certificate.
    #[must_use]
    pub fn tls(&self) -> Option<&Arc<TlsServer>> {
        match self {
            ListenerProtocol::Https(server)
            | ListenerProtocol::Http3(server)
            | ListenerProtocol::TlsTerminate(server, _) => server.as_ref(),
            _ => None,
        }
    }
}
