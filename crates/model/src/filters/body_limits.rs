//! Limits on the size and the speed of bodies.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Receives the whole request body before the request is forwarded.
///
/// Source: `BackendTrafficPolicy.spec.requestBuffer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestBuffer {
    /// Requests with a larger body, in bytes, get 413.
    pub limit: u32,
}

/// Limits the size of a request body, which is not buffered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BodyLimit {
    /// Requests with a larger body, in bytes, get 413. At least 1.
    pub limit: u64,
}

/// Slows bodies down. All requests of a rule in one proxy share each limit.
///
/// Source: `BackendTrafficPolicy.spec.bandwidthLimit`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BandwidthLimit {
    /// The limit for request bodies, in KiB per second; at least 1.
    pub request: Option<u64>,
    /// The limit for response bodies, in KiB per second; at least 1.
    pub response: Option<u64>,
    /// If set, delays are reported in response trailers whose names have this prefix, which may be empty.
    pub trailer_prefix: Option<Arc<str>>,
}
