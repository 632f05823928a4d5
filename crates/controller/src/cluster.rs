//! The Kubernetes controller: it watches a cluster, configures an embedded proxy or fleets of proxies, and writes
//! back statuses and addresses.

mod config;
mod fleets;
mod gateways;
mod statuses;

use std::sync::Arc;
use std::time::Duration;

use portcullis_cluster::{
    Batch, Candidate, Client, ConnectOptions, Feed, FleetStatus, LeaderElection, ReadProblem,
};
use portcullis_files::Sources;
use portcullis_model::Locality;
use portcullis_proxy::{Drain, Inherited, ProxyHandle, ProxyOptions, Report};
use portcullis_resolve::Engine;
use portcullis_store::{Change, ChangeSet, Store};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::Failure;
use crate::envoy::bootstrap;
use crate::native;
use crate::reconciler::{Control, DataPlane, Taken};
use crate::signals::{Signals, Told};
pub use config::{AddressConfig, FleetConfig, NamespacedName};
pub use fleets::Translation;
use fleets::{Fleets, Objects};
use gateways::Gateways;
use statuses::Statuses;

/// The Kubernetes controller.
#[derive(Debug)]
pub struct ClusterController {
    /// The cluster to connect to.
    pub access: ConnectOptions,
    /// The Lease and identity for leader election.
    pub candidate: Candidate,
    /// Where the addresses of Gateways come from.
    pub addresses: AddressConfig,
}

/// Creates a client for the API server: the in-cluster one if `access` names none.
///
/// # Errors
/// If there is no usable kubeconfig or ServiceAccount.
pub async fn connect(access: &ConnectOptions) -> Result<Client, Failure> {
    portcullis_cluster::connect(access).await.map_err(|error| {
        let failure = Failure::new(error.to_string());
        match access.kubeconfig.is_some() || access.context.is_some() {
            true => failure.hint("`kubectl config get-contexts` lists what a kubeconfig has"),
            false => failure.hint("outside of a pod, name the cluster with --kubeconfig or --context"),
        }
    })
}

impl ClusterController {
    /// Serves the Gateways with a proxy in this process until SIGTERM or SIGINT, then drains.
    ///
    /// # Errors
    /// If there is no cluster to connect to, or the proxy cannot start.
    pub async fn run_embedded(&self, options: ProxyOptions, drain: Drain) -> Result<(), Failure> {
        let engine = Engine::native_in_cluster(options.upstreams.clone());
        let locality = options.locality.clone();
        let client = connect(&self.access).await?;
        let mut signals = Signals::listen()?;
        let (proxy, reports) = native::start(options, Inherited::default())?;
        let election = LeaderElection::start(client.clone(), self.candidate.clone());
        let data_plane = Arc::clone(&proxy) as Arc<dyn DataPlane>;
        let locating = locate(locality, &client, &proxy);
        let mut work = Work::new(&self.addresses, false, engine, data_plane, client, election.leading());
        let mut engines = Engines::Embedded(Arc::clone(&proxy), reports);
        let ended = work.until_told(&mut engines, &mut signals).await;
        // Release the lease first, so that another controller can write while this one drains.
        election.end().await;
        drop((work, locating));
        ended?;
        native::end(&proxy, drain, &mut signals).await;
        Ok(())
    }

    /// Deploys and configures a fleet of proxies for each Gateway, until SIGTERM or SIGINT. `options` configure the admin endpoint.
    ///
    /// # Errors
    /// If there is no cluster to connect to, or the xDS server or admin endpoint cannot start.
    pub async fn run_fleets(&self, config: &FleetConfig, options: ProxyOptions) -> Result<(), Failure> {
        let client = connect(&self.access).await?;
        let mut signals = Signals::listen()?;
        // This proxy only serves the controller's own health and metrics.
        let (health, _) =
            native::start(ProxyOptions { workers: 1, access_log: None, ..options }, Inherited::default())?;
        let election = LeaderElection::start(client.clone(), self.candidate.clone());
        let engine = match config.engine {
            Translation::Envoy(_) => bootstrap::judging(Engine::envoy_fleets(config.upstreams.clone())),
            Translation::Native => Engine::native_fleets(config.upstreams.clone()),
        };
        let (fleets, changes) = Fleets::new(config.engine.clone());
        fleets.share_refusals(config, client.clone(), self.candidate.identity.clone(), election.leading());
        let controllers = engine.controllers();
        let objects = fleets.serve(config, controllers, client.clone(), election.leading()).await?;
        let data_plane = Arc::clone(&fleets) as Arc<dyn DataPlane>;
        let mut work = Work::new(&self.addresses, true, engine, data_plane, client, election.leading());
        work.objects = Some(objects);
        let mut engines = Engines::Fleets { health, fleets: Arc::clone(&fleets), changes };
        let ended = work.until_told(&mut engines, &mut signals).await;
        fleets.close();
        election.end().await;
        ended
    }
}

/// Looks up the node's zone in the background and passes it to the proxy, unless the zone is configured. Dropping
/// the result cancels the lookup.
fn locate(locality: Locality, client: &Client, proxy: &Arc<ProxyHandle>) -> JoinSet<()> {
    let mut locating = JoinSet::new();
    let Locality { zone: None, node: Some(node) } = locality else { return locating };
    let (client, proxy) = (client.clone(), Arc::clone(proxy));
    locating.spawn(async move {
        let zone = portcullis_cluster::zone_of(client, &node).await;
        proxy.locate(Locality { zone, node: Some(node) });
    });
    locating
}

