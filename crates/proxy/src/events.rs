//! The debug events that say why a connection was refused, drained or closed, downstream and upstream.
//!
//! `docs/reference/observability.md` lists them. A request that succeeds logs no event. Each event is logged by a
//! `#[cold]` function of its own. Written inline, its code and its fields would enlarge the hot functions and the futures
//! that log it.

use std::fmt::Display;
use std::net::SocketAddr;

use portcullis_model::{BindAddress, ListenerId};

use crate::reason::Reason;

/// Why a connection is drained or closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A cause that has a `Reason` of its own, such as `client_closed` or the way in which an L4 session has ended.
    Code(Reason),
    IdleTimeout,
    KeepaliveTimeout,
    MaxDuration,
    MaxRequests,
    /// The connection had no request, and was closed under overload to free its resources for others.
    Evicted,
    /// The proxy is shutting down, or has handed over to a new process.
    Drain,
    /// The connection has finished its streams after a GOAWAY.
    Drained,
    /// The peer has sent a GOAWAY.
    Goaway,
    ProtocolError,
    /// An enlarged flow-control window is no longer used. It cannot shrink, so only closing frees its reserved memory.
    WindowIdle,
    /// The port or the TLS settings of the connection have changed.
    ConfigurationChanged,
    /// The client's certificate is no longer trusted.
    CertificateRevoked,
    /// An HTTP/1 client has asked us to close, or the response has no length and ends with the connection.
    NoKeepAlive,
    /// An HTTP/1 response was complete before the whole request body had been read.
    UnreadRequestBody,
    /// The tunnel of an upgraded HTTP/1 connection has ended.
    TunnelClosed,
    /// A PROXY protocol header has arrived on a port that expects none.
    UnexpectedProxyHeader,
    /// The endpoint has closed the connection, or has sent data while it was idle.
    EndpointClosed,
    /// The endpoint leaves too much of an HTTP/2 connection unread.
    EndpointNotReading,
    /// The endpoint's DNS name no longer has the connection's address.
    DnsChanged,
    /// The pool has its maximum of idle connections.
    PoolFull,
    /// The connection was given up because other requests wait at a circuit breaker's limit on connections.
    CircuitBreaker,
}

impl Cause {
    /// The value of an event's `reason` field.
    fn as_str(self) -> &'static str {
        match self {
            Cause::Code(reason) => reason.as_str(),
            Cause::IdleTimeout => "idle_timeout",
            Cause::KeepaliveTimeout => "keepalive_timeout",
            Cause::MaxDuration => "max_duration",
            Cause::MaxRequests => "max_requests",
            Cause::Evicted => "evicted",
            Cause::Drain => "drain",
            Cause::Drained => "drained",
            Cause::Goaway => "goaway",
            Cause::ProtocolError => "protocol_error",
            Cause::WindowIdle => "window_idle",
            Cause::ConfigurationChanged => "configuration_changed",
            Cause::CertificateRevoked => "certificate_revoked",
            Cause::NoKeepAlive => "no_keep_alive",
            Cause::UnreadRequestBody => "unread_request_body",
            Cause::TunnelClosed => "tunnel_closed",
            Cause::UnexpectedProxyHeader => "unexpected_proxy_header",
            Cause::EndpointClosed => "endpoint_closed",
            Cause::EndpointNotReading => "endpoint_not_reading",
            Cause::DnsChanged => "dns_changed",
            Cause::PoolFull => "pool_full",
            Cause::CircuitBreaker => "circuit_breaker",
        }
    }
}

/// The fields that identify a downstream connection in its events.
#[derive(Clone, Copy)]
pub(crate) struct DownstreamConnection<'a> {
    pub(crate) client: &'a SocketAddr,
    /// The port that accepted the connection.
    pub(crate) address: &'a BindAddress,
    /// `http1`, `http2`, `http3`, `tcp`, `tls` or `udp`.
    pub(crate) protocol: &'static str,
}

impl DownstreamConnection<'_> {
    /// Logs the first GOAWAY of a connection.
    #[cold]
    pub(crate) fn draining(self, cause: Cause) {
        tracing::debug!(
            client = %self.client,
            port = self.address.port,
            protocol = %self.protocol,
            reason = %cause.as_str(),
            "downstream connection draining"
        );
    }

    /// Logs the end of a connection. `cause` is only called if the event is enabled.
    #[cold]
    pub(crate) fn closed(self, error: Option<&dyn Display>, cause: impl FnOnce() -> Cause) {
        tracing::debug!(
            client = %self.client,
            port = self.address.port,
            protocol = %self.protocol,
            reason = %cause().as_str(),
            error = error.map(ToString::to_string),
            "downstream connection closed"
        );
    }
}

/// Logs a connection or UDP flow that ends before it can carry traffic.
#[cold]
pub(crate) fn downstream_refused(client: SocketAddr, port: u16, reason: Reason) {
    tracing::debug!(%client, port, reason = %reason.as_str(), "downstream connection refused");
}

/// Logs what a TLS handshake has selected, over TCP or QUIC. `alpn` is `None` if none was negotiated.
#[cold]
pub(crate) fn tls_completed(
    client: &SocketAddr,
    listener: &ListenerId,
    server_name: Option<&str>,
    alpn: Option<&str>,
) {
    tracing::debug!(%client, %listener, server_name, alpn = alpn.map(display), "TLS handshake completed");
}

/// Logs a ClientHello for which there is no listener, or whose `listener` has no usable certificate.
#[cold]
pub(crate) fn tls_rejected(listener: Option<&ListenerId>, server_name: Option<&str>, reason: Reason) {
    tracing::debug!(
        listener = listener.map(display),
        server_name,
        reason = %reason.as_str(),
        "TLS handshake rejected"
    );
}

/// Logs that a QUIC client must prove its address before its handshake starts.
#[cold]
pub(crate) fn quic_retry(client: SocketAddr, port: u16) {
    tracing::debug!(%client, port, "QUIC Retry sent");
}

/// Logs quinn's error for a failed handshake. It may hold text from the client.
#[cold]
pub(crate) fn quic_handshake_failed(error: &dyn Display) {
    tracing::debug!(error = error.to_string(), "QUIC handshake failed");
}

/// Logs a new connection to an endpoint.
#[cold]
pub(crate) fn upstream_opened(endpoint: &str, is_tls: bool) {
    tracing::debug!(%endpoint, tls = is_tls, "upstream connection opened");
}

/// Logs a failed connect. `error` returns the system's or TLS's error, and is only called if the event is enabled.
#[cold]
pub(crate) fn upstream_failed(endpoint: &str, reason: Reason, error: impl FnOnce() -> Option<String>) {
    tracing::debug!(%endpoint, reason = %reason.as_str(), error = error(), "upstream connection failed");
}

/// Logs that an HTTP/2 connection leaves its pool. Its open streams continue.
#[cold]
pub(crate) fn upstream_draining(endpoint: &str, cause: impl FnOnce() -> Cause) {
    tracing::debug!(%endpoint, reason = %cause().as_str(), "upstream connection draining");
}

/// Logs the end of a pooled connection. `cause` is only called if the event is enabled.
#[cold]
pub(crate) fn upstream_closed(endpoint: &str, cause: impl FnOnce() -> Cause) {
    tracing::debug!(%endpoint, reason = %cause().as_str(), "upstream connection closed");
}

/// Logs that a worker gives up its connections to an endpoint, because the backend no longer has that endpoint.
#[cold]
pub(crate) fn upstream_pool_removed(endpoint: &str) {
    tracing::debug!(%endpoint, "upstream connection pool removed");
}
