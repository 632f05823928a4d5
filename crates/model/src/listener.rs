//! Ports and their listeners.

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

/// The listeners that share one address, port and transport. They differ in protocol or hostname, or in the mesh in
/// their consumer namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Port {
    /// All accepted listeners of the port, in merged order. A UDP port with an
    /// HTTP/3 listener also has the listeners of the TCP port with that number, so that broader listeners cannot
    /// take over their hosts.
    pub listeners: SharedList<Listener>,
}

/// A listener that was added, changed or removed.
#[derive(Debug)]
pub struct ListenerChange {
    /// Its previous version.
    pub old: Option<Arc<Listener>>,
    /// Its current version.
    pub new: Option<Arc<Listener>>,
}

impl ListenerChange {
    /// Which listener it is.
    #[must_use]
    pub fn id(&self) -> Option<&ListenerId> {
        self.new.as_ref().or(self.old.as_ref()).map(|listener| &listener.id)
    }
}

impl Port {
    /// The listeners that differ, by pointer, from an earlier version of the port.
    #[must_use]
    pub fn since(&self, earlier: &Port) -> Vec<ListenerChange> {
        let Difference { mut gone, mut new } = self.listeners.since(&earlier.listeners);
        for listeners in [&mut gone, &mut new] {
            listeners.sort_by(|one, other| one.id.cmp(&other.id));
        }
        let (mut gone, mut changes) = (gone.into_iter().peekable(), Vec::new());
        let removal = |old| ListenerChange { old: Some(old), new: None };
        for new in new {
            changes.extend(std::iter::from_fn(|| gone.next_if(|old| old.id < new.id)).map(removal));
            changes.push(ListenerChange { old: gone.next_if(|old| old.id == new.id), new: Some(new) });
        }
        changes.extend(gone.map(removal));
        changes
    }

    /// The settings of the port's socket: those of its first listener.
    #[must_use]
    pub fn socket_options(&self) -> SocketOptions {
        self.listeners.iter().next().map(|listener| listener.client.socket).unwrap_or_default()
    }

    /// The peers whose PROXY header is trusted: those of the first listener that names any. `None` trusts all.
    ///
    /// The native proxy serves any other peer under its own address. Envoy closes its connections.
    #[must_use]
    pub fn proxy_protocol_peers(&self) -> Option<&Arc<ClientNetworks>> {
        self.listeners.iter().find_map(|listener| listener.client.proxy_protocol_peers.as_ref())
    }

    /// The settings of the port's plaintext HTTP connections, which may carry requests for any of its HTTP listeners: those
    /// of the first.
    #[must_use]
    pub fn plaintext_options(&self) -> Option<&Arc<ClientOptions>> {
        let mut listeners = self.listeners.iter();
        listeners
            .find(|listener| matches!(listener.protocol, ListenerProtocol::Http))
            .map(|listener| &listener.client)
    }

