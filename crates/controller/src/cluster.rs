//! The Kubernetes controller: it watches a cluster, configures proxies, and writes back statuses and addresses.
//!
//! It has two modes. In *embedded* mode, one proxy runs inside this process and serves all Gateways. In *fleet* mode, the controller
//! deploys a set of proxy pods (a *fleet*) for each Gateway, and configures them over xDS.
//!
//! Objects are kept in the *store*, together with *reports*: facts that are not in any object, such as whether a port could be bound.

mod config;
mod fleets;
mod gateways;
mod read_problems;
mod runs;
mod self_signed;
mod snapshot_source;
mod statuses;

use std::sync::Arc;
use std::time::Duration;

use portcullis_cluster::{
    Batch, Candidate, ClassFinalizer, Client, ClusterWatcher, ConnectOptions, ElectionOptions, EventWriter,
    FleetObservation, LeaderElection, NamespaceScope, WatchOptions, WriteCounts, XBackendServiceWriter,
};
use portcullis_controller_core::{Installation, bootstrap, connect};
use portcullis_files::SourceMap;
use portcullis_model::Locality;
use portcullis_proxy::{ClusterSync, InheritedFds, ProxyHandle, ProxyOptions, Report};
use portcullis_resolve::{Engine, Status};
use portcullis_store::{Change, ChangeSet, Store};
use portcullis_telemetry::{MetricFamily, StatusWriteMetrics};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::dashboard::{DashboardFactory, PageHandler, fleets_reader, native_reader};
use crate::native;
use crate::oidc_key::{KeySecret, KeySource, KeyUpdates};
use crate::reconciler::{ApplyResult, DataPlane, Reconciler};
use crate::signals::{SignalAction, Signals};
use crate::{FatalError, GlobalRateLimits};
pub use config::{AddressConfig, FleetConfig, NamespacedName};
pub use fleets::FleetEngine;
use fleets::{FleetObjects, Fleets};
use gateways::Gateways;
use read_problems::ReadProblems;
pub use runs::{EmbeddedRun, FleetRun};
pub use self_signed::SelfSignedCertificate;
use snapshot_source::ClusterSource;
use statuses::{AddressSource, Statuses};

/// The Kubernetes controller.
#[derive(Debug)]
pub struct ClusterController {
    /// The cluster to connect to.
    pub access: ConnectOptions,
    /// The Lease and identity for leader election.
    pub candidate: Candidate,
    /// The settings of global rate limits.
    pub rate_limits: GlobalRateLimits,
    /// Whether EnvoyPatchPolicies are enabled.
    pub applies_patches: bool,
    /// Whether policies with Lua scripts or Wasm modules are rejected.
    pub refuses_lua_and_wasm: bool,
    /// Creates the pages below `/ui/` on the admin address.
    pub dashboard: DashboardFactory,
    /// Where the addresses of Gateways come from.
    pub addresses: AddressConfig,
    /// The `controllerName`s of other GatewayClasses to serve, besides the engine's own.
    pub controller_names: Vec<Arc<str>>,
}

