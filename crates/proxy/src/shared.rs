//! The state that all threads of a proxy share.

mod limit_log;
mod mesh;
pub(crate) mod outcomes;
pub(crate) mod surveys;

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures::future::BoxFuture;
use portcullis_filters::StateRegistry;
use portcullis_http_server::{Request, Response};
use portcullis_telemetry::{
    BuiltinLog, ConfiguredLogs, MeshReport, MetricFamily, NginxSeriesLimit, TrafficRegistry, UnmatchedCounts,
    WorkerMetrics, XdsMetrics,
};
use tokio::sync::watch;

pub(crate) use self::limit_log::ClosingLimit;
use self::limit_log::LimitLog;
use self::mesh::MeshState;
use self::surveys::Surveys;
use crate::listen::balance::WorkerBalancer;
use crate::listen::connection_counts::ConnectionCounts;
use crate::listen::exhaustion::FdExhaustion;
use crate::options::{ProxyOptions, SessionKey};
use crate::overload::OverloadState;
use crate::tables::Config;
use crate::tap::Taps;
use crate::upstream::{EndpointSets, UpstreamServices};

/// How up to date a controller's view of its Kubernetes cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSync {
    /// The value of the metric `portcullis_cluster_staleness_seconds`.
    pub staleness: Duration,
    /// Whether `/readyz` fails, unless it is asked with `?exclude=cluster`.
    pub is_disconnected: bool,
}

/// Serves the admin endpoint's pages under `/ui/`.
pub(crate) type UiHandler = Box<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// The state that all threads of a proxy share.
pub(crate) struct ProxyState {
    pub(crate) options: ProxyOptions,
    /// The metrics of each worker, by its index.
    pub(crate) metrics: Vec<Arc<WorkerMetrics>>,
    /// Metrics by Gateway, route and backend.
    pub(crate) traffic: TrafficRegistry,
    /// The hosts of requests that no route matched.
    pub(crate) unmatched: UnmatchedCounts,
    /// Counts the outcomes that belong to no HTTP route, such as those of connections and TLS handshakes.
    pub(crate) outcomes: outcomes::OutcomeCounts,
    /// Lets other threads ask the workers about their open requests.
    pub(crate) surveys: Surveys,
    /// The cap on the series of the `nginx_ingress_controller_*` metrics.
    pub(crate) nginx_series: NginxSeriesLimit,
    /// The counters of rules that have a `routeStatName`, and the `nginx_ingress_controller_*` series.
    pub(crate) statistics: Arc<StateRegistry>,
    pub(crate) access_log: Option<BuiltinLog>,
    /// The access logs that listeners configure.
    pub(crate) logs: ConfiguredLogs,
    /// Counters of the xDS messages received from a controller.
    pub(crate) xds: XdsMetrics,
    /// Set in a controller: reads the state of its watches.
    pub(crate) cluster_sync: OnceLock<Box<dyn Fn() -> ClusterSync + Send + Sync>>,
    /// Reads the state of the node's pods, in mesh mode.
    pub(crate) mesh_report: OnceLock<Box<dyn Fn() -> MeshReport + Send + Sync>>,
    pub(crate) ui: OnceLock<UiHandler>,
    /// The clients of `/tap`, to which live requests are streamed.
    pub(crate) taps: Arc<Taps>,
    /// Set if a control loop runs in this process: reads its metrics.
    pub(crate) controller_metrics: OnceLock<Box<dyn Fn() -> Vec<MetricFamily> + Send + Sync>>,
    /// Spreads new TCP connections over the workers.
    pub(crate) balance: WorkerBalancer,
    /// The open connections of listeners that have a connection limit.
    pub(crate) connection_counts: ConnectionCounts,
    /// Rate-limits the log lines about connections that are closed for exceeding a limit.
    pub(crate) limit_log: LimitLog,
    /// Tracks periods in which accepting fails for lack of file descriptors.
    pub(crate) exhaustion: FdExhaustion,
    pub(crate) overload: Arc<OverloadState>,
    /// The health of endpoints.
    pub(crate) endpoints: Arc<EndpointSets>,
    pub(crate) upstream: Arc<UpstreamServices>,
    /// The key of session persistence, followed by the previous one if it was replaced.
    pub(crate) session_keys: ArcSwap<Vec<SessionKey>>,
    pub(crate) mesh: MeshState,
    config: ArcSwap<Config>,
    /// Incremented for each new configuration. Checking it for each request is cheaper than loading `config`.
    generation: AtomicU64,
    phase: AtomicU8,
    /// Set if not a single port of the configuration can be bound.
    pub(crate) all_ports_taken: AtomicBool,
    /// Whether a new process has taken over UDP traffic.
    handed_over: watch::Sender<bool>,
}

