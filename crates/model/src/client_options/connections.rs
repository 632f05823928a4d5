//! Settings of a listener's socket and of client connections.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::TcpKeepalive;
use crate::serial::is_default;

/// Settings that apply to every connection of a port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SocketOptions {
    /// Whether connections start with a PROXY header. `None` turns the PROXY protocol off.
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_protocol: Option<ProxyProtocolMode>,
    /// TCP keepalive.
    #[serde(skip_serializing_if = "is_default")]
    pub tcp_keepalive: Option<TcpKeepalive>,
    /// The size of a connection's buffers in the proxy, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub buffer_bytes: Option<u32>,
    /// The size of a connection's buffers in the kernel, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub socket_buffer_bytes: Option<u32>,
    /// The most connections that are accepted in a row, before the proxy turns to other work. Zero is unlimited.
    #[serde(skip_serializing_if = "is_default")]
    pub max_accepts_per_event: Option<u32>,
    /// The time allowed for the PROXY header and the ClientHello.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub inspection_timeout: Option<Duration>,
}

/// Whether the PROXY header (version 1 or 2) may be absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ProxyProtocolMode {
    /// Connections without a PROXY header are closed.
    Required,
    /// Connections without a PROXY header are served too.
    Optional,
}

/// Limits of a listener's connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientConnectionOptions {
    /// The most open connections per proxy. Further connections are closed.
    #[serde(skip_serializing_if = "is_default")]
    pub max_connections: Option<u64>,
    /// How long a connection beyond `max_connections` is held before it is closed.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub close_delay: Option<Duration>,
    /// The age at which a connection is drained.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub max_duration: Option<Duration>,
    /// Each connection adds a random time to `max_duration`. This is the most that it adds, in percent of `max_duration`.
    #[serde(skip_serializing_if = "is_default")]
    pub max_duration_jitter_percent: Option<u32>,
    /// The number of requests after which a connection is drained.
    #[serde(skip_serializing_if = "is_default")]
    pub max_requests: Option<u32>,
    /// The maximum duration of a request.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub max_stream_duration: Option<Duration>,
    /// The maximum size of a request's head, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub max_head_bytes: Option<u32>,
}

/// Timeouts for clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientTimeouts {
    /// How long an HTTP connection may stay open without requests.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub http_idle: Option<Duration>,
    /// The time allowed for receiving a request's head.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub request_head: Option<Duration>,
    /// The time allowed for receiving a whole request, unless its response starts first. On expiry the client gets 408.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub request_received: Option<Duration>,
    /// How long a request may pass no data in either direction.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub stream_idle: Option<Duration>,
    /// How long an L4 connection may pass no data in either direction.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub tcp_idle: Option<Duration>,
    /// The time allowed for the TLS handshake.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub tls_handshake: Option<Duration>,
}

/// TLS session resumption and fingerprints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientTlsOptions {
    /// The kinds of resumption that are allowed.
    #[serde(skip_serializing_if = "is_default")]
    pub resumption: Option<SessionResumption>,
    /// Whether `%TLS_JA3_FINGERPRINT%` is computed.
    #[serde(skip_serializing_if = "is_default")]
    pub ja3: bool,
    /// Whether `%TLS_JA4_FINGERPRINT%` is computed.
    #[serde(skip_serializing_if = "is_default")]
    pub ja4: bool,
}

/// The kinds of TLS session resumption.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SessionResumption {
    /// Whether sessions are resumed by session ID, from a cache in the proxy.
    #[serde(skip_serializing_if = "is_default")]
    pub stateful: bool,
    /// Whether sessions are resumed by session ticket.
    #[serde(skip_serializing_if = "is_default")]
    pub stateless: bool,
}