impl ClusterController {
    /// Serves the Gateways with a proxy in this process until SIGTERM or SIGINT, then drains.
    ///
    /// # Errors
    /// If there is no cluster to connect to, or the proxy cannot start.
    pub async fn serve_embedded(&self, run: EmbeddedRun) -> Result<(), FatalError> {
        let EmbeddedRun { options, drain, ref installation } = run;
        let engine = Engine {
            refuses_lua_and_wasm: self.refuses_lua_and_wasm,
            ..self.with_controller_names(Engine::native_in_cluster(options.upstreams.clone()), installation)
        };
        let locality = options.locality.clone();
        let client = connect(&self.access).await?;
        let mut signals = Signals::listen()?;

        let (proxy, reports) = native::start(options, InheritedFds::default())?;
        let (watcher, election) =
            self.start_watcher_and_election(&client, installation.namespaces.clone(), &proxy);
        let data_plane = Arc::clone(&proxy) as Arc<dyn DataPlane>;
        let reuse_port = false;
        let (engine, data_plane) = self.rate_limits.attach(engine, data_plane, reuse_port)?;
        let zone_lookup = spawn_zone_lookup(locality, &client, &proxy);

        let has_fleets = false;
        let mut control_loop =
            ControlLoop::new(self, has_fleets, engine, data_plane, client, watcher, election.leading());
        let reader = native_reader(control_loop.reconciler.snapshot_reader(), &proxy);
        proxy.serve_ui(PageHandler::new(self.dashboard, reader));
        proxy.report_controller_metrics(control_loop.metrics_reader());

        let mut engines = Engines::Embedded(Arc::clone(&proxy), reports);
        let outcome = control_loop.run_until_shutdown(&mut engines, &mut signals).await;

        // Release the lease first, so that another controller can write while this one drains.
        election.end().await;
        drop(control_loop);
        drop(zone_lookup);
        outcome?;
        native::shutdown(&proxy, drain, &mut signals).await;
        Ok(())
    }

    /// Deploys and configures a fleet of proxies for each Gateway, until SIGTERM or SIGINT.
    ///
    /// # Errors
    /// If there is no cluster to connect to, or the xDS server or admin endpoint cannot start. Also if the mesh is on
    /// although the namespaces are limited.
    pub async fn serve_fleets(&self, run: FleetRun<'_>) -> Result<(), FatalError> {
        let FleetRun { config, options, defaults, ref installation } = run;
        config.check_namespaces(&installation.namespaces)?;
        let client = connect(&self.access).await?;
        let mut signals = Signals::listen()?;

        // In fleet mode, this process proxies no traffic. It starts a minimal proxy all the same, whose admin endpoint serves the
        // controller's own health checks and metrics.
        let (admin_proxy, _) =
            native::start(ProxyOptions { workers: 1, access_log: None, ..options }, InheritedFds::default())?;
        admin_proxy
            .disable_tap("a controller of fleets serves no requests: tap a pod of a native fleet instead");

        // A fleet that all Gateways of a class share runs in the namespace of `ca_secret`, so that namespace must be watched too.
        let namespaces = installation.namespaces.clone().including(&config.ca_secret.namespace);
        let (watcher, election) = self.start_watcher_and_election(&client, namespaces, &admin_proxy);

        let engine = match config.engine {
            FleetEngine::Envoy(_) => {
                bootstrap::with_validation(Engine::envoy_fleets(config.upstreams.clone()))
            }
            FleetEngine::Native => Engine::native_fleets(config.upstreams.clone()),
        };
        let engine = Engine {
            applies_patches: self.applies_patches,
            mesh: config.mesh,
            refuses_lua_and_wasm: self.refuses_lua_and_wasm,
            ..self.with_controller_names(engine, installation)
        };

        let (fleets, reported) = Fleets::new(config.engine.clone());

        // The xDS server must know when our watches are outdated, so that it does not hand out an old configuration.
        fleets.follow(Arc::new(ClusterSource(watcher.freshness())));
        fleets.share_replies(config, &client, self.candidate.identity.clone(), election.leading());
        let controllers = engine.controllers();
        let objects = fleets.serve(config, defaults, controllers, client.clone(), election.leading()).await?;
        let data_plane = Arc::clone(&fleets) as Arc<dyn DataPlane>;
        let reuse_port = false;
        let (engine, data_plane) = self.rate_limits.attach(engine, data_plane, reuse_port)?;

        let has_fleets = true;
        let mut control_loop =
            ControlLoop::new(self, has_fleets, engine, data_plane, client, watcher, election.leading());

        // We can start to watch the fleets' objects before the first configuration, but only if all namespaces are watched.
        // With a limited scope, we do not know the namespaces until that configuration is there.
        if !installation.namespaces.is_limited() {
            objects.prefetch();
        }

        let reader = fleets_reader(control_loop.reconciler.snapshot_reader(), objects.traffic());
        control_loop.objects = Some(objects);
        admin_proxy.serve_ui(PageHandler::new(self.dashboard, reader));
        let loop_metrics = control_loop.metrics_reader();
        let fleets_for_metrics = Arc::clone(&fleets);
        admin_proxy.report_controller_metrics(move || {
            loop_metrics().into_iter().chain(fleets_for_metrics.metrics()).collect()
        });

        let mut engines = Engines::Fleets { admin_proxy, fleets: Arc::clone(&fleets), reported };
        let outcome = control_loop.run_until_shutdown(&mut engines, &mut signals).await;
        fleets.close();
        election.end().await;
        outcome
    }

