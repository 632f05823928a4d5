//! Active health checks and outlier detection.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;

/// An active health check of each endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthCheck {
    /// What is sent and expected.
    pub probe: Probe,
    /// The time between checks.
    #[serde(with = "crate::serial::time")]
    pub interval: Duration,
    /// The time allowed for one check.
    #[serde(with = "crate::serial::time")]
    pub timeout: Duration,
    /// The maximum random delay of the first check.
    #[serde(with = "crate::serial::time::optional")]
    pub initial_jitter: Option<Duration>,
    /// The consecutive successes that make an endpoint healthy.
    pub healthy_threshold: u32,
    /// The number of consecutive failures that make an endpoint unhealthy. An unexpected HTTP status makes it unhealthy
    /// at once, unless the status is among the probe's `retriable_statuses`.
    pub unhealthy_threshold: u32,
    /// The port to check, if it is not the endpoint's.
    pub port: Option<u16>,
    /// Where results are logged.
    pub log: Option<HealthCheckLog>,
    /// Whether each check must have a connection of its own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub closes_connections: bool,
}

/// The protocol of a health check.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Probe {
    /// An HTTP request.
    Http(HttpProbe),
    /// A TCP connection.
    Tcp {
        /// The bytes to send, possibly none.
        send: Vec<u8>,
        /// The bytes that the reply must contain, possibly none.
        receive: Vec<u8>,
    },
    /// `grpc.health.v1.Health/Check`.
    Grpc {
        /// The service to ask about. Empty means the whole server.
        service: Arc<str>,
        /// The `:authority`, if it is not the engine's default.
        #[serde(default, skip_serializing_if = "is_default")]
        authority: Option<Arc<str>>,
    },
}

/// The request and the expected response of an HTTP health check.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HttpProbe {
    /// The Host header. `None` uses the endpoint's hostname, or else `default_host`.
    pub host: Option<Arc<str>>,
    /// The Host header for endpoints without a hostname.
    pub default_host: Arc<str>,
    /// The method.
    pub method: Arc<str>,
    /// The path and query.
    pub path: Arc<str>,
    /// The request body, possibly empty.
    pub body: Vec<u8>,
    /// The statuses of a healthy endpoint. Never empty.
    pub expected_statuses: Vec<u16>,
    /// Statuses that count as one failure towards the unhealthy threshold. Any other unexpected status makes the endpoint
    /// unhealthy at once.
    pub retriable_statuses: Vec<u16>,
    /// The bytes that the response body must contain, possibly none.
    pub expected_body: Vec<u8>,
    /// The HTTP version, if it is not the cluster's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub version: Option<ProbeVersion>,
}

/// The HTTP version of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ProbeVersion {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2.
    Http2,
}

/// A log of health check results.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthCheckLog {
    /// The results that are logged. Never empty.
    pub events: Vec<HealthEvent>,
    /// The files that lines are appended to.
    pub files: Vec<Arc<str>>,
}

/// A result of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HealthEvent {
    /// Any failure.
    Failure,
    /// The first failure after a success.
    FailureSeriesStart,
    /// Any success.
    Success,
    /// A success that makes the endpoint healthy.
    HealthyTransition,
}

/// Ejects endpoints whose requests fail. A count of zero disables its condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OutlierDetection {
    /// How often endpoints whose ejection has expired are put back in service, and `failure_percentage` is evaluated.
    #[serde(with = "crate::serial::time")]
    pub interval: Duration,
    /// The duration of an ejection, multiplied by the number of consecutive ejections.
    #[serde(with = "crate::serial::time")]
    pub base_ejection_time: Duration,
    /// The maximum percentage of endpoints that are ejected at once.
    pub max_ejection_percent: u8,
    /// Whether one endpoint may be ejected regardless of that maximum.
    pub always_eject_one: bool,
    /// The consecutive 5xx responses that eject an endpoint.
    pub consecutive_5xx: u32,
    /// The consecutive 502, 503 and 504 responses that eject an endpoint.
    pub consecutive_gateway_errors: u32,
    /// The number of consecutive failed connections, resets and timeouts that eject an endpoint. With `None`, such
    /// failures are not counted separately. Each then counts as a 503 for the two conditions above.
    pub consecutive_local_failures: Option<u32>,
    /// The percentage of failed requests in one interval that ejects an endpoint.
    pub failure_percentage: Option<u8>,
}
