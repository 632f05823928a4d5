//! Upstream connections: buffers, HTTP versions, keepalive and the PROXY protocol. ClientTrafficPolicy reuses
//! `Http2Settings` and `TcpKeepalive` for client connections.

use std::sync::Arc;

use crate::{
    cel::cluster_settings as rules,
    duration::Duration,
    quantity::ByteQuantity,
    schema::{object, open_enum},
};

object! {
    /// Buffer limits and preconnecting.
    #[derive(Eq)]
    pub struct BackendConnection {
        /// The soft limit on a connection's buffers, in bytes.
        pub buffer_limit as "bufferLimit": Option<ByteQuantity>,
        /// The size of the kernel's socket buffers, in bytes.
        pub socket_buffer_limit as "socketBufferLimit": Option<ByteQuantity>,
        /// Opens connections before they are needed.
        pub preconnect: Option<Preconnect>,
    }
}

object! {
    /// How many connections to keep open, as a percentage of those needed.
    #[derive(Eq)]
    pub struct Preconnect {
        /// The percentage for each endpoint on its own. 150 keeps three connections open for every two in use.
        pub per_endpoint_percent as "perEndpointPercent": Option<u32> [.range(100, 300)],
        /// The percentage across all endpoints. The spare connections go to those that the load balancer would pick next.
        pub predictive_percent as "predictivePercent": Option<u32> [.min(100)],
    }
}

object! {
    /// Upstream HTTP/1 settings.
    #[derive(Eq)]
    pub struct BackendHttp1Settings {
        /// Whether trailers are forwarded.
        pub enable_trailers as "enableTrailers": Option<bool>,
        /// Whether header names keep their case.
        pub preserve_header_case as "preserveHeaderCase": Option<bool>,
    }
}

object! {
    /// Upstream HTTP/3 settings.
    #[derive(Eq)]
    pub struct BackendHttp3Settings {
        /// When HTTP/3 is used; `Auto` if absent.
        pub mode: Option<BackendHttp3Mode>,
    }
}

open_enum! {
    /// When a backend is reached over HTTP/3.
    pub enum BackendHttp3Mode {
        /// Once the backend has advertised HTTP/3 with `Alt-Svc`.
        Auto = "Auto",
        /// Always, without falling back to TCP.
        Always = "Always",
    }
}

object! {
    /// HTTP/2 settings, for connections to backends or from clients.
    #[derive(Eq)]
    pub struct Http2Settings {
        /// Keepalive pings.
        pub connection_keepalive as "connectionKeepalive": Option<Http2Keepalive>,
        /// The initial flow-control window of a connection, in bytes.
        pub initial_connection_window_size as "initialConnectionWindowSize": Option<ByteQuantity>,
        /// The initial flow-control window of a stream, in bytes.
        pub initial_stream_window_size as "initialStreamWindowSize": Option<ByteQuantity>,
        /// The maximum number of concurrent streams per connection.
        pub max_concurrent_streams as "maxConcurrentStreams": Option<u32> [.range(1, 2_147_483_647)],
        /// Whether an invalid message terminates its stream or its connection. The CRD accepts any string.
        pub on_invalid_message as "onInvalidMessage": Option<Arc<str>>,
    }
}

object! {
    /// HTTP/2 keepalive pings.
    #[derive(Eq)]
    pub struct Http2Keepalive {
        /// If a connection has been idle for this long, it is checked with a ping before the next request uses it.
        pub idle_interval as "idleInterval": Option<Duration>,
        /// The interval between pings.
        pub interval: Option<Duration>,
        /// The jitter, as a percentage of the interval.
        pub interval_jitter as "intervalJitter": Option<u32> [.range(0, 100)],
        /// The time allowed for the acknowledgement.
        pub timeout: Option<Duration>,
    }
    rules rules::HTTP2_KEEPALIVE
}

object! {
    /// Sends the client's address to backends with the PROXY protocol.
    #[derive(Eq)]
    pub struct ProxyProtocol {
        /// The protocol's version.
        pub version: ProxyProtocolVersion,
    }
}

open_enum! {
    /// Versions of the PROXY protocol.
    pub enum ProxyProtocolVersion {
        /// The text format.
        V1 = "V1",
        /// The binary format.
        V2 = "V2",
    }
}

object! {
    /// TCP keepalive settings.
    #[derive(Eq)]
    pub struct TcpKeepalive {
        /// The number of unanswered probes after which the connection is closed.
        pub probes: Option<i32>,
        /// How long a connection is idle before the first probe.
        pub idle_time as "idleTime": Option<Duration>,
        /// The time between probes.
        pub interval: Option<Duration>,
    }
}
