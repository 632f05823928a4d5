//! Settings of connections to endpoints, and of DNS resolution.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::TcpKeepalive;
use crate::serial::is_default;

/// Settings of connections to endpoints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UpstreamConnectionOptions {
    /// How long an HTTP connection may have no requests. Zero is unlimited.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub idle_timeout: Option<Duration>,
    /// The age after which an HTTP connection gets no new requests. Zero is unlimited.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub max_duration: Option<Duration>,
    /// The number of requests after which a connection is closed. Zero is unlimited.
    #[serde(skip_serializing_if = "is_default")]
    pub max_requests: Option<u32>,
    /// The size of a connection's buffers in the proxy, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub buffer_bytes: Option<u32>,
    /// The size of a connection's buffers in the kernel, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub socket_buffer_bytes: Option<u32>,
    /// Connections that are opened ahead of demand.
    #[serde(skip_serializing_if = "is_default")]
    pub preconnect: Preconnect,
    /// TCP keepalive.
    #[serde(skip_serializing_if = "is_default")]
    pub tcp_keepalive: Option<TcpKeepalive>,
    /// If set, each connection starts with a PROXY header, and so serves one client only.
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_protocol: Option<ProxyProtocolVersion>,
}

/// HTTP/1 settings towards endpoints. An unset value is taken from the listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UpstreamHttp1Options {
    /// Whether trailers are forwarded.
    #[serde(skip_serializing_if = "is_default")]
    pub trailers: Option<bool>,
    /// Whether header names keep their case.
    #[serde(skip_serializing_if = "is_default")]
    pub preserve_header_case: Option<bool>,
}

/// How many connections are kept open ahead of demand. With 150 %, there are three connections for every two that
/// active requests need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Preconnect {
    /// The percentage for each endpoint.
    #[serde(skip_serializing_if = "is_default")]
    pub per_endpoint_percent: Option<u32>,
    /// The percentage for the whole cluster. The extra connections go to the endpoints that will be selected next.
    #[serde(skip_serializing_if = "is_default")]
    pub predictive_percent: Option<u32>,
}

/// A version of the PROXY protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ProxyProtocolVersion {
    /// Text.
    V1,
    /// Binary.
    V2,
}

/// How endpoint names are resolved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DnsOptions {
    /// The time between lookups if the TTL is not used.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub refresh_rate: Option<Duration>,
    /// Whether a record's TTL is ignored.
    #[serde(skip_serializing_if = "is_default")]
    pub ignore_ttl: bool,
    /// The address families to use.
    #[serde(skip_serializing_if = "is_default")]
    pub family: Option<DnsFamily>,
}

/// The address families that a name resolves to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum DnsFamily {
    /// IPv4 only.
    Ipv4,
    /// IPv6 only.
    Ipv6,
    /// IPv4 if there is any, or else IPv6.
    Ipv4Preferred,
    /// IPv6 if there is any, or else IPv4.
    Ipv6Preferred,
    /// Both.
    Both,
}
