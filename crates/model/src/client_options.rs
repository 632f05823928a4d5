//! How a listener treats its clients.
//!
//! Source: Envoy Gateway's ClientTrafficPolicy. A setting that is unset keeps the engine's default. In the native proxy,
//! that default is the limit configured for the whole process. Setting a timeout to zero disables it.

mod client_ip;
mod connections;
mod http;
mod paths;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use client_ip::{ClientIpDetection, ClientIpSource};
pub use connections::{
    ClientConnectionOptions, ClientTimeouts, ClientTlsOptions, ProxyProtocolMode, SessionResumption,
    SocketOptions,
};
pub use http::{
    CertificateDetail, ClientHeaderOptions, EscapedSlashes, Http1Options, PathOptions, RequestIdMode,
    UnderscoreAction, XfccMode, XfccOptions,
};
pub use paths::NormalizedPath;

use crate::serial::is_default;
use crate::{ClientNetworks, EffectivePolicy, Http2Options, SchemeDetection, SchemePorts};

/// A listener's settings for client connections and for requests before route matching.
///
/// Several listeners can share a port, and some settings are needed before the proxy knows which listener a
/// connection is for. Engines take those settings from one listener, and use them for the whole port: see
/// [`Port::socket_options`](crate::Port::socket_options) and [`Port::plaintext_options`](crate::Port::plaintext_options).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientOptions {
    /// Settings of the listening socket.
    #[serde(skip_serializing_if = "is_default")]
    pub socket: SocketOptions,
    /// The peers whose PROXY header is trusted. `None` trusts every peer.
    /// See [`Port::proxy_protocol_peers`](crate::Port::proxy_protocol_peers).
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_protocol_peers: Option<Arc<ClientNetworks>>,
    /// Limits of connections.
    #[serde(skip_serializing_if = "is_default")]
    pub connection: ClientConnectionOptions,
    /// Timeouts.
    #[serde(skip_serializing_if = "is_default")]
    pub timeouts: ClientTimeouts,
    /// TLS settings beyond those of [`TlsServer`](crate::TlsServer).
    #[serde(skip_serializing_if = "is_default")]
    pub tls: ClientTlsOptions,
    /// How the client's address is determined.
    #[serde(skip_serializing_if = "is_default")]
    pub client_ip: ClientIpDetection,
    /// How the scheme that the client used is determined.
    #[serde(skip_serializing_if = "is_default")]
    pub scheme: SchemeDetection,
    /// Derives the scheme from the port in the PROXY header. A trusted proxy's `X-Forwarded-Proto` takes precedence.
    #[serde(skip_serializing_if = "is_default")]
    pub scheme_ports: Option<SchemePorts>,
    /// Handling of headers.
    #[serde(skip_serializing_if = "is_default")]
    pub headers: ClientHeaderOptions,
    /// Normalization of paths.
    #[serde(skip_serializing_if = "is_default")]
    pub path: PathOptions,
    /// HTTP/1 settings.
    #[serde(skip_serializing_if = "is_default")]
    pub http1: Http1Options,
    /// HTTP/2 settings.
    #[serde(skip_serializing_if = "is_default")]
    pub http2: Http2Options,
    /// The port that `Alt-Svc` names for HTTP/3. `None` names the port that the listener binds.
    #[serde(skip_serializing_if = "is_default")]
    pub http3_advertised_port: Option<u16>,
    /// Requests for exactly this path get an empty 200 before any filter or route, or 503 while the proxy drains.
    #[serde(skip_serializing_if = "is_default")]
    pub health_check_path: Option<Arc<str>>,
    /// Whether gRPC-Web requests are translated to gRPC.
    #[serde(skip_serializing_if = "is_default")]
    pub grpc_web: bool,
    /// Whether the `:scheme` sent to a backend is `https` or `http` according to whether the backend connection uses
    /// TLS. Otherwise the backend gets the scheme that the client used.
    #[serde(skip_serializing_if = "is_default")]
    pub scheme_matches_backend: bool,
    /// Which policies these settings came from.
    #[serde(skip_serializing_if = "is_default")]
    pub effective_policy: Option<Arc<EffectivePolicy>>,
}
