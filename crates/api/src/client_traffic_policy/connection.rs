//! Client connections: limits, timeouts and the PROXY protocol.

use serde_json::json;

use crate::{cel::client_traffic as rules, duration::Duration, quantity::ByteQuantity, schema::object};

object! {
    /// Connection and buffer limits.
    #[derive(Eq)]
    pub struct ClientConnection {
        /// Limits on the number and the lifetime of connections.
        pub connection_limit as "connectionLimit": Option<ConnectionLimit>,
        /// The soft limit on a connection's buffers, in bytes.
        pub buffer_limit as "bufferLimit": Option<ByteQuantity>,
        /// The size of the kernel's socket buffers, in bytes.
        pub socket_buffer_limit as "socketBufferLimit": Option<ByteQuantity>,
        /// The maximum number of connections accepted at once; 0 is unlimited.
        pub max_accept_per_socket_event as "maxAcceptPerSocketEvent": Option<i32> = json!(1),
    }
}

object! {
    /// Limits on the number and the lifetime of connections.
    #[derive(Eq)]
    pub struct ConnectionLimit {
        /// The maximum number of concurrent connections.
        pub value: Option<u64> [.min(1)],
        /// The delay before a connection over the limit is closed.
        pub close_delay as "closeDelay": Option<Duration>,
        /// The maximum lifetime of a connection.
        pub max_connection_duration as "maxConnectionDuration": Option<Duration>,
        /// The maximum random addition to `maxConnectionDuration`, as a percentage of that duration.
        pub max_connection_duration_jitter as "maxConnectionDurationJitter": Option<u32> [.range(0, 100)],
        /// The number of requests after which a connection is closed.
        pub max_requests_per_connection as "maxRequestsPerConnection": Option<i32>,
        /// The maximum duration of a request and its response.
        pub max_stream_duration as "maxStreamDuration": Option<Duration>,
    }
    rules &[&rules::CLOSE_DELAY_NEEDS_LIMIT, &rules::JITTER_NEEDS_DURATION]
}

object! {
    /// Expects a PROXY protocol header on each connection.
    #[derive(Eq)]
    pub struct ClientProxyProtocol {
        /// Whether connections without the header are accepted too.
        pub optional: Option<bool>,
        /// Sets `X-Forwarded-Proto` according to the destination port in the PROXY protocol header.
        pub forward_proto_config as "forwardProtoConfig": Option<ForwardProtoConfig>,
    }
}

object! {
    /// The schemes that the destination ports in PROXY headers stand for.
    #[derive(Eq)]
    pub struct ForwardProtoConfig {
        /// The ports that mean `https`.
        pub https_destination_ports as "httpsDestinationPorts":
            Vec<i32> [.items(1, 16).item_rules(&[&rules::PORT_RANGE])],
        /// The ports that mean `http`.
        pub http_destination_ports as "httpDestinationPorts":
            Vec<i32> [.items(1, 16).item_rules(&[&rules::PORT_RANGE])],
    }
    rules &[&rules::SOME_DESTINATION_PORT, &rules::ONE_SCHEME_PER_PORT]
}

object! {
    /// Client timeouts.
    #[derive(Eq)]
    pub struct ClientTimeouts {
        /// HTTP timeouts.
        pub http: Option<ClientHttpTimeouts>,
        /// TCP timeouts.
        pub tcp: Option<ClientTcpTimeouts>,
    }
}

object! {
    /// Client HTTP timeouts.
    #[derive(Eq)]
    pub struct ClientHttpTimeouts {
        /// How long a connection may have no requests.
        pub idle_timeout as "idleTimeout": Option<Duration>,
        /// The time allowed to receive a request's headers.
        pub request_headers_received_timeout as "requestHeadersReceivedTimeout": Option<Duration>,
        /// The time allowed to receive a whole request.
        pub request_received_timeout as "requestReceivedTimeout": Option<Duration>,
        /// How long a stream may be idle.
        pub stream_idle_timeout as "streamIdleTimeout": Option<Duration>,
    }
}

object! {
    /// Client TCP timeouts.
    #[derive(Eq)]
    pub struct ClientTcpTimeouts {
        /// The time allowed for the PROXY protocol header and the TLS ClientHello.
        pub connection_inspection_timeout as "connectionInspectionTimeout": Option<Duration>,
        /// How long a connection may carry no bytes.
        pub idle_timeout as "idleTimeout": Option<Duration>,
        /// The time allowed for the TLS handshake.
        pub tls_handshake_timeout as "tlsHandshakeTimeout": Option<Duration>,
    }
}
