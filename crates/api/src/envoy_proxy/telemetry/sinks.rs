//! Types shared by all telemetry sinks.

use std::sync::Arc;

pub use crate::backend_cluster::{ClusterBackendRef as SinkBackend, SingleBackendRef as SinkBackendRef};
use crate::{header::HeaderName, schema::object};

object! {
    /// An additional request header.
    #[derive(Eq)]
    pub struct SinkHeader {
        /// Its name.
        pub name: HeaderName,
        /// Its value.
        pub value: Arc<str> [.lengths(1, 4096)],
    }
}