    /// In the mesh, the listener for the pods of a namespace: that of its consumer routes, or else that of the producer
    /// routes (GEP-1294).
    #[must_use]
    pub fn mesh_listener(&self, namespace: &str) -> Option<&Arc<Listener>> {
        let is_for_namespace = |listener: &&Arc<Listener>| {
            listener.consumer_namespace.as_ref().is_some_and(|consumer| consumer.as_str() == namespace)
        };
        self.listeners.iter().find(is_for_namespace).or_else(|| self.producer_listener())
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

/// An accepted listener. It gets the requests for which it has the most specific hostname among the port's
/// listeners of its protocol, even if it then fails them (GatewayHTTPListenerIsolation).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Listener {
    /// Which listener this is.
    pub id: ListenerId,
    /// The configured port, before any port offset. Redirects use it.
    pub port: u16,
    /// The hosts that it matches.
    pub hostname: HostPattern,
    /// In the mesh, the namespace whose pods it serves. `None` for a Service's producer routes, and outside the mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_namespace: Option<ConsumerNamespace>,
    /// For Envoy, whether it must copy the received forwarding headers for the rules of Ingresses. It follows from the
    /// IngressClasses and not from the routes, since a change makes Envoy drain the listener's connections.
    #[serde(skip)]
    pub copies_forwarding_headers: bool,
    /// Its protocol.
    pub protocol: ListenerProtocol,
    /// The certificate of a pending TLS-ALPN-01 challenge, for TCP clients that offer the ALPN protocol [`ACME_TLS_ALPN`].
    /// They get the handshake and nothing else. Only for HTTPS from files, so remote proxies never have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acme_challenge: Option<Arc<Certificate>>,
    /// Filters that run before route matching. Only for HTTP protocols.
    pub filters: ListenerFilters,
    /// Its Gateway's client certificate for TLS to backends.
    pub client_certificate: Option<Arc<Certificate>>,
    /// Its Gateway's defaults for TLS to backends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_tls: Option<Arc<BackendTlsDefaults>>,
    /// The precedence between rules that match the same request.
    pub route_order: RouteOrder,
    /// Its access logs.
    pub access_logs: Arc<[AccessLog]>,
    /// Filter order, metrics and tracing.
    #[serde(skip_serializing_if = "ListenerOptions::is_default")]
    pub tuning: Arc<ListenerOptions>,
    /// Settings for its clients' connections and requests.
    #[serde(skip_serializing_if = "is_default")]
    pub client: Arc<ClientOptions>,
    /// The attached HTTPRoutes, in no particular order. L4 routes are in `protocol`.
    pub routes: SharedList<Route>,
    /// The attached GRPCRoutes, in no particular order. Only gRPC calls are matched against them, before the
    /// HTTPRoutes.
    pub grpc_routes: SharedList<Route>,
}

impl Listener {
    /// The value of `hostname` in the wire format and in `translate`'s JSON, where readers of 0.2.0 expect a consumer
    /// namespace.
    #[must_use]
    pub fn hostname_or_consumer(&self) -> HostPattern {
        match &self.consumer_namespace {
            Some(namespace) => HostPattern::parse(namespace.as_str()),
            None => self.hostname.clone(),
        }
    }

    /// A copy without its routes and without the TLS settings of their hosts. Its size does not grow with the
    /// configuration, so a connection may keep it.
    #[must_use]
    pub fn without_routes(&self) -> Listener {
        let without_hosts = |server: &Arc<TlsServer>| {
            if server.by_host.is_empty() {
                return Arc::clone(server);
            }
            Arc::new(TlsServer { by_host: Arc::default(), ..TlsServer::clone(server) })
        };
        let server = self.protocol.tls().map(without_hosts);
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

/// A namespace that has routes for a Service of another namespace. They serve only its own pods (GEP-1294).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct ConsumerNamespace(Arc<str>);

impl ConsumerNamespace {
    /// The namespace with this name.
    #[must_use]
    pub fn new(name: impl Into<Arc<str>>) -> ConsumerNamespace {
        ConsumerNamespace(name.into())
    }

    /// Its name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The precedence between two matches of the same request under one hostname.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RouteOrder {
    /// The more specific one, then the older route, its name, and the order within it.
    #[default]
    BySpecificity,
    /// Only the older route, its name, and the order within it.
    AsWritten,
}

/// Names a listener.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenerId {
    /// The Gateway it belongs to, by itself or through a ListenerSet.
    pub gateway: Origin,
    /// The Gateway or ListenerSet that defines it.
    pub owner: Origin,
    /// Its name there. The copy that serves a name with host owners has that name appended, as in `web@shop.example`.
    pub name: Arc<str>,
}

/// No name that an object declares can contain it.
const LISTED_HOST_SEPARATOR: char = '@';

impl ListenerId {
    /// The ID of the copy of this listener that serves a name with host owners.
    #[must_use]
    pub fn for_listed_host(&self, hostname: &HostPattern) -> ListenerId {
        ListenerId { name: format!("{}{LISTED_HOST_SEPARATOR}{hostname}", self.name).into(), ..self.clone() }
    }

    /// The name with host owners that this copy of a listener serves. `None` for a listener that an object declares.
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
    /// HTTP over TLS. Without a usable certificate (`None`) its handshakes fail, but broader listeners still do not
    /// get its hostname.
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
    /// Its name in a listener's `protocol` field.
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

    /// The transports that it binds.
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

    /// The TLS termination settings, if it terminates TLS and has a usable certificate.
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
