//! *Monitors*: the background tasks that watch each endpoint. They are active health checks, and streams on which endpoints
//! report their load.
//!
//! They do not run on the workers, but on one thread of their own, which starts with the first task. So an endpoint is
//! checked once per proxy and not once per worker, and a busy worker cannot make a check time out.

mod check;
mod client;
mod load_stream;
mod log;
mod probe;
mod shared_probe;

use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use hashbrown::HashMap;
use portcullis_io::{Operation, Retry};
use portcullis_model::{BackendUtilization, ClusterKey, HealthCheck, LoadBalancer, TrafficPolicy};
use tokio::runtime::{Builder, LocalOptions, LocalRuntime};
use tokio::sync::{mpsc, oneshot};

use self::check::EndpointCheck;
use self::client::ProbeClient;
pub(crate) use self::log::HealthLogs;
use self::shared_probe::SharedProbes;
use super::cluster::{ClusterTargets, Target};
use super::services::UpstreamServices;
use crate::budget::Throttle;
use crate::clock::Clock;
use crate::limits::TaskLimit;

/// The tasks of one cluster. They end when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Monitors(Mutex<RunningTasks>);

#[derive(Debug, Default)]
struct RunningTasks {
    config: MonitorConfig,
    /// The tasks of each target, by its ID. Dropping the senders ends them.
    by_target: HashMap<u64, Vec<oneshot::Sender<()>>, foldhash::fast::RandomState>,
}

/// The parts of a policy that need tasks.
#[derive(Debug, Default, PartialEq)]
struct MonitorConfig {
    check: Option<Arc<HealthCheck>>,
    load_stream: Option<Arc<BackendUtilization>>,
}

/// The thread that runs the tasks of all clusters. It ends when this is dropped.
#[derive(Default)]
pub(super) struct MonitorThread(OnceLock<mpsc::UnboundedSender<Job>>);

/// A task for the monitor thread to start.
struct Job {
    /// Creates the task. The task itself cannot be sent to another thread.
    start: Box<dyn FnOnce(Rc<ProbeClient>) -> Task + Send>,
    /// Completes when the task must end.
    stopped: oneshot::Receiver<()>,
}

type Task = Pin<Box<dyn Future<Output = ()>>>;

impl Monitors {
    /// Whether a policy needs any tasks.
    pub(crate) fn are_needed(policy: &TrafficPolicy) -> bool {
        policy.health_check.is_some() || streamed_reports(policy).is_some()
    }

    /// Starts and ends tasks to match a cluster's policy and targets. If the policy's settings are unchanged, the tasks of
    /// the remaining targets keep running, and so keep their schedule.
    pub(crate) fn update(
        &self,
        cluster: &portcullis_model::Cluster,
        targets: &ClusterTargets,
        services: &UpstreamServices,
        clock: &Clock,
    ) {
        let config = MonitorConfig {
            check: cluster.policy.health_check.clone().map(Arc::new),
            load_stream: streamed_reports(&cluster.policy).cloned().map(Arc::new),
        };

        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut previous = std::mem::take(&mut running.by_target);
        if running.config != config {
            previous.clear();
            running.config = config;
        }

        // The tasks that are left in `previous` end when it is dropped.
        for target in targets.used.iter().chain(&targets.kept) {
            let start = || running.config.start(&cluster.key, target, services, clock);
            let tasks = previous.remove(&target.id).unwrap_or_else(start);
            running.by_target.insert(target.id, tasks);
        }
    }
}

/// The policy's settings for load reports, if the reports come *out of band*: on a stream of their own, and not in the
/// headers of responses.
fn streamed_reports(policy: &TrafficPolicy) -> Option<&BackendUtilization> {
    match &policy.load_balancer {
        LoadBalancer::BackendUtilization(config) if config.out_of_band.is_some() => Some(config),
        _ => None,
    }
}

impl MonitorConfig {
    /// Starts the tasks of one target, and returns the senders that keep them running.
    fn start(
        &self,
        cluster: &ClusterKey,
        target: &Arc<Target>,
        services: &UpstreamServices,
        clock: &Clock,
    ) -> Vec<oneshot::Sender<()>> {
        let mut tasks = Vec::new();
        if let Some(config) = &self.check {
            let check = EndpointCheck::new(config, cluster, target, &services.health_logs);
            tasks.push(spawn(services, move |client| Box::pin(check.run(client))));
        }
        if let Some(config) = self.load_stream.clone() {
            let target = Arc::clone(target);
            let clock = clock.clone();
            tasks.push(spawn(services, move |client| {
                Box::pin(load_stream::run(client, target, config, clock))
            }));
        }
        tasks
    }
}

/// Runs a task until the returned sender is dropped.
fn spawn(
    services: &UpstreamServices,
    task: impl FnOnce(Rc<ProbeClient>) -> Task + Send + 'static,
) -> oneshot::Sender<()> {
    let (stop, stopped) = oneshot::channel();
    let jobs = services.monitor_thread.0.get_or_init(|| start_thread(services));
    // If the thread has not started yet, the job waits in the channel.
    let _ = jobs.send(Job { start: Box::new(task), stopped });
    stop
}

/// Starts the monitor thread, and returns the sender for its jobs. The thread ends when that sender is dropped.
fn start_thread(services: &UpstreamServices) -> mpsc::UnboundedSender<Job> {
    let (jobs, job_receiver) = mpsc::unbounded_channel();
    let dns = Arc::clone(&services.dns);
    let addresses = services.addresses.clone();
    let body = move || {
        let client = ProbeClient {
            dns,
            addresses,
            checks: Throttle::new(TaskLimit::HEALTH_CHECKS),
            probes: SharedProbes::default(),
        };
        if let Some(runtime) = build_runtime(&job_receiver) {
            runtime.block_on(run_jobs(Rc::new(client), job_receiver));
        }
    };
    portcullis_io::start_thread("health-checks", Retry::new(Operation::StartHealthChecks, ""), body);
    jobs
}

/// Builds the thread's runtime. That fails while the process is out of file descriptors, so it is retried. `None` if the
/// proxy has stopped meanwhile.
fn build_runtime(jobs: &mpsc::UnboundedReceiver<Job>) -> Option<LocalRuntime> {
    let mut retry = Retry::new(Operation::StartHealthChecks, "");
    while !jobs.is_closed() {
        let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default());
        retry.record(&runtime);
        if let Ok(runtime) = runtime {
            return Some(runtime);
        }
        retry.sleep();
    }
    None
}

async fn run_jobs(client: Rc<ProbeClient>, mut jobs: mpsc::UnboundedReceiver<Job>) {
    while let Some(Job { start, stopped }) = jobs.recv().await {
        let task = start(Rc::clone(&client));
        tokio::task::spawn_local(async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = task => {}
            }
        });
    }
}
