//! [`ClusterSettings`]: the settings for upstream connections and requests.
//!
//! Several Envoy Gateway kinds share this block. See [`load_balancer`], [`health_check`], [`retry`] and
//! [`connections`].
//!
//! In `object!`, `as "name"` gives a field's name in YAML, `[...]` its validation, and `= ...` its default.
//! `.without_format()` marks an integer that has no `format: int32` in the CRD.

pub mod connections;
pub mod health_check;
pub mod load_balancer;
pub mod retry;

use serde_json::json;

use crate::{
    cel::cluster_settings as rules,
    cluster_settings::connections as conn,
    duration::Duration,
    http_filter::Fraction,
    schema::{object, open_enum},
};

object! {
    /// The settings for upstream connections and requests.
    pub struct ClusterSettings {
        /// Circuit breaker limits.
        pub circuit_breaker as "circuitBreaker": Option<CircuitBreaker>,
        /// Buffer limits and preconnecting.
        pub connection: Option<conn::BackendConnection>,
        /// DNS resolution of backend hostnames.
        pub dns: Option<Dns>,
        /// Active and passive health checks.
        pub health_check as "healthCheck": Option<health_check::HealthCheck>,
        /// Upstream HTTP/1 settings. If this block is present, HTTP/2 is not negotiated with the backend.
        pub http1: Option<conn::BackendHttp1Settings>,
        /// Upstream HTTP/2 settings.
        pub http2: Option<conn::Http2Settings>,
        /// Whether HTTP/3 is used.
        pub http3: Option<conn::BackendHttp3Settings>,
        /// The load balancing policy.
        pub load_balancer as "loadBalancer": Option<load_balancer::LoadBalancer>,
        /// Whether to send the PROXY protocol to backends.
        pub proxy_protocol as "proxyProtocol": Option<conn::ProxyProtocol>,
        /// The retry policy.
        pub retry: Option<retry::Retry>,
        /// TCP keepalive settings.
        pub tcp_keepalive as "tcpKeepalive": Option<conn::TcpKeepalive>,
        /// Timeouts.
        pub timeout: Option<Timeouts>,
    }
    rules rules::CLUSTER_SETTINGS
}

/// The maximum of Envoy's 32-bit limits.
const MAX_COUNT: i64 = 4_294_967_295;
/// The default of each circuit breaker limit.
const DEFAULT_LIMIT: u32 = 1024;

object! {
    /// Circuit breaker limits, beyond which requests are rejected.
    #[derive(Eq)]
    pub struct CircuitBreaker {
        /// The maximum number of connections to a backend.
        pub max_connections as "maxConnections":
            Option<u32> [.range(0, MAX_COUNT).without_format()] = json!(DEFAULT_LIMIT),
        /// The maximum number of requests waiting for a connection.
        pub max_pending_requests as "maxPendingRequests":
            Option<u32> [.range(0, MAX_COUNT).without_format()] = json!(DEFAULT_LIMIT),
        /// The maximum number of concurrent requests.
        pub max_parallel_requests as "maxParallelRequests":
            Option<u32> [.range(0, MAX_COUNT).without_format()] = json!(DEFAULT_LIMIT),
        /// The maximum number of concurrent retries.
        pub max_parallel_retries as "maxParallelRetries":
            Option<u32> [.range(0, MAX_COUNT).without_format()] = json!(DEFAULT_LIMIT),
        /// The number of requests after which a connection is closed. Unlimited if absent.
        pub max_requests_per_connection as "maxRequestsPerConnection":
            Option<u32> [.range(0, MAX_COUNT).without_format()],
        /// Limits for each endpoint.
        pub per_endpoint as "perEndpoint": Option<PerEndpointLimits>,
        /// Limits retries to a share of the active requests.
        pub retry_budget as "retryBudget": Option<RetryBudget>,
    }
}

object! {
    /// Limits for each endpoint.
    #[derive(Eq)]
    pub struct PerEndpointLimits {
        /// The maximum number of connections to one endpoint.
        pub max_connections as "maxConnections":
            Option<u32> [.range(0, MAX_COUNT).without_format()] = json!(DEFAULT_LIMIT),
    }
}

object! {
    /// Limits retries to a share of the active requests.
    #[derive(Eq)]
    pub struct RetryBudget {
        /// The share of the active requests that may be retries.
        pub percent: Fraction,
        /// The number of concurrent retries that is always allowed.
        pub min_retry_concurrency as "minRetryConcurrency": Option<i32>,
    }
}

object! {
    /// DNS resolution of backend hostnames.
    #[derive(Eq)]
    pub struct Dns {
        /// The refresh interval, unless the TTL is used.
        pub dns_refresh_rate as "dnsRefreshRate": Option<Duration>,
        /// The address families to resolve.
        pub lookup_family as "lookupFamily": Option<DnsLookupFamily>,
        /// Whether a record's TTL sets the refresh interval.
        pub respect_dns_ttl as "respectDnsTtl": Option<bool>,
    }
}

open_enum! {
    /// The address families to resolve.
    pub enum DnsLookupFamily {
        /// IPv4 only.
        Ipv4 = "IPv4",
        /// IPv6 only.
        Ipv6 = "IPv6",
        /// IPv4, falling back to IPv6.
        Ipv4Preferred = "IPv4Preferred",
        /// IPv6, falling back to IPv4.
        Ipv6Preferred = "IPv6Preferred",
        /// Both.
        Ipv4AndIpv6 = "IPv4AndIPv6",
    }
}

object! {
    /// Upstream timeouts.
    #[derive(Eq)]
    pub struct Timeouts {
        /// HTTP timeouts.
        pub http: Option<HttpTimeouts>,
        /// TCP timeouts.
        pub tcp: Option<TcpTimeouts>,
    }
}

object! {
    /// Upstream HTTP timeouts.
    #[derive(Eq)]
    pub struct HttpTimeouts {
        /// How long a connection may have no requests.
        pub connection_idle_timeout as "connectionIdleTimeout": Option<Duration>,
        /// The maximum lifetime of a connection.
        pub max_connection_duration as "maxConnectionDuration": Option<Duration>,
        /// The maximum duration of a request and its response.
        pub max_stream_duration as "maxStreamDuration": Option<Duration>,
        /// The time allowed for the response, from the end of the request.
        pub request_timeout as "requestTimeout": Option<Duration>,
        /// How long a stream may be idle.
        pub stream_idle_timeout as "streamIdleTimeout": Option<Duration>,
    }
}

object! {
    /// Upstream TCP timeouts.
    #[derive(Eq)]
    pub struct TcpTimeouts {
        /// The time allowed to connect.
        pub connect_timeout as "connectTimeout": Option<Duration>,
    }
}
