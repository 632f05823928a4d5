//! Fault injection.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::SamplingFraction;

/// Delays some requests, then aborts some. The two are sampled independently.
///
/// Source: `BackendTrafficPolicy.spec.faultInjection`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultInjection {
    /// The delay.
    pub delay: Option<FaultDelay>,
    /// The abort.
    pub abort: Option<FaultAbort>,
}

/// A delay before the request continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultDelay {
    /// The length of the delay.
    #[serde(with = "crate::serial::time")]
    pub duration: Duration,
    /// The fraction of requests that are delayed.
    pub share: SamplingFraction,
}

/// A local reply in place of the backend's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultAbort {
    /// The reply's status.
    pub status: AbortStatus,
    /// The fraction of requests that are aborted.
    pub share: SamplingFraction,
}

/// The status of an aborted request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AbortStatus {
    /// An HTTP status.
    Http(u16),
    /// A gRPC status.
    Grpc(u32),
}
