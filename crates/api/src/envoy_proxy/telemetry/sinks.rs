//! Types shared by all telemetry sinks: the destinations of access logs, metrics and traces.

use std::sync::Arc;

pub use crate::backend_cluster::{ClusterBackendRef as SinkBackend, SingleBackendRef as SinkBackendRef};
use crate::{header::HeaderName, schema::object};

object! {
    /// A header to add to the requests to a collector. Custom responses and ClientTrafficPolicy reuse the type.
    #[derive(Eq)]
    pub struct SinkHeader {
        /// The name of the header.
        pub name: HeaderName,
        /// The value of the header.
        pub value: Arc<str> [.lengths(1, 4096)],
    }
}
