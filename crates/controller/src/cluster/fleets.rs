//! The xDS server for fleets. It gives each fleet its own part of the configuration, over mTLS.
//!
//! A *fleet* is the set of proxy pods of one Gateway, or of a GatewayClass whose Gateways share their proxies. That Gateway or class is the
//! fleet's *owner*. A proxy says which fleet it belongs to in its xDS `node.cluster`.
//!
//! The control loop passes in a *model*, the configuration of all fleets. Each fleet's part is translated to a *snapshot* of xDS resources
//! and published. The proxies' ACKs and NACKs go back to the loop as *reports*, the facts from which statuses are computed.

mod acks;
mod certificates;
mod connections;
mod localities;
mod mesh;
mod objects;
mod peer_acks;
mod peer_nacks;
mod rollouts;
mod server_tls;
mod translation;

use std::collections::{BTreeMap, HashMap};
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use portcullis_ads::{Audience, Event, Server, SnapshotUpdate};
use portcullis_api::ObjectKey;
use portcullis_cluster::{Client, FleetStatus, ManagedSecret, PodLocations};
use portcullis_controller_core::object_key;
use portcullis_fleet::cluster::FleetDefaults;
use portcullis_fleet::identity;
use portcullis_model::{Model, Origin, Ports};
use portcullis_proxy::bind_dual_stack;
use portcullis_store::Change;
use portcullis_telemetry::{FleetProxyCounts, MetricFamily};
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{Notify, watch};
use tokio::time::sleep_until;

use super::{FleetConfig, NamespacedName};
use crate::FatalError;
use crate::envoy::log_nack;
use crate::nacks::{NackMessages, Nacks};
use crate::reconciler::DataPlane;
pub(super) use acks::RECONNECT_GRACE;
use acks::{AckSummary, FleetAckState, PeerAcks, Publication};
use connections::ConnectionMonitor;
use mesh::MESH_CLUSTER;
use mesh::Mesh;
pub(super) use objects::FleetObjects;
use peer_acks::PeerAckStore;
use peer_nacks::PeerNackStore;
use server_tls::{CaManager, TlsReceiver};
pub use translation::FleetEngine;
use translation::FleetTranslator;

/// The xDS server for all fleets.
pub(super) struct Fleets {
    server: Server,
    translation: FleetEngine,
    state: Arc<Mutex<State>>,
    /// If a fleet has no connected proxy by a deadline, that is reported. This wakes the task that waits for the next such
    /// deadline, whenever an earlier one may have been added.
    deadline_changed: Arc<Notify>,
    /// Set once the server runs, if the mesh is on.
    mesh: OnceLock<Mesh>,
    /// The ports that each fleet serves. They are kept outside `state`, which is locked during a translation, so that the dashboard can read
    /// them without waiting.
    ports: watch::Sender<Arc<BTreeMap<Origin, Arc<Ports>>>>,
    /// How many proxies each fleet has. These are kept outside `state` too, so that reading the metrics does not wait.
    proxy_counts: watch::Sender<Vec<FleetProxyCounts>>,
}

/// What the control loop and the task that handles xDS events share.
struct State {
    fleets: HashMap<Origin, PublishedFleet>,
    /// Where the pods of each fleet run, by the fleet's owner.
    pods: BTreeMap<ObjectKey, PodLocations>,
    acks: FleetAckState,
    nacks: Nacks,
    /// The NACKs of this controller's proxies, to share with other controllers.
    local_nacks: watch::Sender<NackMessages>,
    /// The reports that the control loop has not taken yet, in order.
    changes: Vec<Change>,
    /// Notified whenever reports are added to `changes`.
    reported: watch::Sender<()>,
}

/// The last model published for a fleet, and its translator.
struct PublishedFleet {
    name: Arc<str>,
    translator: FleetTranslator,
    ports: Arc<Ports>,
    model: Arc<Model>,
}

impl Fleets {
    /// Starts with no fleets. The receiver is notified when there are [reports to take](DataPlane::take_reports).
    pub(super) fn new(translation: FleetEngine) -> (Arc<Self>, watch::Receiver<()>) {
        let (server, events) = Server::new();
        let (reported, receiver) = watch::channel(());
        let state = State {
            fleets: HashMap::new(),
            pods: BTreeMap::new(),
            acks: FleetAckState::new(Instant::now()),
            nacks: Nacks::default(),
            local_nacks: watch::Sender::default(),
            changes: Vec::new(),
            reported,
        };
        let state = Arc::new(Mutex::new(state));

        let deadline_changed = Arc::new(Notify::new());
        tokio::spawn(process_events(
            events,
            server.clone(),
            Arc::clone(&state),
            Arc::clone(&deadline_changed),
        ));

        let fleets = Self {
            server,
            translation,
            state,
            deadline_changed,
            mesh: OnceLock::new(),
            ports: watch::Sender::default(),
            proxy_counts: watch::Sender::default(),
        };
        (Arc::new(fleets), receiver)
    }

