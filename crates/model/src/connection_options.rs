//! Settings that apply to connections in both directions: from clients and to backends.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;

/// TCP keepalive. Unset values are the operating system's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TcpKeepalive {
    /// The idle time before the first probe.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub idle_time: Option<Duration>,
    /// The time between probes.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub interval: Option<Duration>,
    /// The number of unanswered probes after which the connection is closed.
    #[serde(skip_serializing_if = "is_default")]
    pub probes: Option<u32>,
}

/// HTTP/2 settings. Unset values are the engine's defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Http2Options {
    /// The initial flow-control window of a stream, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub stream_window: Option<u32>,
    /// The initial flow-control window of a connection, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub connection_window: Option<u32>,
    /// The most concurrent streams per connection.
    #[serde(skip_serializing_if = "is_default")]
    pub max_streams: Option<u32>,
    /// Whether a malformed message closes its connection (`true`) or only resets its stream.
    #[serde(skip_serializing_if = "is_default")]
    pub close_on_invalid_message: Option<bool>,
    /// Keepalive with PING frames.
    #[serde(skip_serializing_if = "is_default")]
    pub keepalive: Option<Http2Keepalive>,
}

/// HTTP/2 keepalive with PING frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Http2Keepalive {
    /// The time between PINGs.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub interval: Option<Duration>,
    /// The random addition to each interval, in percent.
    #[serde(skip_serializing_if = "is_default")]
    pub jitter_percent: Option<u32>,
    /// The idle time after which a connection is checked before it is used again.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub idle_interval: Option<Duration>,
    /// The time to wait for a reply before the connection is closed.
    #[serde(with = "crate::serial::time::optional", skip_serializing_if = "is_default")]
    pub timeout: Option<Duration>,
}