    /// Gives an engine the `controllerName`s that this controller serves.
    fn with_controller_names(&self, engine: Engine, installation: &Installation) -> Engine {
        engine
            .with_own_controller_name(installation.own_controller_name.as_ref())
            .with_controller_names(&self.controller_names)
    }

    /// Starts the watches and the leader election. This controller becomes the leader only while its watches are up to date. The admin
    /// endpoint of `proxy` reports how up to date they are.
    fn start_watcher_and_election(
        &self,
        client: &Client,
        namespaces: NamespaceScope,
        proxy: &ProxyHandle,
    ) -> (ClusterWatcher, LeaderElection) {
        let watcher = ClusterWatcher::spawn(
            client.clone(),
            WatchOptions::default().scope(namespaces.including(&self.candidate.namespace)),
        );
        let freshness = watcher.freshness();
        proxy.report_cluster_sync(move || ClusterSync {
            staleness: freshness.staleness(),
            is_disconnected: freshness.is_disconnected(),
        });
        let election = LeaderElection::join(
            client.clone(),
            ElectionOptions::new(self.candidate.clone()).while_fresh(watcher.freshness()),
        );
        (watcher, election)
    }
}

/// Looks up the node's zone in the background and passes it to the proxy, unless the zone is configured. Dropping
/// the result cancels the lookup.
fn spawn_zone_lookup(locality: Locality, client: &Client, proxy: &Arc<ProxyHandle>) -> JoinSet<()> {
    let mut zone_lookup = JoinSet::new();
    let Locality { zone: None, node: Some(node) } = locality else { return zone_lookup };

    let client = client.clone();
    let proxy = Arc::clone(proxy);
    zone_lookup.spawn(async move {
        let zone = portcullis_cluster::zone_of(client, &node).await;
        proxy.locate(Locality { zone, node: Some(node) });
    });
    zone_lookup
}

/// The data plane, and the channel of its reports.
enum Engines {
    Embedded(Arc<ProxyHandle>, mpsc::UnboundedReceiver<Report>),
    Fleets {
        /// Serves the controller's admin endpoint.
        admin_proxy: Arc<ProxyHandle>,
        fleets: Arc<Fleets>,
        /// Notified when the fleets have reports.
        reported: watch::Receiver<()>,
    },
}

/// A report from the data plane.
enum EngineEvent {
    /// The embedded proxy's report, such as the result of binding a port.
    Report(Report),
    /// The fleets' reports, as store changes.
    Changes(Vec<Change>),
}

impl Engines {
    /// Waits for the data plane's next report. `None` once its channel is closed.
    async fn next(&mut self) -> Option<EngineEvent> {
        match self {
            Self::Embedded(_, reports) => reports.recv().await.map(EngineEvent::Report),
            Self::Fleets { fleets, reported, .. } => {
                reported.changed().await.ok()?;
                Some(EngineEvent::Changes(fleets.take_reports()))
            }
        }
    }

