//! Types shared by all telemetry sinks.

use std::sync::Arc;

pub use crate::backend_cluster::{ClusterBackendRef as SinkBackend, SingleBackendRef as SinkBackendRef};
use crate::{header::HeaderName, schema::object};

object! {
    /// A header that is added to the requests to a collector. A custom response uses this type for its headers too.
    #[derive(Eq)]
    pub struct SinkHeader {
        /// The name of the header.
        pub name: HeaderName,
        /// The value of the header.
        pub value: Arc<str> [.lengths(1, 4096)],
    }
}
