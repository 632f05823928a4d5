//! Connects a dashboard to this process: what it may read, and where its pages are served.
//!
//! The pages come from the caller, as a [`DashboardFactory`]. Usually they are served by the admin endpoint of our own (*native*) proxy,
//! which a controller in a cluster runs too. If this process runs Envoy instead, they are served through [`forwarded`].

pub(crate) mod forwarded;

use std::sync::Arc;

use portcullis_controller_core::ProcessReader;
use portcullis_http_server::{Handler, Request, Response, response};
use portcullis_proxy::ProxyHandle;
use portcullis_telemetry::TrafficReportReader;
use tokio::sync::Semaphore;

use crate::envoy::EnvoyEndpoints;
use crate::snapshot::SnapshotReader;

const TEXT: &str = "text/plain; charset=utf-8";

/// Renders the page with this path and query. It may block.
pub type PageRenderer = dyn Fn(&str, &str) -> Response + Send + Sync;

/// Creates the dashboard of a process.
pub type DashboardFactory = fn(ProcessReader) -> Arc<PageRenderer>;

/// Creates the dashboard's reader for a process that runs the native proxy.
pub(crate) fn native_reader(snapshots: SnapshotReader, proxy: &ProxyHandle) -> ProcessReader {
    let endpoints = proxy.endpoints();
    snapshots
        .into_process_reader(move |_| endpoints.read(), Some(proxy.traffic()))
        .with_reports(proxy.traffic_reports())
}

/// Creates the dashboard's reader for a process that runs a local Envoy.
pub(crate) fn envoy_reader(
    snapshots: SnapshotReader,
    mut endpoints: EnvoyEndpoints,
    reports: TrafficReportReader,
) -> ProcessReader {
    // Per-route traffic statistics are only available if requests pass through this process.
    let route_traffic = None;
    snapshots
        .into_process_reader(move |snapshot| endpoints.read(&snapshot.resolved.model), route_traffic)
        .with_reports(reports)
}

/// Creates the dashboard's reader for a controller whose proxies run in other pods. It has neither the live state of
/// endpoints, nor per-route traffic statistics.
pub(crate) fn fleets_reader(snapshots: SnapshotReader, reports: TrafficReportReader) -> ProcessReader {
    let route_traffic = None;
    // The closure is the reader of the endpoints' live state, which is not available here.
    snapshots.into_process_reader(|_| None, route_traffic).with_reports(reports)
}

/// Renders pages on a separate thread, so that a slow page delays neither health probes nor the control loop. It renders one page at a time,
/// so that viewers never use more than one core.
pub(crate) struct PageHandler {
    render: Arc<PageRenderer>,
    /// Has one permit, which the page that is being rendered holds.
    render_permit: Arc<Semaphore>,
}

impl PageHandler {
    pub(crate) fn new(dashboard: DashboardFactory, reader: ProcessReader) -> Self {
        Self { render: dashboard(reader), render_permit: Arc::new(Semaphore::new(1)) }
    }
}

impl Handler for PageHandler {
    async fn handle(&self, request: Request) -> Response {
        let render_permit = Arc::clone(&self.render_permit).acquire_owned().await;
        let render = Arc::clone(&self.render);
        let page = tokio::task::spawn_blocking(move || {
            // Held until the page is done, even if its client has left.
            let _render_permit = render_permit;
            render(request.head.uri.path(), request.head.uri.query().unwrap_or_default())
        });
        page.await.unwrap_or_else(|_| response(500, TEXT, "the page cannot be rendered\n"))
    }
}
