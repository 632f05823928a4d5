//! What a running process shows to its views: the readers of its state, such as the dashboard.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_api::Diagnostic;
use portcullis_files::SourceMap;
use portcullis_model::{BindAddress, Model};
use portcullis_resolve::{Engine, Resolved};
use portcullis_store::{AcmeKey, Store};
use portcullis_telemetry::{EndpointsReport, TrafficReader, TrafficReportReader};

use crate::ChangeHistory;

/// What the process serves at startup, once every listener address has been bound or has failed to bind.
#[derive(Debug)]
pub struct Startup {
    /// The configuration.
    pub model: Arc<Model>,
    /// The addresses of `model` that are bound.
    pub bound: BTreeSet<BindAddress>,
    /// Added to the port of every listener.
    pub port_offset: u16,
    /// The number of echo backends: built-in servers that stand in for real backends and reply with the request.
    pub echo_backends: usize,
    /// The address of the admin endpoint.
    pub admin: Option<SocketAddr>,
}

/// A configuration and what it resolves to, at one moment. The store includes Secrets, so this type has no `Debug`.
pub struct Snapshot {
    /// The objects, and what the data plane (the built-in proxy or Envoy) has reported about them.
    pub store: Store,
    /// The positions of objects in their files.
    pub sources: SourceMap,
    /// The parse and admission diagnostics of the files, and the reads and writes that the process is retrying.
    pub admission: Arc<[Diagnostic]>,
    /// What is served, with statuses and diagnostics.
    pub resolved: Resolved,
    /// The automatic certificates that listeners ask for. Their states are in the store.
    pub acme_requests: Arc<BTreeSet<AcmeKey>>,
    /// The kind of data plane that the configuration is resolved for.
    pub engine: Engine,
    /// Added to the port of every listener.
    pub port_offset: u16,
}

type ReadSnapshot = dyn FnMut() -> Option<Arc<Snapshot>> + Send + Sync;
type ReadEndpoints = dyn FnMut(&Snapshot) -> Option<EndpointsReport> + Send + Sync;

/// Reads the state of this process. Its methods block, so they must not be called on an async runtime's own threads.
pub struct ProcessReader {
    snapshot: Box<ReadSnapshot>,
    endpoints: Box<ReadEndpoints>,
    traffic: Option<TrafficReader>,
    reports: Option<TrafficReportReader>,
    changes: ChangeHistory,
}

impl ProcessReader {
    /// Creates a reader. Each argument provides the result of the method with the same name.
    pub fn new(
        snapshot: impl FnMut() -> Option<Arc<Snapshot>> + Send + Sync + 'static,
        endpoints: impl FnMut(&Snapshot) -> Option<EndpointsReport> + Send + Sync + 'static,
        traffic: Option<TrafficReader>,
    ) -> Self {
        Self {
            snapshot: Box::new(snapshot),
            endpoints: Box::new(endpoints),
            traffic,
            reports: None,
            changes: ChangeHistory::default(),
        }
    }

    /// Sets the reader that [`Self::reports`] returns.
    #[must_use]
    pub fn with_reports(self, reports: TrafficReportReader) -> Self {
        Self { reports: Some(reports), ..self }
    }

    /// Sets the history that [`Self::changes`] returns.
    #[must_use]
    pub fn with_changes(self, changes: ChangeHistory) -> Self {
        Self { changes, ..self }
    }

    /// The recent changes to the configuration.
    pub fn changes(&self) -> ChangeHistory {
        self.changes.clone()
    }

    /// The reader of traffic reports, which cover all proxies that this process runs or configures.
    pub fn reports(&self) -> Option<TrafficReportReader> {
        self.reports.clone()
    }

    /// The current configuration: the same allocation while nothing changes. `None` until the first is loaded.
    pub fn snapshot(&mut self) -> Option<Arc<Snapshot>> {
        (self.snapshot)()
    }

    /// The live state of the endpoints in `snapshot`. `None` if Envoy cannot report it, or if this process is a
    /// controller whose proxies run in other pods.
    pub fn endpoints(&mut self, snapshot: &Snapshot) -> Option<EndpointsReport> {
        (self.endpoints)(snapshot)
    }

    /// The reader of per-route traffic statistics, if requests pass through this process.
    pub fn traffic(&self) -> Option<TrafficReader> {
        self.traffic.clone()
    }
}
