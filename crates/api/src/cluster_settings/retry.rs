//! Retry policies.

use serde_json::json;

use crate::{
    duration::Duration,
    schema::{object, open_enum},
};

object! {
    /// When a request is retried, and how often.
    #[derive(Eq)]
    pub struct Retry {
        /// The maximum number of retries; 2 by default.
        pub num_retries as "numRetries": Option<u32> [.min(0)] = json!(2),
        /// The number of attempts at endpoints of one priority, before those of the next lower priority are tried.
        pub num_attempts_per_priority as "numAttemptsPerPriority": Option<i32>,
        /// The settings of each attempt.
        pub per_retry as "perRetry": Option<PerRetry>,
        /// The conditions that trigger a retry.
        pub retry_on as "retryOn": Option<RetryOn>,
    }
}

object! {
    /// The settings of each attempt.
    #[derive(Eq)]
    pub struct PerRetry {
        /// The timeout of an attempt.
        pub timeout: Option<Duration>,
        /// The backoff before a retry.
        pub back_off as "backOff": Option<BackOff>,
    }
}

object! {
    /// Exponential backoff.
    #[derive(Eq)]
    pub struct BackOff {
        /// The initial delay.
        pub base_interval as "baseInterval": Option<Duration>,
        /// The maximum delay.
        pub max_interval as "maxInterval": Option<Duration>,
    }
}

object! {
    /// The conditions that trigger a retry.
    #[derive(Eq)]
    pub struct RetryOn {
        /// Envoy's retry conditions.
        pub triggers: Vec<RetryTrigger>,
        /// Response statuses.
        pub http_status_codes as "httpStatusCodes": Vec<u16> [.range(100, 599).without_format()],
    }
}

open_enum! {
    /// Envoy's retry conditions.
    pub enum RetryTrigger {
        /// Any status of 500 and above, or no response.
        ServerError = "5xx",
        /// 502, 503 and 504.
        GatewayError = "gateway-error",
        /// No response.
        Reset = "reset",
        /// No response, and nothing of the request was sent.
        ResetBeforeRequest = "reset-before-request",
        /// No connection.
        ConnectFailure = "connect-failure",
        /// 409.
        RetriableClientError = "retriable-4xx",
        /// The stream was refused.
        RefusedStream = "refused-stream",
        /// A status that is listed in `httpStatusCodes`.
        RetriableStatusCodes = "retriable-status-codes",
        /// gRPC's status 1.
        GrpcCancelled = "cancelled",
        /// gRPC's status 4.
        GrpcDeadlineExceeded = "deadline-exceeded",
        /// gRPC's status 13.
        GrpcInternal = "internal",
        /// gRPC's status 8.
        GrpcResourceExhausted = "resource-exhausted",
        /// gRPC's status 14.
        GrpcUnavailable = "unavailable",
    }
}