    /// Starts the xDS server, which accepts proxies once its certificates are available, and the writer of the
    /// fleets' Kubernetes objects.
    pub(super) async fn serve(
        self: &Arc<Self>,
        config: &FleetConfig,
        defaults: FleetDefaults,
        controllers: Vec<Arc<str>>,
        client: Client,
        leading: watch::Receiver<bool>,
    ) -> Result<FleetObjects, FatalError> {
        let tls_state = match &config.certificates {
            Some(directory) => server_tls::follow_files(directory)?,
            None => {
                let secret = &config.ca_secret;
                let secret = ManagedSecret::new(client.clone(), &secret.namespace, &secret.name);
                CaManager::start(secret, leading.clone(), config.ca_overlap)
            }
        };

        let address = config.listen;
        let listener = bind_dual_stack(address).and_then(TcpListener::from_std).map_err(|error| {
            FatalError::new(format!("cannot listen on {address}: {error}"))
                .hint("choose another address with --xds-listen")
        })?;
        tracing::info!(%address, "xDS server listening");
        tokio::spawn(serve(self.server.clone(), listener, tls_state.clone()));

        if config.mesh.is_some() {
            let controller = controllers.first().cloned().unwrap_or_default();
            self.mesh.get_or_init(|| {
                Mesh::start(self.server.clone(), &controller, client.clone(), leading.clone())
            });
        }

        let objects =
            FleetObjects::start(Arc::clone(self), config, defaults, controllers, client, leading, tls_state);
        let monitor = ConnectionMonitor::new(
            objects.pods(),
            objects.stalled_rollouts(),
            config.ca_secret.namespace.clone(),
        );
        tokio::spawn(rollouts::report(objects.stalled_rollouts(), Arc::clone(self)));
        tokio::spawn(monitor.run(Arc::clone(self)));
        Ok(objects)
    }

    /// Exchanges ACKs and NACKs with the other replicas of the controller, through two Secrets that are named after the CA's Secret.
    ///
    /// Each proxy is connected to only one replica, but the leader needs the replies of all proxies to write the statuses.
    pub(super) fn share_replies(
        self: &Arc<Self>,
        config: &FleetConfig,
        client: &Client,
        identity: String,
        leading: watch::Receiver<bool>,
    ) {
        let NamespacedName { namespace, name } = &config.ca_secret;
        let secret_with_suffix =
            |suffix| ManagedSecret::new(client.clone(), namespace, &format!("{name}-{suffix}"));

        let peer_acks = PeerAckStore::new(secret_with_suffix("acks"), identity.clone(), leading.clone());
        tokio::spawn(peer_acks.run(Arc::clone(self)));

        let secret = secret_with_suffix("refusals");
        let local_messages = self.state().local_nacks.subscribe();
        let peer_nacks = PeerNackStore { secret, identity, leading, local_messages };
        let fleets = Arc::clone(self);
        tokio::spawn(peer_nacks.run(move |from_peers| {
            let mut state = fleets.state();
            let changes = state.nacks.set_peer_nacks(from_peers);
            state.send(changes);
        }));
    }

    /// Records the ACKs that the other controllers know of, and returns this controller's summary. `None` before the
    /// first model.
    fn exchange_acks(&self, peers: PeerAcks, now: Instant) -> Option<AckSummary> {
        let mut state = self.state();
        let changes = state.acks.set_peers(peers, now);
        state.send(changes);
        state.acks.summary(now)
    }

    /// The metrics of the proxies' connections.
    pub(super) fn metrics(&self) -> Vec<MetricFamily> {
        MetricFamily::fleet_proxies(&self.proxy_counts.borrow())
    }

    /// Records the observed status of a fleet's Kubernetes objects. Returns the reports that changed.
    fn observe(&self, status: &FleetStatus) -> Vec<Change> {
        let mut state = self.state();
        // `awaits` is the reason why the fleet has no ready pod, if it has none.
        let reports =
            state.acks.observe(&identity::name(&status.fleet), status.awaits.as_ref(), Instant::now());
        self.deadline_changed.notify_one();

        state.send(objects::status_changes(status).into());
        state.take_reports_with(reports)
    }

    /// Forgets what was observed about the fleet of an owner that was deleted or replaced. Returns the reports that changed.
    fn forget_owner(&self, owner: &ObjectKey) -> Vec<Change> {
        let mut state = self.state();
        let reports = state.acks.forget_owner(&identity::name(owner), Instant::now());

        state.send(objects::status_changes(&FleetStatus::empty(owner)).into());
        state.take_reports_with(reports)
    }