/// The lifecycle phase of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Phase {
    /// No configuration has arrived yet.
    Starting,
    /// Serving and ready.
    Serving,
    /// Still accepting, but reporting not ready.
    NotReady,
    /// Still accepting, but asking every client to disconnect.
    AcceptingDrain,
    /// No longer accepting; open connections are finishing.
    Draining,
}

impl ProxyState {
    pub(crate) fn new(
        options: ProxyOptions,
        access_log: Option<BuiltinLog>,
        logs: ConfiguredLogs,
    ) -> ProxyState {
        let memory_limit = Some(options.limits.memory_bytes.0).filter(|bytes| *bytes > 0);
        let session_key = options.session_key.clone().or_else(SessionKey::random);
        ProxyState {
            overload: Arc::new(OverloadState::new(options.workers, memory_limit)),
            endpoints: Arc::new(EndpointSets::new(&options.limits, &options.clock)),
            upstream: Arc::new(UpstreamServices::new(&options)),
            session_keys: ArcSwap::from_pointee(Vec::from_iter(session_key)),
            metrics: (0..options.workers).map(|_| Arc::default()).collect(),
            traffic: TrafficRegistry::new(options.workers, options.limits.metric_series),
            unmatched: UnmatchedCounts::default(),
            outcomes: outcomes::OutcomeCounts::default(),
            surveys: Surveys::new(options.workers),
            nginx_series: NginxSeriesLimit::new(options.workers, options.limits.metric_series),
            balance: WorkerBalancer::new(options.workers),
            statistics: Arc::default(),
            mesh: MeshState::new(options.workers, options.locality.clone()),
            ui: OnceLock::new(),
            taps: Arc::new(Taps::new(&options.limits)),
            options,
            access_log,
            logs,
            xds: XdsMetrics::default(),
            cluster_sync: OnceLock::new(),
            mesh_report: OnceLock::new(),
            controller_metrics: OnceLock::new(),
            connection_counts: ConnectionCounts::default(),
            limit_log: LimitLog::default(),
            exhaustion: FdExhaustion::default(),
            config: ArcSwap::default(),
            generation: AtomicU64::new(0),
            phase: AtomicU8::new(Phase::Starting as u8),
            all_ports_taken: AtomicBool::new(false),
            handed_over: watch::Sender::new(false),
        }
    }

    /// The configuration's generation; 0 before the first.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    pub(crate) fn config(&self) -> Arc<Config> {
        self.config.load_full()
    }

    /// Makes a configuration current for all new requests.
    pub(crate) fn publish(&self, config: Arc<Config>) {
        // In this order, so that whoever sees the new generation also finds the new configuration.
        self.config.store(config);
        self.generation.fetch_add(1, Ordering::Release);
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.phase.load(Ordering::Acquire) {
            0 => Phase::Starting,
            1 => Phase::Serving,
            2 => Phase::NotReady,
            3 => Phase::AcceptingDrain,
            _ => Phase::Draining,
        }
    }

    /// Moves on to `phase`, unless the proxy is already in a later one.
    pub(crate) fn advance(&self, phase: Phase) {
        self.phase.fetch_max(phase as u8, Ordering::Release);
    }

    /// Signals that a new process has taken over UDP traffic.
    pub(crate) fn mark_handed_over(&self) {
        self.handed_over.send_replace(true);
    }

    /// Watches for [`ProxyState::mark_handed_over`].
    pub(crate) fn handed_over(&self) -> watch::Receiver<bool> {
        self.handed_over.subscribe()
    }

    /// The number of open client connections.
    pub(crate) fn open_connections(&self) -> u64 {
        self.metrics.iter().map(|metrics| metrics.open_connections()).sum()
    }
}