/// The data plane, and the channel of its reports.
enum Engines {
    Embedded(Arc<ProxyHandle>, mpsc::UnboundedReceiver<Report>),
    Fleets {
        /// Serves the controller's admin endpoint.
        health: Arc<ProxyHandle>,
        fleets: Arc<Fleets>,
        changes: mpsc::UnboundedReceiver<Vec<Change>>,
    },
}

/// A report from the data plane.
enum Said {
    Report(Report),
    Changes(Vec<Change>),
}

impl Engines {
    async fn next(&mut self) -> Option<Said> {
        match self {
            Self::Embedded(_, reports) => reports.recv().await.map(Said::Report),
            Self::Fleets { changes, .. } => changes.recv().await.map(Said::Changes),
        }
    }

    /// Marks the controller ready once the initial sync is complete.
    fn begin(&self) {
        if let Self::Fleets { health, .. } = self {
            health.apply(&Arc::default());
        }
    }

    /// Converts the observed status of a fleet's Kubernetes objects to store changes.
    fn see(&self, news: &FleetStatus) -> Vec<Change> {
        match self {
            Self::Embedded(..) => Vec::new(),
            Self::Fleets { fleets, .. } => fleets.see(news),
        }
    }

    fn reload(&self) {
        match self {
            Self::Embedded(proxy, _) => native::reload(proxy),
            Self::Fleets { .. } => tracing::info!("resources are watched: nothing to reload"),
        }
    }
}

/// The event loop, and everything that reacts to a change in the cluster.
struct Work {
    feed: Feed,
    control: Control,
    statuses: Statuses,
    gateways: Gateways,
    /// The Kubernetes objects of fleets, in fleet mode.
    objects: Option<Objects>,
    leading: watch::Receiver<bool>,
    /// Changes buffered until the initial sync is complete; nothing is served or written before that.
    gathered: Option<Vec<Change>>,
}

impl Work {
    fn new(
        addresses: &AddressConfig,
        has_fleets: bool,
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        client: Client,
        leading: watch::Receiver<bool>,
    ) -> Self {
        let controllers = engine.controllers();
        let control = Control::new(engine, data_plane, 0, None, Sources::default());
        let feed = Feed::start(client.clone());
        let absence = if has_fleets { fleets::ABSENCE } else { Duration::ZERO };
        let statuses = Statuses::start(client.clone(), controllers.clone(), leading.clone(), absence);
        let gateways = Gateways::new(addresses, has_fleets, &controllers, client, leading.clone());
        Self { feed, control, statuses, gateways, objects: None, leading, gathered: Some(Vec::new()) }
    }

    async fn until_told(&mut self, engines: &mut Engines, signals: &mut Signals) -> Result<(), Failure> {
        loop {
            tokio::select! {
                told = signals.next() => match told {
                    Told::End => return Ok(()),
                    Told::Reload => engines.reload(),
                },
                Some(said) = engines.next() => match said {
                    Said::Report(report) => {
                        let taken = self.control.hear(vec![report]).await?;
                        self.tell(taken, false);
                    }
                    Said::Changes(changes) => self.settle(changes, false).await?,
                },
                batch = self.feed.next() => {
                    let began = batch.synced && self.gathered.is_some();
                    self.take(batch).await?;
                    if began {
                        engines.begin();
                    }
                }
                overdue = self.statuses.overdue() => self.statuses.want(&self.control, overdue),
                // A new leader must recheck everything.
                Ok(()) = self.leading.changed() => self.settle(Vec::new(), true).await?,
                news = news(&mut self.objects) => self.settle(engines.see(&news), false).await?,
                report = self.gateways.published() => {
                    self.settle(vec![Change::Report(report)], false).await?;
                }
            }
        }
    }

    async fn take(&mut self, batch: Batch) -> Result<(), Failure> {
        batch.problems.iter().for_each(log);
        let reallot = self.gateways.see(&batch.seen);
        self.statuses.see(batch.seen);
        let mut changes = batch.changes;
        if batch.synced
            && let Some(gathered) = self.gathered.take()
        {
            tracing::info!("the cluster is read");
            changes = [self.gateways.beginning(), gathered, changes].concat();
        }
        self.settle(changes, reallot).await
    }

    /// Applies changes and publishes the results. Addresses are allocated in the same step, so that no Gateway is
    /// resolved without the address it is about to get.
    async fn settle(&mut self, changes: Vec<Change>, anew: bool) -> Result<(), Failure> {
        if let Some(gathered) = &mut self.gathered {
            gathered.extend(changes);
            return Ok(());
        }
        let gateways = &mut self.gateways;
        let allot = |store: &Store, changes: &ChangeSet| gateways.allot(store, changes, anew);
        let taken = self.control.take_with(changes, allot).await?;
        self.tell(taken, anew);
        Ok(())
    }

    fn tell(&mut self, taken: Taken, anew: bool) {
        if self.gathered.is_some() {
            return;
        }
        self.statuses.want(&self.control, taken.judged);
        self.gateways.expose(&self.control, &taken.changes, anew);
        if let Some(objects) =
            self.objects.as_ref().filter(|objects| anew || objects.is_touched_by(&taken.changes))
        {
            objects.update(&self.control);
        }
    }
}

/// The next fleet status. Never completes in embedded mode.
async fn news(objects: &mut Option<Objects>) -> FleetStatus {
    match objects {
        Some(objects) => objects.news().await,
        None => std::future::pending().await,
    }
}

fn log(problem: &ReadProblem) {
    let subject = &problem.subject;
    match &problem.message {
        Some(message) => tracing::warn!(%subject, "the cluster cannot be read: {message}"),
        None => tracing::info!(%subject, "the cluster can be read again"),
    }
}
