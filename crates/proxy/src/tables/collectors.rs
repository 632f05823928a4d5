//! The channels over which logs, traces and metrics are exported to OpenTelemetry (OTLP) collectors.

use portcullis_filters::grpc;
use portcullis_http1::RequestHead;
use portcullis_telemetry::{CapturePlan, ExportTarget};

use super::Clusters;
use super::rule::Backend;
use crate::upstream::GatewayTls;

/// What a port captures for its logs and traces.
pub(crate) type PortLogs = CapturePlan<ExportChannel>;
/// The collectors of a configuration.
pub(crate) type Sinks = portcullis_telemetry::Sinks<ExportChannel>;

/// A collector's backend, and the head of every export call to it.
#[derive(Debug)]
pub(crate) struct ExportChannel {
    pub(crate) backend: Backend,
    pub(crate) head: RequestHead,
}

impl ExportChannel {
    /// The channel to a collector. `None` if the target's headers do not form a valid request; the error is logged.
    pub(crate) fn open(target: &ExportTarget<'_>, clusters: &Clusters) -> Option<ExportChannel> {
        let origin = &target.cluster.endpoints.origin;
        let headers = target.headers.iter().map(|(name, value)| (name.as_str(), &**value));
        let head = grpc::call(&format!("{}.{}", origin.name, origin.namespace), target.path, headers)
            .inspect_err(|error| tracing::error!(collector = %origin, %error, "cannot export telemetry"))
            .ok()?;
        let backend = Backend::plain(target.cluster, clusters, &GatewayTls::for_listener(target.listener));
        Some(ExportChannel { backend, head })
    }
}