    /// Marks the controller as ready, once the initial sync is complete.
    ///
    /// A proxy's admin endpoint reports readiness once that proxy has a configuration. The embedded proxy gets one anyway.
    /// `admin_proxy` never would, so it is given an empty one.
    fn mark_ready(&self) {
        if let Self::Fleets { admin_proxy, .. } = self {
            admin_proxy.apply(&Arc::default());
        }
    }

    fn reload(&self) {
        match self {
            Self::Embedded(proxy, _) => native::reload(proxy),
            Self::Fleets { .. } => tracing::info!("nothing to reload: resources are watched"),
        }
    }
}

/// Which addresses, Services, finalizers and fleets a reconcile step recomputes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recompute {
    /// Only what the changes affect.
    Affected,
    /// Everything. This is needed after the initial sync, a change of leadership, or a change of the addresses in a Gateway's status.
    Everything,
}

/// The event loop, and everything that reacts to a change in the cluster.
struct ControlLoop {
    watcher: ClusterWatcher,
    reconciler: Reconciler,
    oidc_key: KeyUpdates,
    statuses: Statuses,
    gateways: Gateways,
    xbackend_services: XBackendServiceWriter,
    class_finalizer: ClassFinalizer,
    events: EventWriter,
    /// The Kubernetes objects of fleets, in fleet mode.
    objects: Option<FleetObjects>,
    leading: watch::Receiver<bool>,
    read_problems: ReadProblems,
    /// Changes buffered until the initial sync is complete; nothing is served or written before that.
    buffered: Option<Vec<Change>>,
}

impl ControlLoop {
    fn new(
        config: &ClusterController,
        has_fleets: bool,
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        client: Client,
        watcher: ClusterWatcher,
        leading: watch::Receiver<bool>,
    ) -> Self {
        let controllers = engine.controllers();

        // All replicas need the same key for OIDC cookies, so it is kept in a Secret. The Secret is named after the Lease, because that name
        // is the same for all replicas of an installation.
        let Candidate { namespace, name, .. } = &config.candidate;
        let (secret, oidc_key) = KeySecret::new(client.clone(), namespace, &format!("{name}-oidc"));
        let key_source = KeySource::Secret(Box::new(secret));
        // These arguments, and the empty `sources`, only matter when the configuration comes from files.
        let (port_offset, echo_backends, state_directory) = (0, None, None);
        let sources = SourceMap::default();
        let reconciler = Reconciler::new(
            engine,
            data_plane,
            port_offset,
            echo_backends,
            sources,
            key_source,
            state_directory,
        );

        let reconnect_grace = if has_fleets { fleets::RECONNECT_GRACE } else { Duration::ZERO };
        let statuses = Statuses::start(client.clone(), controllers.clone(), leading.clone(), reconnect_grace);

        // The first of the `controllerName`s is this installation's own.
        let own_name = controllers.first().cloned().unwrap_or_default();
        let xbackend_services = XBackendServiceWriter::new(client.clone(), own_name, leading.clone());
        let class_finalizer = ClassFinalizer::new(client.clone(), controllers.clone(), leading.clone());
        let events = EventWriter::start(client.clone(), leading.clone());
        let gateways = Gateways::new(&config.addresses, has_fleets, &controllers, client, leading.clone());

        Self {
            watcher,
            reconciler,
            oidc_key,
            statuses,
            gateways,
            xbackend_services,
            class_finalizer,
            events,
            objects: None,
            leading,
            read_problems: ReadProblems::default(),
            buffered: Some(Vec::new()),
        }
    }

    /// A function that reads the controller's metrics, from any thread.
    fn metrics_reader(&self) -> impl Fn() -> Vec<MetricFamily> + Send + Sync + use<> {
        let reconciler = self.reconciler.metrics().reader();
        let write_counts = self.statuses.write_counts();
        let leading = self.leading.clone();
        move || {
            let WriteCounts { written, conflicts, failures, pending } = *write_counts.borrow();
            let is_leader = *leading.borrow();
            let writes =
                StatusWriteMetrics { is_leader, written, conflicts, failures, pending: pending as u64 };
            reconciler().into_iter().chain(writes.collect()).collect()
        }
    }

