//! Graceful shutdown of proxies.

use crate::{duration::Duration, schema::object};

object! {
    /// Graceful shutdown: the proxy fails its health check, then drains its connections.
    #[derive(Eq)]
    pub struct Shutdown {
        /// The maximum drain time; 60 s if absent.
        pub drain_timeout as "drainTimeout": Option<Duration>,
        /// The minimum drain time, so that new traffic stops arriving; 10 s if absent.
        pub min_drain_duration as "minDrainDuration": Option<Duration>,
        /// How long the health check keeps succeeding; 0 if absent.
        pub health_check_failure_delay as "healthCheckFailureDelay": Option<Duration>,
    }
}
