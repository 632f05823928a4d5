//! The wire format of a listener, as a controller sends it to native proxies. Its routes are separate resources.

use std::sync::Arc;

use portcullis_model::{
    AccessLog, CertificateChecks, ClientMode, ClientOptions, ClientValidation, ConsumerNamespace,
    HostPattern, Listener, ListenerFilters, ListenerId, ListenerOptions, ListenerProtocol, Origin,
    RouteOrder, TlsServer,
};
use serde::{Deserialize, Serialize};

use super::Reference;
use super::tls_options::{BackendTlsDefaultsBody, TlsOptionsBody};
use crate::names;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListenerBody {
    gateway: Origin,
    owner: Origin,
    name: Arc<str>,
    pub(crate) port: u16,
    /// The listener's hostname, except in the service mesh. There, a namespace may have routes for a Service of another
    /// namespace, which serve only its own pods (GEP-1294). A listener for such routes has the name of that *consumer
    /// namespace* in this field, because that is where every release with a mesh reads and writes it.
    hostname: HostPattern,
    pub(crate) protocol: ProtocolBody,
    pub(crate) filters: ListenerFilters,
    /// The certificate that the proxy presents to backends.
    pub(crate) client_certificate: Option<Reference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backend_tls: Option<BackendTlsDefaultsBody>,
    pub(crate) route_order: RouteOrder,
    pub(crate) access_logs: Arc<[AccessLog]>,
    /// Telemetry settings and the filter order.
    #[serde(default, skip_serializing_if = "ListenerOptions::is_default")]
    pub(crate) tuning: Arc<ListenerOptions>,
    /// How client connections are treated, or `None` for the defaults. Proxies of the first release ignore this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client: Option<Arc<ClientOptions>>,
}

/// A listener's protocol. If a protocol that terminates TLS has `None` for its settings, its handshakes fail.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ProtocolBody {
    Http,
    Https(Option<ServerBody>),
    Http3(Option<ServerBody>),
    TlsTerminate(Option<ServerBody>),
    TlsPassthrough,
    Tcp,
    Udp,
}

/// A listener's TLS termination settings.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerBody {
    pub(crate) certificates: Vec<Reference>,
    pub(crate) options: TlsOptionsBody,
    pub(crate) clients: Option<ClientsBody>,
    /// Certificates that are chosen for particular hostnames.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) by_host: Vec<(HostPattern, Reference)>,
    /// Client validation that applies to particular hostnames.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clients_by_host: Vec<(HostPattern, ClientsBody)>,
}

/// A listener's client certificate validation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClientsBody {
    pub(crate) mode: ClientMode,
    pub(crate) authorities: Vec<Reference>,
    /// Additional checks of a client's certificate, or `None` if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) checks: Option<Arc<CertificateChecks>>,
}

impl ListenerBody {
    pub(crate) fn from_model(listener: &Listener) -> ListenerBody {
        let ListenerId { gateway, owner, name } = listener.id.clone();
        let client_certificate = listener.client_certificate.as_ref();
        ListenerBody {
            gateway,
            owner,
            name,
            port: listener.port,
            hostname: listener.hostname_or_consumer(),
            protocol: ProtocolBody::from_model(&listener.protocol),
            filters: listener.filters.clone(),
            client_certificate: client_certificate
                .map(|certificate| names::certificate(certificate.origin())),
            backend_tls: listener.backend_tls.as_deref().map(BackendTlsDefaultsBody::from_model),
            route_order: listener.route_order,
            access_logs: Arc::clone(&listener.access_logs),
            tuning: Arc::clone(&listener.tuning),
            client: unless_default(&listener.client),
        }
    }

    /// Returns the hostname that the listener matches. A listener of the mesh matches any.
    pub(crate) fn hostname(&self) -> HostPattern {
        if self.is_mesh_listener() { HostPattern::Any } else { self.hostname.clone() }
    }

    /// Returns the consumer namespace of a listener of the mesh, which travels in the `hostname` field.
    pub(crate) fn consumer_namespace(&self) -> Option<ConsumerNamespace> {
        match &self.hostname {
            HostPattern::Exact(name) if self.is_mesh_listener() => {
                Some(ConsumerNamespace::new(name.as_str()))
            }
            _ => None,
        }
    }

    /// Whether this is a listener of the mesh, which a Service owns.
    fn is_mesh_listener(&self) -> bool {
        &*self.owner.kind == "Service"
    }

    pub(crate) fn id(&self) -> ListenerId {
        ListenerId { gateway: self.gateway.clone(), owner: self.owner.clone(), name: Arc::clone(&self.name) }
    }
}

impl ProtocolBody {
    fn from_model(protocol: &ListenerProtocol) -> ProtocolBody {
        let body = |server: &Option<Arc<TlsServer>>| server.as_deref().map(ServerBody::from_model);
        match protocol {
            ListenerProtocol::Http => ProtocolBody::Http,
            ListenerProtocol::Https(server) => ProtocolBody::Https(body(server)),
            ListenerProtocol::Http3(server) => ProtocolBody::Http3(body(server)),
            ListenerProtocol::TlsTerminate(server, _) => ProtocolBody::TlsTerminate(body(server)),
            ListenerProtocol::TlsPassthrough(_) => ProtocolBody::TlsPassthrough,
            ListenerProtocol::Tcp(_) => ProtocolBody::Tcp,
            ListenerProtocol::Udp(_) => ProtocolBody::Udp,
        }
    }
}

impl ServerBody {
    fn from_model(server: &TlsServer) -> ServerBody {
        let certificates = server.certificates.iter();
        ServerBody {
            certificates: certificates.map(|certificate| names::certificate(certificate.origin())).collect(),
            options: TlsOptionsBody::from_model(&server.options),
            clients: server.clients.as_deref().map(ClientsBody::from_model),
            clients_by_host: server
                .host_validations()
                .map(|(host, validation)| (host.clone(), ClientsBody::from_model(validation)))
                .collect(),
            by_host: server
                .host_certificates()
                .map(|(host, certificate)| (host.clone(), names::certificate(certificate.origin())))
                .collect(),
        }
    }
}

impl ClientsBody {
    fn from_model(validation: &ClientValidation) -> ClientsBody {
        ClientsBody {
            mode: validation.mode,
            authorities: validation.authorities.origins().map(names::authorities).collect(),
            checks: unless_default(&validation.checks),
        }
    }
}

/// Returns `None` for a default value, which is then left out of the body.
fn unless_default<T: Default + PartialEq>(value: &Arc<T>) -> Option<Arc<T>> {
    (**value != T::default()).then(|| Arc::clone(value))
}
