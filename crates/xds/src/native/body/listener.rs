//! A listener without its routes.

use std::sync::Arc;

use portcullis_model::{
    AccessLog, BackendTlsDefaults, ClientMode, HostPattern, Listener, ListenerFilters, ListenerId,
    ListenerProtocol, Origin, RouteOrder, TlsOptions, TlsServer, Tuning,
};
use serde::{Deserialize, Serialize};

use super::Reference;
use crate::names;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::native) struct ListenerBody {
    gateway: Origin,
    owner: Origin,
    name: Arc<str>,
    pub(in crate::native) port: u16,
    pub(in crate::native) hostname: HostPattern,
    pub(in crate::native) protocol: ProtocolBody,
    pub(in crate::native) filters: ListenerFilters,
    pub(in crate::native) client_certificate: Option<Reference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::native) backend_tls: Option<Arc<BackendTlsDefaults>>,
    pub(in crate::native) route_order: RouteOrder,
    pub(in crate::native) access_logs: Arc<[AccessLog]>,
    #[serde(default, skip_serializing_if = "Tuning::is_usual")]
    pub(in crate::native) tuning: Arc<Tuning>,
}

/// What it speaks. Without a way to end TLS its handshakes fail.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::native) enum ProtocolBody {
    Http,
    Https(Option<ServerBody>),
    Http3(Option<ServerBody>),
    TlsTerminate(Option<ServerBody>),
    TlsPassthrough,
    Tcp,
    Udp,
}

/// How it ends TLS.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::native) struct ServerBody {
    pub(in crate::native) certificates: Vec<Reference>,
    pub(in crate::native) options: TlsOptions,
    pub(in crate::native) clients: Option<ClientsBody>,
}

/// Whom it lets in.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::native) struct ClientsBody {
    pub(in crate::native) mode: ClientMode,
    pub(in crate::native) authorities: Vec<Reference>,
}

impl ListenerBody {
    pub(in crate::native) fn of(listener: &Listener) -> ListenerBody {
        let ListenerId { gateway, owner, name } = listener.id.clone();
        let shown = listener.client_certificate.as_ref();
        ListenerBody {
            gateway,
            owner,
            name,
            port: listener.port,
            hostname: listener.hostname.clone(),
            protocol: ProtocolBody::of(&listener.protocol),
            filters: listener.filters.clone(),
            client_certificate: shown.map(|certificate| names::certificate(certificate.origin())),
            backend_tls: listener.backend_tls.clone(),
            route_order: listener.route_order,
            access_logs: Arc::clone(&listener.access_logs),
            tuning: Arc::clone(&listener.tuning),
        }
    }

    pub(in crate::native) fn id(&self) -> ListenerId {
        ListenerId { gateway: self.gateway.clone(), owner: self.owner.clone(), name: Arc::clone(&self.name) }
    }
}

impl ProtocolBody {
    fn of(protocol: &ListenerProtocol) -> ProtocolBody {
        let body = |server: &Option<Arc<TlsServer>>| server.as_deref().map(ServerBody::of);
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
    fn of(server: &TlsServer) -> ServerBody {
        let certificates = server.certificates.iter();
        let clients = server.clients.as_ref().map(|clients| ClientsBody {
            mode: clients.mode,
            authorities: clients.authorities.origins().map(names::authorities).collect(),
        });
        ServerBody {
            certificates: certificates.map(|certificate| names::certificate(certificate.origin())).collect(),
            options: server.options.clone(),
            clients,
        }
    }
}
