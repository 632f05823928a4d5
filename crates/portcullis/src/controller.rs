//! `portcullis controller`: a cluster's objects to the store, resolution to the data plane in this process or to fleets
//! of proxies, statuses and addresses back to the cluster.

mod access;
mod fleets;
mod gateways;
mod options;
mod statuses;

use std::sync::Arc;
use std::time::Duration;

use portcullis_cluster::{Batch, Client, Election, Feed, FleetNews, Problem};
use portcullis_files::Sources;
use portcullis_model::Locality;
use portcullis_proxy::{Inherited, ProxyHandle, ProxyOptions, Report};
use portcullis_resolve::Engine;
use portcullis_store::{Change, ChangeSet, Store};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::control::{Control, DataPlane, Taken};
use crate::data_plane;
use crate::envoy::bootstrap;
use crate::exit::{Failure, Outcome};
use crate::signals::{self, Signals, Told};
pub(crate) use access::AccessOptions;
use fleets::{Fleets, Objects, Placing, Translation};
use gateways::Gateways;
pub(crate) use options::Controller;
use statuses::Statuses;

impl Controller {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        self.logs.start()?;
        signals::runtime()?.block_on(self.work())
    }

    async fn work(&self) -> Result<Outcome, Failure> {
        match self.placing {
            Placing::Embedded => self.serve().await,
            Placing::Fleet => self.serve_fleets().await,
        }
    }

    /// Serves in this process.
    async fn serve(&self) -> Result<Outcome, Failure> {
        let options = self.embedded()?;
        let engine = Engine::native_in_cluster(options.upstreams.clone());
        let client = self.access.connect().await?;
        let mut signals = Signals::listen()?;
        let (proxy, reports) = data_plane::start(options, Inherited::default())?;
        let election = Election::start(client.clone(), self.candidate());
        let data_plane = Arc::clone(&proxy) as Arc<dyn DataPlane>;
        let locating = self.locate(&client, &proxy);
        let mut work = Work::new(self, engine, data_plane, client, election.leading());
        let mut engines = Engines::Embedded(Arc::clone(&proxy), reports);
        let ended = work.until_told(&mut engines, &mut signals).await;
        // Another controller may write while this one drains.
        election.end().await;
        drop((work, locating));
        ended?;
        data_plane::end(&proxy, self.data_plane.drain(None), &mut signals).await;
        Ok(Outcome::Clean)
    }

    /// Has fleets of proxies serve.
    async fn serve_fleets(&self) -> Result<Outcome, Failure> {
        let translation = self.fleets()?;
        let client = self.access.connect().await?;
        let mut signals = Signals::listen()?;
        // It serves nothing but this process's health and metrics.
        let (health, _) = data_plane::start(
            ProxyOptions { workers: 1, access_log: None, ..self.proxy()? },
            Inherited::default(),
        )?;
        let election = Election::start(client.clone(), self.candidate());
        let engine = match translation {
            Translation::Envoy(_) => bootstrap::judging(Engine::envoy_fleets(self.upstreams.scope())),
            Translation::Native => Engine::native_fleets(self.upstreams.scope()),
        };
        let (fleets, changes) = Fleets::new(translation);
        fleets.share_refusals(&self.fleets, client.clone(), self.candidate().identity, election.leading());
        let controllers = engine.controllers();
        let objects = fleets
            .serve(&self.fleets, self.told_on(), controllers, client.clone(), election.leading())
            .await?;
        let data_plane = Arc::clone(&fleets) as Arc<dyn DataPlane>;
        let mut work = Work::new(self, engine, data_plane, client, election.leading());
        work.objects = Some(objects);
        let mut engines = Engines::Fleets { health, fleets: Arc::clone(&fleets), changes };
        let ended = work.until_told(&mut engines, &mut signals).await;
        fleets.close();
        election.end().await;
        ended.map(|()| Outcome::Clean)
    }

    /// Tells the proxy in which zone it is, as soon as the API server does, unless that is told by an option; until it
    /// is dropped.
    fn locate(&self, client: &Client, proxy: &Arc<ProxyHandle>) -> JoinSet<()> {
        let mut locating = JoinSet::new();
        let Locality { zone: None, node: Some(node) } = self.data_plane.locality() else { return locating };
        let (client, proxy) = (client.clone(), Arc::clone(proxy));
        locating.spawn(async move {
            let zone = portcullis_cluster::zone_of(client, &node).await;
            proxy.locate(Locality { zone, node: Some(node) });
        });
        locating
    }
}

/// What serves, and what it says.
enum Engines {
    Embedded(Arc<ProxyHandle>, mpsc::UnboundedReceiver<Report>),
    Fleets {
        /// Serves what is about this process's health.
        health: Arc<ProxyHandle>,
        fleets: Arc<Fleets>,
        changes: mpsc::UnboundedReceiver<Vec<Change>>,
    },
}

/// What an engine says.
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

    /// Says that all of the cluster is read.
    fn begin(&self) {
        if let Self::Fleets { health, .. } = self {
            health.apply(&Arc::default());
        }
    }

    /// What is seen of a fleet in the cluster, as changes.
    fn see(&self, news: &FleetNews) -> Vec<Change> {
        match self {
            Self::Embedded(..) => Vec::new(),
            Self::Fleets { fleets, .. } => fleets.see(news),
        }
    }

    fn reload(&self) {
        match self {
            Self::Embedded(proxy, _) => data_plane::reload(proxy),
            Self::Fleets { .. } => tracing::info!("resources are watched: nothing to reload"),
        }
    }
}

/// Everybody who has to hear of a change in a cluster.
struct Work {
    feed: Feed,
    control: Control,
    statuses: Statuses,
    gateways: Gateways,
    /// What fleets are made of, where there are any.
    objects: Option<Objects>,
    leading: watch::Receiver<bool>,
    /// What was read before all was: nothing is served or said before it is whole.
    gathered: Option<Vec<Change>>,
}

impl Work {
    fn new(
        options: &Controller,
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        client: Client,
        leading: watch::Receiver<bool>,
    ) -> Self {
        let controllers = engine.controllers();
        let control = Control::new(engine, data_plane, 0, None, Sources::default());
        let feed = Feed::start(client.clone());
        let absence = match options.placing {
            Placing::Embedded => Duration::ZERO,
            Placing::Fleet => fleets::ABSENCE,
        };
        let statuses = Statuses::start(client.clone(), controllers.clone(), leading.clone(), absence);
        let gateways = Gateways::new(options, &controllers, client, leading.clone());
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
                // Whoever leads now has to look at everything.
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

    /// Takes changes, and lets those hear of them that they concern. What is allotted because of them belongs to
    /// them, so that no Gateway is judged without the address that it is about to get.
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

/// What is seen of a fleet next; never where there are none.
async fn news(objects: &mut Option<Objects>) -> FleetNews {
    match objects {
        Some(objects) => objects.news().await,
        None => std::future::pending().await,
    }
}

fn log(problem: &Problem) {
    let subject = &problem.subject;
    match &problem.message {
        Some(message) => tracing::warn!(%subject, "the cluster cannot be read: {message}"),
        None => tracing::info!(%subject, "the cluster can be read again"),
    }
}