    /// Handles one event at a time, until a signal asks for shutdown or a reconcile step fails.
    async fn run_until_shutdown(
        &mut self,
        engines: &mut Engines,
        signals: &mut Signals,
    ) -> Result<(), FatalError> {
        loop {
            tokio::select! {
                action = signals.next() => match action {
                    SignalAction::Shutdown => return Ok(()),
                    SignalAction::Reload => engines.reload(),
                },
                Some(event) = engines.next() => match event {
                    EngineEvent::Report(report) => {
                        let result = self.reconciler.apply_bind_reports(vec![report]).await?;
                        self.publish(result, Recompute::Affected);
                    }
                    EngineEvent::Changes(changes) => self.reconcile(changes, Recompute::Affected).await?,
                },
                batch = self.watcher.next() => {
                    let is_initial_sync = batch.synced && self.buffered.is_some();
                    self.apply_batch(batch).await?;
                    if is_initial_sync {
                        engines.mark_ready();
                    }
                }
                changes = self.reconciler.next_reports() => self.reconcile(changes, Recompute::Affected).await?,
                Some(report) = self.oidc_key.next() => self.reconcile(vec![report], Recompute::Affected).await?,
                // Some statuses are held back for a while. These objects have now waited long enough.
                overdue = self.statuses.overdue() => self.statuses.update_desired(&self.reconciler, overdue),
                // A new leader must recheck everything.
                Ok(()) = self.leading.changed() => {
                    self.reconcile(Vec::new(), Recompute::Everything).await?;
                    self.write_events(self.reconciler.diagnostics().keys());
                }
                observation = next_fleet_observation(&mut self.objects) => self.observe_fleet(&observation).await?,
                report = self.gateways.published() => {
                    self.statuses.resume_addresses(AddressSource::PublishedService);
                    self.reconcile(vec![Change::Report(report)], Recompute::Affected).await?;
                }
            }
        }
    }

    /// Applies a batch of the cluster's changes. Until the initial sync is complete, changes are only buffered. The batch that completes it is
    /// applied together with all buffered changes.
    async fn apply_batch(&mut self, batch: Batch) -> Result<(), FatalError> {
        let have_problems_changed =
            self.read_problems.update(batch.problems, self.watcher.waiting(), batch.synced);
        if have_problems_changed {
            self.reconciler.set_read_problems(self.read_problems.diagnostics(), self.read_problems.count());
        }

        // If the addresses in some Gateway's status have changed, the allocation of addresses must be recomputed.
        let must_reallocate = self.gateways.observe(&batch.seen);
        let mut recompute = if must_reallocate { Recompute::Everything } else { Recompute::Affected };
        self.statuses.observe(batch.seen);

        let mut changes = batch.changes;
        if batch.synced
            && let Some(buffered) = self.buffered.take()
        {
            tracing::info!("initial cluster sync complete");
            recompute = Recompute::Everything;
            let addresses = self.gateways.initial_addresses().await;
            if addresses.is_published_unknown {
                tracing::warn!(
                    "the statuses of Gateways and Ingresses wait until the published Service is read"
                );
                self.statuses.withhold_addresses(AddressSource::PublishedService);
            }
            if self.objects.is_some() {
                self.statuses.withhold_addresses(AddressSource::Fleets);
            }
            changes = [addresses.reports, buffered, changes].concat();
        }
        self.reconcile(changes, recompute).await
    }

    /// Applies the observed status of a fleet's Kubernetes objects.
    async fn observe_fleet(&mut self, observation: &FleetObservation) -> Result<(), FatalError> {
        let Some(objects) = &mut self.objects else { return Ok(()) };
        let changes = objects.observe(self.reconciler.store(), observation);
        self.reconcile(changes, Recompute::Affected).await
    }

