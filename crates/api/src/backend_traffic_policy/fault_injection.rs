//! Fault injection.

use serde_json::json;

use crate::{cel::backend_traffic as rules, duration::Duration, schema::object};

object! {
    /// Injects delays and errors.
    pub struct FaultInjection {
        /// Delays requests.
        pub delay: Option<FaultDelay>,
        /// Fails requests.
        pub abort: Option<FaultAbort>,
    }
    rules &[&rules::SOME_FAULT]
}

object! {
    /// Delays a share of requests.
    pub struct FaultDelay {
        /// The delay.
        pub fixed_delay as "fixedDelay": Duration,
        /// The percentage of requests. The CRD accepts any number.
        pub percentage: f64 = json!(100),
    }
}

object! {
    /// Fails a share of requests, with exactly one of the two statuses.
    pub struct FaultAbort {
        /// The HTTP status.
        pub http_status as "httpStatus": Option<u16> [.range(200, 600)],
        /// The gRPC status.
        pub grpc_status as "grpcStatus": Option<u16> [.range(0, 16)],
        /// The percentage of requests. The CRD accepts any number.
        pub percentage: f64 = json!(100),
    }
    rules rules::FAULT_ABORT
}