    /// Records on which node and in which zone each proxy pod runs. A proxy prefers nearby endpoints, so a fleet is published again if the
    /// locations of its pods have changed.
    fn set_pod_locations(&self, pods: BTreeMap<ObjectKey, PodLocations>) {
        // `--node` or `--zone` gives all proxies the same locality, so their real locations do not matter.
        if self.translation.has_fixed_locality() {
            return;
        }

        let mut state = self.state();
        let previous = std::mem::replace(&mut state.pods, pods);
        let has_moved = |fleet: &&Origin| {
            object_key(fleet).is_some_and(|owner| previous.get(&owner) != state.pods.get(&owner))
        };
        let moved: Vec<Origin> = state.fleets.keys().filter(has_moved).cloned().collect();

        let now = Instant::now();
        let mut changes = Vec::new();
        for fleet in &moved {
            changes.extend(state.publish(&self.server, fleet, now));
        }
        state.send(changes);
    }

    /// Gives the xDS server a way to ask whether our view of the cluster is up to date. See [`Server::follow`].
    pub(super) fn follow(&self, source: Arc<dyn portcullis_ads::Source>) {
        self.server.follow(source);
    }

    /// Disconnects all proxies. They keep serving their current configuration.
    pub(super) fn close(&self) {
        self.server.close();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A poisoned lock is safe to use. After a panic during an update, the previous snapshot stays published until the next model replaces it.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Serves xDS once certificates are available, and follows their renewals. Proxies that connect earlier retry.
async fn serve(server: Server, listener: TcpListener, mut tls_state: TlsReceiver) {
    // The value is cloned at once, so that the channel's lock is not held.
    let available = tls_state.wait_for(Option::is_some).await.map(|current_tls| current_tls.clone());
    let Ok(Some(first_tls)) = available else { return };

    let (tls_sender, tls) = watch::channel(Arc::clone(&first_tls.server));
    let follow_renewals = async move {
        while tls_state.changed().await.is_ok() {
            if let Some(current_tls) = &*tls_state.borrow_and_update() {
                tls_sender.send_replace(Arc::clone(&current_tls.server));
            }
        }
        pending::<()>().await; // keep the last certificates
    };

    tokio::select! {
        result = server.serve_tls(listener, tls, server_tls::authorizer()) => if let Err(error) = result {
            tracing::error!("{error}");
        },
        () = follow_renewals => {}
    }
}

impl DataPlane for Fleets {
    fn apply(&self, model: &Arc<Model>) {
        if let Some(mesh) = self.mesh.get() {
            mesh.set_model(model);
        }
        self.ports.send_replace(Arc::clone(&model.fleets));

        let mut state = self.state();
        let now = Instant::now();
        let mut changes = Vec::new();

        let removed: Vec<Origin> =
            state.fleets.keys().filter(|fleet| !model.fleets.contains_key(*fleet)).cloned().collect();
        for fleet in removed {
            changes.extend(state.withdraw(&self.server, &fleet));
        }
        for (fleet, ports) in model.fleets.iter() {
            let has_changed = self.set_model(&mut state, fleet, ports, model);
            if has_changed {
                changes.extend(state.publish(&self.server, fleet, now));
            }
        }

        state.acks.finish_model();
        self.deadline_changed.notify_one();
        state.send(changes);
    }

    fn take_reports(&self) -> Vec<Change> {
        std::mem::take(&mut self.state().changes)
    }
}

impl Fleets {
    /// Records the model and the ports of a fleet. Returns whether the fleet is new, or its part of the model may have
    /// changed.
    fn set_model(&self, state: &mut State, fleet: &Origin, ports: &Arc<Ports>, model: &Arc<Model>) -> bool {
        let Some(owner) = object_key(fleet) else { return false };
        let Some(published) = state.fleets.get_mut(fleet) else {
            let new_fleet = PublishedFleet {
                name: identity::name(&owner).into(),
                translator: self.translation.new_translator(),
                ports: Arc::clone(ports),
                model: Arc::clone(model),
            };
            state.fleets.insert(fleet.clone(), new_fleet);
            return true;
        };

        let is_unchanged = published.ports == *ports
            && Arc::ptr_eq(&published.model.clusters, &model.clusters)
            && Arc::ptr_eq(&published.model.endpoints, &model.endpoints);
        if is_unchanged {
            return false;
        }
        published.ports = Arc::clone(ports);
        published.model = Arc::clone(model);
        true
    }
}

impl State {
    /// Stops publishing for a fleet that the model no longer has, and returns the reports that changed. The fleet's
    /// proxies keep their configuration until they are terminated.
    fn withdraw(&mut self, server: &Server, fleet: &Origin) -> Vec<Change> {
        let Some(published) = self.fleets.remove(fleet) else { return Vec::new() };
        server.withdraw(&Audience::Cluster(Arc::clone(&published.name)));

        let mut changes = Vec::new();
        changes.extend(self.acks.withdraw(&published.name));
        changes.extend(self.nacks.publish(Some(&published.name), None));
        changes.extend(self.nacks.set_unsent(&published.name, &[], &[]));
        changes
    }

    /// Translates and publishes a fleet's snapshot. Returns the reports that changed.
    ///
    /// With topology-aware routing, pods in different places prefer different endpoints. Such a pod gets its own *variant* of the snapshot.
    fn publish(&mut self, server: &Server, fleet: &Origin, now: Instant) -> Vec<Change> {
        let Some(published) = self.fleets.get_mut(fleet) else { return Vec::new() };
        let Some(owner) = object_key(fleet) else { return Vec::new() };
        let Some(model) = published.model.of_fleet(fleet).map(Arc::new) else { return Vec::new() };

        // The parts of the model that exceed a limit of the proxy are not sent. They are reported below, like rejections.
        let over_limit = published.translator.over_limit(&model);
        let snapshot = Arc::new(published.translator.update(&model));
        let no_pods = PodLocations::new();
        let pods = self.pods.get(&owner).unwrap_or(&no_pods);
        let variants = published.translator.variants((&model, &snapshot), pods);

        let name = Arc::clone(&published.name);
        let audience = Audience::Cluster(Arc::clone(&name));
        let generation =
            server.update(SnapshotUpdate::new(audience, Arc::clone(&snapshot)).variants(variants));

        let mut changes = self.nacks.publish(Some(&name), Some(&snapshot));
        changes.extend(self.nacks.set_unsent(&name, &over_limit, published.translator.patch_failures()));
        let publication = Publication { generation, snapshot: &snapshot, ports: &published.ports };
        changes.extend(self.acks.publish((&name, &owner), publication, now));
        changes
    }

    /// Handles an event of the xDS server, such as a proxy's ACK or NACK.
    fn handle_event(&mut self, server: &Server, event: &Event) {
        // If a proxy rejects what an EnvoyPatchPolicy has patched, the fleet's snapshot is published again without that patch.
        if let Some(fleet) = self.withdraw_rejected_patch(event) {
            let changes = self.publish(server, &fleet, Instant::now());
            return self.send(changes);
        }

        log_nack(event);
        let mut changes = self.acks.handle_event(event, Instant::now());
        changes.extend(self.nacks.handle_event(event));
        self.send(changes);
    }

    /// If the event is a proxy's rejection of an EnvoyPatchPolicy's patch, withdraws that patch and returns the proxy's
    /// fleet, which must then be published again. `None` for any other event.
    fn withdraw_rejected_patch(&mut self, event: &Event) -> Option<Origin> {
        let Event::Refused { node, .. } = event else { return None };
        let (fleet, published) =
            self.fleets.iter_mut().find(|(_, published)| published.name == node.cluster)?;
        let has_withdrawn = published.translator.withdraws_patch(event);
        has_withdrawn.then(|| fleet.clone())
    }

    /// Takes the queued reports, followed by these new ones. If the new reports were applied alone, an older queued one could be applied
    /// later and overwrite them.
    fn take_reports_with(&mut self, reports: Vec<Change>) -> Vec<Change> {
        self.send(reports);
        std::mem::take(&mut self.changes)
    }

    /// Queues reports for the control loop. Also passes our proxies' NACKs on to the other replicas, if they have changed.
    fn send(&mut self, changes: Vec<Change>) {
        let local_messages = self.nacks.local();
        if *self.local_nacks.borrow() != local_messages {
            self.local_nacks.send_replace(local_messages);
        }

        if !changes.is_empty() {
            self.changes.extend(changes);
            self.reported.send_replace(());
        }
    }
}

/// Turns the xDS server's events into reports. Also reports each fleet that still has no connected proxy when its deadline passes.
async fn process_events(
    mut events: UnboundedReceiver<Event>,
    server: Server,
    state: Arc<Mutex<State>>,
    deadline_changed: Arc<Notify>,
) {
    let locked = || state.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        let deadline = locked().acks.next_deadline();
        tokio::select! {
            event = events.recv() => match event {
                Some(event) => locked().handle_event(&server, &event),
                None => return,
            },
            () = deadline_changed.notified() => {}
            () = sleep_until_deadline(deadline) => {
                let mut state = locked();
                let changes = state.acks.expire(Instant::now());
                state.send(changes);
            }
        }
    }
}

async fn sleep_until_deadline(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline.into()).await,
        None => pending().await,
    }
}