    /// Applies changes and publishes the results. Before the initial sync is complete, only buffers the changes.
    ///
    /// Addresses are allocated in the same step, so that no Gateway is resolved without the address it is about to get.
    async fn reconcile(&mut self, changes: Vec<Change>, recompute: Recompute) -> Result<(), FatalError> {
        if let Some(buffered) = &mut self.buffered {
            buffered.extend(changes);
            return Ok(());
        }

        let resync = recompute == Recompute::Everything;
        let allocate = |store: &Store, changes: &ChangeSet| {
            let mut reports = self.gateways.allocate(store, changes, resync);
            if let Some(objects) = &mut self.objects {
                reports.extend(objects.forget_replaced_owners(store, changes));
                reports.extend(objects.track_services(store, changes));
            }
            reports
        };
        let result = self.reconciler.apply_with(changes, allocate).await?;
        self.publish(result, recompute);
        Ok(())
    }

    /// Updates the statuses, the finalizers, the Services and the fleets' objects after a reconcile step.
    fn publish(&mut self, result: ApplyResult, recompute: Recompute) {
        // Nothing is written before the initial sync is complete.
        if self.buffered.is_some() {
            return;
        }
        let resync = recompute == Recompute::Everything;

        self.update_xbackend_services(&result, resync);
        if resync || ClassFinalizer::is_affected_by(&result.changes) {
            self.class_finalizer.update(self.reconciler.store());
        }

        self.gateways.update_services(&self.reconciler, &result.changes, resync);
        // The fleets precede the statuses, which are withheld until the planned fleets have been observed.
        self.update_fleets(&result.changes, resync);

        self.write_events(&result.changed_objects);
        self.statuses.update_desired(&self.reconciler, result.changed_objects);
    }

    /// Updates the fleets' objects, if the changes affect them or `resync` is set.
    fn update_fleets(&mut self, changes: &ChangeSet, resync: bool) {
        let Some(objects) = &mut self.objects else { return };
        if resync || objects.is_affected_by(changes) {
            objects.update(&self.reconciler);
        }
        if self.statuses.awaits_addresses(AddressSource::Fleets) && objects.are_all_observed() {
            self.statuses.resume_addresses(AddressSource::Fleets);
        }
    }

    /// Queues Events for the diagnostics of those objects whose kind gets Events.
    fn write_events<'k>(&self, keys: impl IntoIterator<Item = &'k portcullis_api::ObjectKey>) {
        let store = self.reconciler.store();
        for key in keys {
            // We write only in the namespaces that we watch.
            if !EventWriter::reports(key.kind) || !store.is_watched(EventWriter::namespace(key)) {
                continue;
            }
            let Some(object) = store.get(key) else { continue };
            let diagnostics = self.reconciler.diagnostics().get(key);
            self.events.update(object, diagnostics.map_or(&[], |diagnostics| diagnostics));
        }
    }

    /// Updates the Services of XBackends, if a changed object or status affects them or `resync` is set.
    fn update_xbackend_services(&mut self, result: &ApplyResult, resync: bool) {
        let store = self.reconciler.store();
        let mut changed = result.changes.objects.iter().chain(&result.changed_objects);
        if !resync && !changed.any(|key| self.xbackend_services.is_affected_by(store, key)) {
            return;
        }

        // An XBackend's status has the form of a policy's, with an ancestor for each of our Gateways that uses the XBackend.
        let is_used = |backend: &_| match self.reconciler.status(backend) {
            Some(Status::Policy(status)) => !status.ancestors.is_empty(),
            _ => false,
        };
        self.xbackend_services.update(store, &is_used);
    }
}

/// The next observation of a fleet's objects. Never completes in embedded mode.
async fn next_fleet_observation(objects: &mut Option<FleetObjects>) -> FleetObservation {
    match objects {
        Some(objects) => objects.next_observation().await,
        None => std::future::pending().await,
    }
}
