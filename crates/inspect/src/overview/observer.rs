//! Supplies the dashboard with overviews of the running process.
//!
//! An overview is costly to compute, so it is only made on request, and then reused for a while. The observer has no
//! thread or timer of its own, and so costs nothing unless it is called.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use portcullis_controller_core::{ChangeHistory, ConfigurationChange, ProcessReader, Snapshot};
use portcullis_telemetry::{Traffic, TrafficReader, TrafficReport, TrafficReportReader};

use super::backends::EndpointFaults;
use super::traffic::{Moment, TrafficMonitor};
use super::{Configuration, Overview};
use crate::Offline;

/// The least time for which an overview is reused.
const MIN_LIFETIME: Duration = Duration::from_secs(1);
/// An overview is reused for this many times as long as it took to make. Even with a large configuration that keeps
/// changing, making overviews then takes at most a fifth of one core.
const LIFETIME_PER_COST: u32 = 4;

/// The source of a dashboard's data.
pub struct Observer {
    state: Mutex<ObserverState>,
    /// `None` unless the requests pass through this process.
    traffic: Option<TrafficReader>,
    /// Reads the request statistics of the process's proxies. `None` if it has no proxies to read.
    reports: Option<TrafficReportReader>,
    monitor: Mutex<TrafficMonitor>,
    changes: ChangeHistory,
}

struct ObserverState {
    source: SnapshotSource,
    /// The latest overview, and until when it is reused.
    latest: Option<(Arc<Overview>, Instant)>,
}

enum SnapshotSource {
    Process(ProcessReader),
    Offline(Arc<Snapshot>),
}

impl Observer {
    /// Observes the process that `process` reads.
    pub fn new(process: ProcessReader) -> Observer {
        Observer {
            traffic: process.traffic(),
            reports: process.reports(),
            monitor: Mutex::default(),
            changes: process.changes(),
            state: Mutex::new(ObserverState { source: SnapshotSource::Process(process), latest: None }),
        }
    }

    /// Observes a configuration that is not served, so it has neither traffic nor live health.
    pub fn offline(offline: &Offline) -> Observer {
        let source = SnapshotSource::Offline(Arc::new(offline.snapshot()));
        Observer {
            traffic: None,
            reports: None,
            monitor: Mutex::default(),
            changes: ChangeHistory::default(),
            state: Mutex::new(ObserverState { source, latest: None }),
        }
    }

    /// A recent overview, or `None` until the first configuration is loaded. It blocks, so it must not be called on an async
    /// runtime's own threads.
    pub fn overview(&self) -> Option<Arc<Overview>> {
        // After a panic the state still has the previous overview, so a poisoned lock is harmless.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let started = Instant::now();
        if let Some((overview, reused_until)) = &state.latest
            && started < *reused_until
        {
            return Some(Arc::clone(overview));
        }

        let faults = self.monitor().endpoints.clone();
        let overview = Arc::new(self.add_traffic(state.make_overview(&faults)?));

        let lifetime = MIN_LIFETIME.max(started.elapsed() * LIFETIME_PER_COST);
        state.latest = Some((Arc::clone(&overview), Instant::now() + lifetime));
        Some(overview)
    }

    /// Adds what the readings of traffic show, if the process has any proxies to read.
    fn add_traffic(&self, mut overview: Overview) -> Overview {
        if self.reports.is_none() {
            return overview;
        }

        let monitor = self.monitor();
        let mut problems = monitor.problems(&overview.configuration);
        problems.extend(monitor.misleading_checks(&overview.backends, &overview.configuration));
        monitor.mark_listeners(&mut overview.gateways, &overview.configuration);
        overview.unobserved.clone_from(&monitor.unobserved);
        overview.undecided_requests = monitor.undecided_requests();
        overview.troubled_ports = monitor.troubled_ports();
        overview.with_traffic(problems, Some(monitor.coverage().clone()))
    }

    /// Reads the traffic of the process's proxies, if it has any. Overviews have the problems that these readings show, so
    /// call it every [`READING_INTERVAL`](super::READING_INTERVAL). It blocks, as [`Self::overview`] does.
    pub fn read_traffic(&self) -> Option<TrafficReport> {
        let reports = self.reports.as_ref()?;
        // The monitor is locked before the reading, so that concurrent readings are recorded in their order.
        let mut monitor = self.monitor();
        let report = reports.read_outcomes();
        let changes = self.changes.read();
        monitor.read_changes(&changes);
        monitor.record(&report, Moment::now(), changes.first().map(|change| change.time));
        Some(report.traffic)
    }

    fn monitor(&self) -> MutexGuard<'_, TrafficMonitor> {
        self.monitor.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The recent changes to the configuration, the newest first.
    pub fn changes(&self) -> Vec<Arc<ConfigurationChange>> {
        self.changes.read()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `read_traffic`")]
    pub fn traffic(&self) -> Option<Vec<Traffic>> {
        self.traffic.as_ref().map(TrafficReader::read)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `read_traffic`")]
    pub fn traffic_reader(&self) -> Option<TrafficReader> {
        self.traffic.clone()
    }

    /// Whether the admin endpoint `/tap` can stream live requests. It can if the requests pass through this process.
    pub fn has_tap(&self) -> bool {
        self.traffic.is_some()
    }
}

impl ObserverState {
    /// A new overview, without traffic. It reuses the previous one's configuration if that is still current. `None`
    /// until the first configuration is loaded.
    fn make_overview(&mut self, faults: &EndpointFaults) -> Option<Overview> {
        let (live, snapshot) = match &mut self.source {
            SnapshotSource::Process(process) => {
                let snapshot = process.snapshot()?;
                (process.endpoints(&snapshot), snapshot)
            }
            SnapshotSource::Offline(snapshot) => (None, Arc::clone(snapshot)),
        };

        let now = Timestamp::now();
        let configuration = match self.latest.as_ref().map(|(overview, _)| &overview.configuration) {
            Some(previous) if previous.is_current(&snapshot, now) => Arc::clone(previous),
            _ => Arc::new(Configuration::new(snapshot, now)),
        };
        Some(Overview::new(configuration, live, faults, now))
    }
}
