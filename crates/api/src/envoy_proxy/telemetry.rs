//! Access logs, metrics and traces.

pub mod access_log;
pub mod metrics;
pub mod sinks;
pub mod tracing;

use crate::{
    cluster_settings::health_check::HealthCheckLog,
    schema::{object, open_enum},
};

object! {
    /// Access logs, metrics and traces.
    pub struct Telemetry {
        /// Access logs.
        pub access_log as "accessLog": Option<access_log::AccessLog>,
        /// The health check event log.
        pub health_check_log as "healthCheckLog": Option<HealthCheckLog>,
        /// Metrics.
        pub metrics: Option<metrics::Metrics>,
        /// Settings of the `x-request-id` header.
        pub request_id as "requestID": Option<RequestId>,
        /// Tracing.
        pub tracing: Option<tracing::Tracing>,
    }
}

object! {
    /// Settings of the `x-request-id` header.
    #[derive(Eq)]
    pub struct RequestId {
        /// How the ID interacts with tracing.
        pub tracing: Option<RequestIdTracing>,
    }
}

open_enum! {
    /// How the `x-request-id` interacts with tracing.
    pub enum RequestIdTracing {
        /// The ID records the trace decision, and is used for sampling.
        PackAndSample = "PackAndSample",
        /// The ID is used for sampling.
        Sample = "Sample",
        /// The ID records the trace decision.
        Pack = "Pack",
        /// The ID has no part in tracing.
        Disable = "Disable",
    }
}
