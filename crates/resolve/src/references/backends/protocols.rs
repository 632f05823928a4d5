//! Chooses the upstream protocol from the route's protocol and the backend's `appProtocol`.

use portcullis_api::backend::AppProtocol;
use portcullis_api::xbackend::XBackendProtocol;
use portcullis_model::{Transport, UpstreamProtocol};

use crate::base::route_kinds::RouteProtocol;

impl RouteProtocol {
    pub(super) fn transport(self) -> Transport {
        if self == RouteProtocol::Datagrams { Transport::Udp } else { Transport::Tcp }
    }

    /// Whether a BackendTLSPolicy or a Backend's `spec.tls` applies.
    pub(super) fn allows_backend_tls(self) -> bool {
        !matches!(self, RouteProtocol::Passthrough | RouteProtocol::Datagrams)
    }

    /// The upstream protocol if the backend specifies none.
    fn default_upstream(self) -> UpstreamProtocol {
        match self {
            RouteProtocol::Http => UpstreamProtocol::Http1,
            RouteProtocol::Grpc => UpstreamProtocol::Http2,
            RouteProtocol::Stream => UpstreamProtocol::Tcp,
            RouteProtocol::Passthrough => UpstreamProtocol::Tls,
            RouteProtocol::Datagrams => UpstreamProtocol::Udp,
        }
    }

    /// The upstream protocol for a WebSocket backend, which is HTTP/1.1 until the upgrade. Only an HTTP route can use one.
    fn websocket(self) -> Option<UpstreamProtocol> {
        (self == RouteProtocol::Http).then_some(UpstreamProtocol::Http1)
    }
}

/// The upstream protocol for a Service port's `appProtocol`. `None` if the route cannot use it. A value such as
/// `https` does not turn on TLS: only a policy does, and without one the port is unusable.
///
/// Source: KEP-3726 (`kubernetes.io/…`), IANA service names; `grpc` is what service meshes call it.
pub(super) fn for_service_port(
    app_protocol: &str,
    route_protocol: RouteProtocol,
    over_tls: bool,
) -> Option<UpstreamProtocol> {
    if !route_protocol.is_http() {
        return Some(route_protocol.default_upstream());
    }
    match app_protocol.to_ascii_lowercase().as_str() {
        "" | "http" => Some(route_protocol.default_upstream()),
        "h2c" | "kubernetes.io/h2c" | "grpc" => Some(UpstreamProtocol::Http2),
        "https" if over_tls => Some(route_protocol.default_upstream()),
        "ws" | "kubernetes.io/ws" => route_protocol.websocket(),
        "wss" | "kubernetes.io/wss" if over_tls => route_protocol.websocket(),
        _ => None,
    }
}

/// The upstream protocol for a Backend's `appProtocols`: the last one that the route can use. If there is none, the
/// error is the first in the list.
pub(super) fn for_backend(
    list: &[AppProtocol],
    route_protocol: RouteProtocol,
    over_tls: bool,
) -> Result<UpstreamProtocol, &AppProtocol> {
    if !route_protocol.is_http() {
        return Ok(route_protocol.default_upstream());
    }
    let Some(first) = list.first() else { return Ok(route_protocol.default_upstream()) };

    let usable = list.iter().rev().find_map(|app_protocol| match app_protocol {
        AppProtocol::H2c => Some(UpstreamProtocol::Http2),
        AppProtocol::Ws => route_protocol.websocket(),
        AppProtocol::Wss if over_tls => route_protocol.websocket(),
        AppProtocol::Wss | AppProtocol::Other(_) => None,
    });
    usable.ok_or(first)
}

/// The upstream protocol for an XBackend's `protocol`. The error is a protocol that the route cannot use.
pub(super) fn for_xbackend(
    protocol: Option<&XBackendProtocol>,
    route_protocol: RouteProtocol,
) -> Result<UpstreamProtocol, &XBackendProtocol> {
    use XBackendProtocol::{Grpc, H2c, Http, Http2, Http11, Mcp, Other, Tcp, Wss};
    let Some(protocol) = protocol else { return Ok(route_protocol.default_upstream()) };
    let upstream = match protocol {
        // Every protocol of an XBackend runs over TCP.
        _ if route_protocol == RouteProtocol::Datagrams => None,
        _ if !route_protocol.is_http() => Some(route_protocol.default_upstream()),
        Tcp | Http => Some(route_protocol.default_upstream()),
        Http2 | H2c | Grpc => Some(UpstreamProtocol::Http2),
        Http11 | Mcp | Wss => (route_protocol == RouteProtocol::Http).then_some(UpstreamProtocol::Http1),
        Other(_) => None,
    };
    upstream.ok_or(protocol)
}
