//! Connects a dashboard to this process: what it may read, and where its pages are served.
//!
//! The pages come from the caller, as a [`DashboardFactory`]. With the native engine and in clusters they are served by the
//! proxy's admin endpoint, and with a local Envoy through [`forwarded`].

pub(crate) mod forwarded;

use std::sync::Arc;

use portcullis_http_server::{Handler, Request, Response, response};
use portcullis_proxy::{EndpointsReader, EndpointsReport, ProxyHandle, TrafficReader};
use tokio::sync::Semaphore;

use crate::envoy::EnvoyEndpoints;
use crate::snapshot::{Snapshot, SnapshotReader};

const TEXT: &str = "text/plain; charset=utf-8";

/// Renders the page with this path and query. It may block.
pub type PageRenderer = dyn Fn(&str, &str) -> Response + Send + Sync;

/// Creates the dashboard of a process.
pub type DashboardFactory = fn(ProcessReader) -> Arc<PageRenderer>;

/// Reads the state of this process. Its methods block, so they are for a [`PageRenderer`] only.
pub struct ProcessReader {
    snapshots: SnapshotReader,
    data_plane: DataPlaneReader,
}

/// What can be read of the proxies.
enum DataPlaneReader {
    Native(EndpointsReader, TrafficReader),
    Envoy(EnvoyEndpoints),
    /// They are other pods.
    Fleets,
}

impl ProcessReader {
    pub(crate) fn native(snapshots: SnapshotReader, proxy: &ProxyHandle) -> Self {
        Self { snapshots, data_plane: DataPlaneReader::Native(proxy.endpoints(), proxy.traffic()) }
    }

    pub(crate) fn envoy(snapshots: SnapshotReader, endpoints: EnvoyEndpoints) -> Self {
        Self { snapshots, data_plane: DataPlaneReader::Envoy(endpoints) }
    }

    pub(crate) fn fleets(snapshots: SnapshotReader) -> Self {
        Self { snapshots, data_plane: DataPlaneReader::Fleets }
    }

    /// The current configuration: the same allocation while nothing changes. `None` until the first is loaded.
    pub fn snapshot(&mut self) -> Option<Arc<Snapshot>> {
        self.snapshots.read()
    }

    /// The live state of the endpoints in `snapshot`. `None` for fleets, and if Envoy cannot report it.
    pub fn endpoints(&mut self, snapshot: &Snapshot) -> Option<EndpointsReport> {
        match &mut self.data_plane {
            DataPlaneReader::Native(endpoints, _) => endpoints.read(),
            DataPlaneReader::Envoy(endpoints) => endpoints.read(&snapshot.resolved.model),
            DataPlaneReader::Fleets => None,
        }
    }

    /// The reader of per-route figures, if requests pass through this process.
    pub fn traffic(&self) -> Option<TrafficReader> {
        match &self.data_plane {
            DataPlaneReader::Native(_, traffic) => Some(traffic.clone()),
            DataPlaneReader::Envoy(_) | DataPlaneReader::Fleets => None,
        }
    }
}

/// Renders pages on another thread than health probes and the control loop, and one at a time, so that viewers never use more
/// than one core.
pub(crate) struct PageHandler {
    render: Arc<PageRenderer>,
    turn: Arc<Semaphore>,
}

impl PageHandler {
    pub(crate) fn new(dashboard: DashboardFactory, reader: ProcessReader) -> Self {
        Self { render: dashboard(reader), turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Handler for PageHandler {
    async fn handle(&self, request: Request) -> Response {
        let (turn, render) = (Arc::clone(&self.turn).acquire_owned().await, Arc::clone(&self.render));
        let page = tokio::task::spawn_blocking(move || {
            // Held until the page is done, even if its client has left.
            let _turn = turn;
            render(request.head.uri.path(), request.head.uri.query().unwrap_or_default())
        });
        page.await.unwrap_or_else(|_| response(500, TEXT, "the page cannot be rendered\n"))
    }
}
