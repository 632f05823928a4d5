//! Limits that keep a backend from being overloaded. Each limit applies to one proxy as a whole, not to each of its
//! worker threads.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::SamplingFraction;

/// Limits on a cluster's concurrency. A request gets 503 if it exceeds a limit on requests. At a limit on connections, it
/// waits instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CircuitBreaker {
    /// The most connections to all endpoints together. Beyond that, requests wait for a connection.
    pub max_connections: u32,
    /// The most connections to one endpoint.
    pub max_connections_per_endpoint: Option<u32>,
    /// The most requests that wait for a connection.
    pub max_pending_requests: u32,
    /// The most active requests.
    pub max_requests: u32,
    /// The limit on active retries.
    pub retries: RetryLimit,
}

/// The limit on concurrent retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum RetryLimit {
    /// A fixed number of retries.
    Fixed(u32),
    /// A share of the active and pending requests.
    Proportional {
        /// The share.
        share: SamplingFraction,
        /// The number of concurrent retries that are always allowed.
        min_concurrency: u32,
    },
}

/// Limits retries to a share of the recent requests. A request whose retry is refused gets 503.
///
/// Source: `XBackendTrafficPolicy.spec.retryConstraint`, GEP-3388.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RetryBudget {
    /// The percentage of requests that may be retries.
    pub percent: u8,
    /// The period over which requests and retries are counted.
    #[serde(with = "crate::serial::time")]
    pub interval: Duration,
    /// This many retries per `min_interval` are always allowed.
    pub min_count: u32,
    /// The period of `min_count`.
    #[serde(with = "crate::serial::time")]
    pub min_interval: Duration,
}

/// Rejects requests with 503, with a probability that rises as the success rate falls.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AdmissionControl {
    /// The period over which requests are counted.
    #[serde(with = "crate::serial::time")]
    pub window: Duration,
    /// At this success rate or above, in percent, no request is rejected.
    pub min_success_percent: u8,
    /// How steeply the probability of rejection rises. With 1 it rises linearly.
    pub aggression: u32,
    /// Below this many requests per second, no request is rejected.
    pub min_request_rate: u32,
    /// The maximum probability of rejection, in percent.
    pub max_rejection_percent: u8,
    /// The HTTP statuses that count as success. Empty means all below 500.
    pub http_successes: Vec<u16>,
    /// The gRPC statuses that count as success. Empty means Envoy's default set.
    pub grpc_successes: Vec<u8>,
}
