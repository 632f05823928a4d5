//! Polls the proxies for their traffic figures, and adds those up into one report for the dashboard.
//!
//! There is no timer. Whenever the dashboard asks for a report, the proxies that are due are read. So nothing is polled while nobody looks.
//! The proxies are grouped by *fleet*, the proxy pods of one Gateway or GatewayClass.

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use portcullis_model::Origin;
use portcullis_telemetry::{OutcomeReport, TrafficCoverage, TrafficReport, TrafficReportReader, UnreadProxy};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Semaphore, oneshot};

use super::fleet::{FleetTargets, FleetTraffic, ProxyTarget, Reading};
use super::limits::{CONCURRENT_READS, CONCURRENT_READS_PER_FLEET, READ_WAIT};
use super::scope::FleetScope;
use super::totals::FleetTotals;

/// The Gateway or GatewayClass that a fleet belongs to. `None` for an Envoy that this process runs itself.
type FleetId = Option<Origin>;

/// The fleets that exist now.
pub(super) type Targets = BTreeMap<FleetId, FleetTargets>;

/// A reader of the proxies that `targets` lists at each reading.
pub(super) fn reader(targets: impl Fn() -> Targets + Send + Sync + 'static) -> TrafficReportReader {
    match Poller::start() {
        Ok(poller) => TrafficReportReader::of_outcomes(move || poller.read(targets())),
        Err(error) => TrafficReportReader::new(move || report_of_failed_start(&error)),
    }
}

/// The report that is always returned if the polling thread could not be started. It has no figures, and says why.
fn report_of_failed_start(error: &io::Error) -> TrafficReport {
    let reason = format!("the thread that reads them did not start: {error}");
    let unread = vec![UnreadProxy { gateway: None, name: "proxies".to_owned(), reason }];
    TrafficReport {
        coverage: TrafficCoverage { unread, ..TrafficCoverage::default() },
        ..TrafficReport::default()
    }
}

struct Poller {
    shared: Arc<Shared>,
    /// The runtime of the polling thread. Polling has its own thread, because decoding large responses would delay the control loop.
    runtime: Handle,
    /// Ends the runtime's thread when it is dropped.
    _stop: oneshot::Sender<()>,
}

struct Shared {
    fleets: Mutex<BTreeMap<FleetId, PolledFleet>>,
    /// Limits the concurrent readings over all fleets.
    permits: Semaphore,
}

struct PolledFleet {
    traffic: FleetTraffic,
    /// Limits the concurrent readings of this fleet.
    permits: Arc<Semaphore>,
}

impl Default for PolledFleet {
    fn default() -> Self {
        Self {
            traffic: FleetTraffic::default(),
            permits: Arc::new(Semaphore::new(CONCURRENT_READS_PER_FLEET)),
        }
    }
}

impl Shared {
    fn fleets(&self) -> MutexGuard<'_, BTreeMap<FleetId, PolledFleet>> {
        self.fleets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Poller {
    fn start() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        std::thread::Builder::new().name("traffic".to_owned()).spawn(move || runtime.block_on(stopped))?;

        let shared = Shared { fleets: Mutex::default(), permits: Semaphore::new(CONCURRENT_READS) };
        Ok(Self { shared: Arc::new(shared), runtime: handle, _stop: stop })
    }

    /// Reads the proxies that are due, waits a limited time for them, and returns the sums over all fleets.
    fn read(&self, targets: Targets) -> OutcomeReport {
        // Nothing is ever sent on this channel: it closes when the last reading has been recorded.
        let (pending, all_done) = mpsc::channel();
        self.start_due(targets, &pending);
        drop(pending);
        let _ = all_done.recv_timeout(READ_WAIT);

        let mut totals = FleetTotals::default();
        let mut coverage = TrafficCoverage::default();
        for fleet in self.shared.fleets().values() {
            fleet.traffic.report(&mut totals, &mut coverage, Instant::now());
        }
        totals.into_report(coverage)
    }

    /// Updates the fleets to `targets`, and starts the readings that are due. Each holds a clone of `pending` until it is
    /// recorded.
    fn start_due(&self, targets: Targets, pending: &Sender<()>) {
        let now = Instant::now();
        let mut fleets = self.shared.fleets();
        fleets.retain(|id, _| targets.contains_key(id));
        for (id, targets) in targets {
            fleets.entry(id).or_default().traffic.set_targets(targets, now);
        }

        let decoding_time = fleets.values().map(|fleet| fleet.traffic.decoding_time()).sum();
        for (id, fleet) in fleets.iter_mut() {
            for target in fleet.traffic.start_due(decoding_time, now) {
                let task = ReadTask {
                    shared: Arc::clone(&self.shared),
                    fleet: id.clone(),
                    fleet_permits: Arc::clone(&fleet.permits),
                    scope: Arc::clone(fleet.traffic.scope()),
                    target,
                    _pending: pending.clone(),
                };
                self.runtime.spawn(task.run());
            }
        }
    }
}

/// One reading of one proxy.
struct ReadTask {
    shared: Arc<Shared>,
    fleet: FleetId,
    fleet_permits: Arc<Semaphore>,
    scope: Arc<FleetScope>,
    target: ProxyTarget,
    _pending: Sender<()>,
}

impl ReadTask {
    async fn run(self) {
        // The fleet's permit is taken first. Otherwise the readings that queue for one slow fleet would hold all the shared permits.
        let _fleet_permit = self.fleet_permits.acquire().await;
        let _permit = self.shared.permits.acquire().await;

        let started = Instant::now();
        let response = self.target.source.fetch().await;
        let responded = Instant::now();
        let result = response.and_then(|body| self.target.source.decode(&body, &self.scope));
        let reading = Reading {
            result,
            response_time: responded.duration_since(started),
            decoding_time: responded.elapsed(),
        };

        if let Some(fleet) = self.shared.fleets().get_mut(&self.fleet) {
            fleet.traffic.record(&self.target.name, reading, Instant::now());
        }
    }
}
