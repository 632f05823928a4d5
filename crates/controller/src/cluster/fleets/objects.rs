//! Keeps the Kubernetes objects of each fleet (the proxy pods of a Gateway or GatewayClass) up to date.
//!
//! It derives each fleet's pod settings, bootstrap and certificate Secrets from the store. [`FleetWriter`] applies the
//! workloads and Services to the cluster.

mod idle;
mod owners;
mod warnings;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use portcullis_api::envoy_proxy::{EnvoyProxySpec, IpFamily};
use portcullis_api::{Kind, ObjectKey};
use portcullis_cluster::{
    Client, DesiredFleet, EffectiveEnvoyProxy, FleetObservation, FleetOptions, FleetPlan,
    FleetServiceTracker, FleetStatus, FleetWriter, ManagedSecret, StalledRollouts,
};
use portcullis_controller_core::{bootstrap, metric_sinks};
use portcullis_fleet::bootstrap::{Bootstrap, Discovery, MetricSink, Metrics, RemoteDiscovery};
use portcullis_fleet::cluster::{
    self, ADMIN_SOCKET, BOOTSTRAP_FOLDER, CERTIFICATES, Fleet, FleetDefaults, PodInputs, Program,
    STATE_FOLDER,
};
use portcullis_fleet::{host, identity};
use portcullis_store::{Change, ChangeSet, Report, ReportKey, Store};
use portcullis_telemetry::TrafficReportReader;
use portcullis_xds::Settings;
use serde_json::json;
use tokio::sync::watch;

use super::certificates::{Certificates, DesiredSecrets};
use super::server_tls::TlsReceiver;
use super::{FleetConfig, FleetEngine, Fleets, MESH_CLUSTER};
use crate::cluster::gateways::is_accepted;
use crate::reconciler::Reconciler;
use crate::traffic::{self, FleetDiscovery};
use idle::IdleFleets;
use owners::FleetOwners;
use warnings::WarningLog;

/// The kinds that determine which fleets exist and how they are deployed.
const FLEET_KINDS: [Kind; 5] =
    [Kind::Gateway, Kind::GatewayClass, Kind::ListenerSet, Kind::EnvoyProxy, Kind::ClientTrafficPolicy];
/// The kinds that can change a metric sink, for example through the Service of its collector. Sinks are part of Envoy's
/// bootstrap, which is in turn part of the fleet's objects.
const METRIC_SINK_KINDS: [Kind; 6] = [
    Kind::Service,
    Kind::Backend,
    Kind::XBackend,
    Kind::ReferenceGrant,
    Kind::BackendTlsPolicy,
    Kind::ConfigMap,
];

/// The metric sinks of each fleet, by its owner.
type SinksByFleet = BTreeMap<ObjectKey, Vec<MetricSink>>;

/// Keeps the objects of all fleets up to date.
pub(in crate::cluster) struct FleetObjects {
    fleets: Arc<Fleets>,
    services: FleetServiceTracker,
    writer: FleetWriter,
    owners: FleetOwners,
    /// The fleets that must stop serving, because their Gateway has become invalid.
    idle: RefCell<IdleFleets>,
    warnings: RefCell<WarningLog>,
    certificates: watch::Sender<Arc<DesiredSecrets>>,
    /// The Secrets that belong to no Gateway. The only one is that of the mesh's proxies.
    fixed_secrets: DesiredSecrets,
    controllers: Vec<Arc<str>>,
    /// The namespace of the fleets that GatewayClasses own.
    namespace: String,
    pod_settings: PodSettings,
    defaults: FleetDefaults,
    /// Whether any EnvoyProxy configures a metric sink.
    sends_metrics: Cell<bool>,
}

/// The pod settings that all fleets share.
struct PodSettings {
    engine: FleetEngine,
    /// The Envoy image.
    image: String,
    /// The Portcullis image.
    own_image: String,
    platform_uids: bool,
    /// The host and port at which proxies reach the xDS server.
    host: String,
    port: u16,
    /// Extra arguments for native proxies.
    proxy_args: Vec<String>,
    /// The xDS settings for Envoys.
    settings: Settings,
    /// Whether the cluster's pods have IPv6 addresses. The kubelet may then send its health probes over IPv6.
    has_ipv6: bool,
}

impl FleetObjects {
    pub(super) fn start(
        fleets: Arc<Fleets>,
        config: &FleetConfig,
        defaults: FleetDefaults,
        controllers: Vec<Arc<str>>,
        client: Client,
        leading: watch::Receiver<bool>,
        tls_state: TlsReceiver,
    ) -> Self {
        let controller = controllers.first().cloned().unwrap_or_default();
        let writer = FleetWriter::start(client.clone(), controller, leading.clone());
        let namespace = config.ca_secret.namespace.clone();
        let pod_settings = PodSettings::new(config);
        let services = FleetServiceTracker::new(&namespace);

        let mut mesh_watch = None;
        let mut fixed_secrets = DesiredSecrets::new();
        if config.mesh.is_some() {
            let name = format!("{}-mesh", config.ca_secret.name);
            mesh_watch = Some(ManagedSecret::new(client.clone(), &namespace, &name).watch());
            fixed_secrets.insert(MESH_CLUSTER.to_owned(), json!({"namespace": namespace, "name": name}));
        }
        let certificates =
            Certificates::start(client, tls_state, leading, writer.secret_events(), mesh_watch);
        Self {
            fleets,
            services,
            writer,
            owners: FleetOwners::default(),
            idle: RefCell::default(),
            warnings: RefCell::default(),
            certificates,
            fixed_secrets,
            controllers,
            namespace,
            pod_settings,
            defaults,
            sends_metrics: Cell::new(false),
        }
    }

    /// Starts reading the fleets' objects in all namespaces, while the store is still being synced.
    pub(in crate::cluster) fn prefetch(&self) {
        self.writer.prefetch();
    }

    /// Follows the running pods of all fleets.
    pub(super) fn pods(&self) -> watch::Receiver<Option<Arc<portcullis_cluster::FleetPods>>> {
        self.writer.pods()
    }

    /// Follows the stalled rollouts of all fleets.
    pub(super) fn stalled_rollouts(&self) -> watch::Receiver<StalledRollouts> {
        self.writer.stalled_rollouts()
    }

    /// A reader of the traffic of all fleets' pods.
    pub(in crate::cluster) fn traffic(&self) -> TrafficReportReader {
        traffic::fleets_reader(FleetDiscovery {
            engine: self.pod_settings.engine.clone(),
            ports: self.fleets.ports.subscribe(),
            pods: self.writer.pods(),
            class_namespace: self.namespace.clone(),
        })
    }

    /// Processes the changes to the fleets' Services and EndpointSlices, which tell the IP families and the pods' locations. Also passes
    /// changed Namespaces on to the mesh. Returns the changed reports (facts for the store) about IP families.
    pub(in crate::cluster) fn track_services(&mut self, store: &Store, changes: &ChangeSet) -> Vec<Change> {
        if let Some(mesh) = self.fleets.mesh.get() {
            mesh.track_namespaces(store, changes);
        }
        self.pod_settings.has_ipv6 |= self.services.is_ipv6_cluster(store);
        let Some((reports, pods)) = self.services.update(store, changes) else { return Vec::new() };
        self.fleets.set_pod_locations(pods);
        reports
    }

    /// Forgets what was observed for each owner that the changes have replaced with a new object of the same name. Returns the
    /// reports that changed.
    pub(in crate::cluster) fn forget_replaced_owners(
        &mut self,
        store: &Store,
        changes: &ChangeSet,
    ) -> Vec<Change> {
        let mut reports = Vec::new();
        for owner in self.owners.take_replaced(store, changes) {
            reports.extend(self.fleets.forget_owner(&owner));
        }
        reports
    }

    /// Whether the changes can affect any fleet's objects.
    pub(in crate::cluster) fn is_affected_by(&self, changes: &ChangeSet) -> bool {
        let changed_any_of =
            |kinds: &[Kind]| changes.objects.iter().any(|object| kinds.contains(&object.kind));
        let affects_metric_sinks = self.sends_metrics.get() && changed_any_of(&METRIC_SINK_KINDS);

        // A fleet can also change when an object is rejected as invalid, or when the set of watched namespaces changes.
        let has_relevant_report = changes
            .reports
            .iter()
            .any(|report| matches!(report, ReportKey::Refused(_) | ReportKey::WatchedNamespaces));
        changed_any_of(&FLEET_KINDS) || affects_metric_sinks || has_relevant_report
    }

    /// Recomputes the desired objects and certificate Secrets of all fleets.
    pub(in crate::cluster) fn update(&mut self, reconciler: &Reconciler) {
        // `desired_fleets` below calls `effective_settings` for each Gateway, and then `pod_inputs` for each fleet. As a side effect,
        // the first fills in `sends_metrics` and `sinks`, and the second takes the sinks and fills in `desired_secrets`.
        self.sends_metrics.set(false);
        let sinks = RefCell::new(SinksByFleet::new());
        let desired_secrets = RefCell::new(self.fixed_secrets.clone());

        let accepted = |set: &ObjectKey| is_accepted(reconciler, set);
        let effective_settings =
            |gateway: &ObjectKey| self.effective_settings(reconciler, gateway, &mut sinks.borrow_mut());
        let fleet_inputs = portcullis_cluster::FleetInputs {
            store: reconciler.store(),
            controllers: &self.controllers,
            accepted: &accepted,
            governed: &effective_settings,
            namespace: &self.namespace,
        };

        let http3_ports = |owner: &ObjectKey| reconciler.http3_ports(owner);
        let pod_inputs = |fleet: &Fleet| {
            let fleet_sinks = sinks.borrow_mut().remove(&fleet.owner).unwrap_or_default();
            self.prepare_pods(fleet, fleet_sinks, &mut desired_secrets.borrow_mut())
        };
        let options =
            FleetOptions::new(&pod_inputs).http3_ports(&http3_ports).defaults(self.defaults.clone());
        let desired_fleets = fleet_inputs.desired_fleets(&options);

        let mut desired_secrets = desired_secrets.into_inner();
        self.keep_secrets_of_untouched_fleets(&desired_fleets, &mut desired_secrets);

        self.warnings.borrow_mut().retain(|owner| desired_fleets.contains_key(owner));
        let planned_owners = desired_fleets.keys().cloned().collect();
        self.writer.set_plan(FleetPlan::new(desired_fleets).computed_from(&fleet_inputs));
        self.owners.set_planned(planned_owners);
        self.idle.borrow_mut().update(&self.fleets, reconciler.store());
        self.set_desired_secrets(desired_secrets);
    }

    /// The owner of a Gateway's fleet, and the EnvoyProxy settings that apply to it. Also records the fleet's metric
    /// sinks in `sinks`, and sets `sends_metrics` if the settings name any.
    fn effective_settings(
        &self,
        reconciler: &Reconciler,
        gateway: &ObjectKey,
        sinks: &mut SinksByFleet,
    ) -> Option<(ObjectKey, EffectiveEnvoyProxy)> {
        let fleet_settings = reconciler.fleet_settings(gateway)?;
        if let Ok(Some(settings)) = &fleet_settings.settings
            && sends_metrics(settings)
        {
            self.sends_metrics.set(true);
        }
        let fleet_sinks = metric_sinks::of(&fleet_settings.metric_collectors, &self.pod_settings.settings);
        sinks.insert(fleet_settings.fleet.clone(), fleet_sinks);

        let settings = match fleet_settings.settings {
            Ok(settings) => EffectiveEnvoyProxy::By(settings),
            Err(why) => EffectiveEnvoyProxy::Unusable(why),
        };
        Some((fleet_settings.fleet, settings))
    }

    /// What a fleet's pods need from the controller. Also logs the fleet's warnings, and adds its certificate's Secret
    /// to `secrets`.
    fn prepare_pods(&self, fleet: &Fleet, sinks: Vec<MetricSink>, secrets: &mut DesiredSecrets) -> PodInputs {
        let pod_inputs = self.pod_settings.pod_inputs(fleet, sinks);
        self.warnings.borrow_mut().check(fleet, &pod_inputs, &self.defaults);
        secrets.insert(identity::name(&fleet.owner), fleet.metadata(&pod_inputs.certificates));
        pod_inputs
    }

    /// Adds the previous Secret of each fleet that is left as it is (`Stay`), for example because its settings are invalid. `prepare_pods` may
    /// not have been called for such a fleet. But the fleet keeps running, so its certificate must still be renewed.
    fn keep_secrets_of_untouched_fleets(
        &self,
        fleets: &BTreeMap<ObjectKey, DesiredFleet>,
        secrets: &mut DesiredSecrets,
    ) {
        for (owner, fleet) in fleets {
            if !matches!(fleet, DesiredFleet::Stay { .. }) {
                continue;
            }
            let name = identity::name(owner);
            if let Some(previous) = self.certificates.borrow().get(&name) {
                secrets.entry(name).or_insert_with(|| previous.clone());
            }
        }
    }

    /// Passes the Secrets to the task that issues certificates, which is woken only if they differ.
    fn set_desired_secrets(&self, secrets: DesiredSecrets) {
        self.certificates.send_if_modified(|current| {
            let is_new = **current != secrets;
            if is_new {
                *current = Arc::new(secrets);
            }
            is_new
        });
    }

    /// Waits for the next change in the status of a fleet's objects. Pass the result to [`Self::observe`].
    pub(in crate::cluster) async fn next_observation(&mut self) -> FleetObservation {
        self.writer.next_observation().await
    }

    /// Records the observed status of a fleet's objects. Returns the reports that changed.
    pub(in crate::cluster) fn observe(
        &mut self,
        store: &Store,
        observation: &FleetObservation,
    ) -> Vec<Change> {
        let is_recorded = self.owners.record(store, observation);
        if !is_recorded {
            return Vec::new();
        }
        match observation.owner_uid {
            Some(_) => self.fleets.observe(&observation.status),
            None => self.fleets.forget_owner(&observation.status.fleet),
        }
    }

    /// Whether the objects of every fleet that the last [update](Self::update) planned have been observed.
    pub(in crate::cluster) fn are_all_observed(&self) -> bool {
        self.owners.are_all_observed()
    }
}

fn sends_metrics(settings: &EnvoyProxySpec) -> bool {
    let metrics = settings.telemetry.as_ref().and_then(|telemetry| telemetry.metrics.as_ref());
    metrics.is_some_and(|metrics| !metrics.sinks.is_empty())
}

/// A fleet's addresses and errors, as store changes.
pub(super) fn status_changes(status: &FleetStatus) -> [Change; 3] {
    let fleet = || status.fleet.clone();
    let addresses = match &status.addresses {
        Some(addresses) => Change::Report(Report::FleetAddresses(fleet(), Arc::clone(addresses))),
        None => Change::Retract(ReportKey::FleetAddresses(fleet())),
    };
    let load_balancer_error = match &status.load_balancer_error {
        Some(message) => Change::Report(Report::LoadBalancerError(fleet(), Arc::clone(message))),
        None => Change::Retract(ReportKey::LoadBalancerError(fleet())),
    };
    let update_error = match &status.update_error {
        Some(message) => Change::Report(Report::FleetUpdateError(fleet(), Arc::clone(message))),
        None => Change::Retract(ReportKey::FleetUpdateError(fleet())),
    };
    [addresses, load_balancer_error, update_error]
}

/// Whether this process has a routable IPv6 address. In a pod, that means that the pod network has IPv6.
fn has_ipv6_address() -> bool {
    let addresses = portcullis_cluster::addresses::node_addresses();
    addresses.iter().any(|ip| matches!(ip, IpAddr::V6(ip) if !ip.is_unicast_link_local()))
}

impl PodSettings {
    fn new(config: &FleetConfig) -> Self {
        let (host, port) = config.advertised.clone();
        Self {
            engine: config.engine.clone(),
            image: config.envoy_image.clone(),
            own_image: config.image.clone(),
            platform_uids: config.platform_uids,
            host,
            port,
            proxy_args: config.proxy_args.clone(),
            settings: config.engine.settings(),
            has_ipv6: has_ipv6_address(),
        }
    }

    fn pod_inputs(&self, fleet: &Fleet, sinks: Vec<MetricSink>) -> PodInputs {
        let program = match self.engine {
            FleetEngine::Envoy(_) => Program::Envoy(self.envoy(fleet, sinks)),
            FleetEngine::Native => Program::Native(self.native(fleet)),
        };
        PodInputs {
            program,
            certificates: format!("{}-xds", fleet.name()),
            platform_uids: self.platform_uids,
        }
    }

    /// The image and the command line of a fleet's native proxies.
    fn native(&self, fleet: &Fleet) -> cluster::Native {
        let is_ipv6_address = self.host.contains(':');
        let host = if is_ipv6_address { format!("[{}]", self.host) } else { self.host.clone() };
        let options = [
            ("--controller", format!("{host}:{}", self.port)),
            ("--certificates", CERTIFICATES.to_owned()),
            ("--node-id", "$(POD_NAMESPACE)/$(POD_NAME)".to_owned()),
            ("--cluster", identity::name(&fleet.owner)),
            ("--state-dir", STATE_FOLDER.to_owned()),
            ("--admin", format!("[::]:{}", fleet.metrics_port())),
            ("--node", "$(NODE_NAME)".to_owned()),
        ];

        let mut arguments = vec!["proxy".to_owned()];
        arguments.extend(options.into_iter().map(|(name, value)| format!("{name}={value}")));
        arguments.extend(self.proxy_args.iter().cloned());
        cluster::Native { image: self.own_image.clone(), arguments }
    }

    /// The address at which Envoy serves health checks and metrics.
    ///
    /// On a kernel without IPv6, Envoy fails to start if it is told to listen on `[::]`, whereas our own proxy copes. So `[::]` is used only
    /// if IPv6 is known to exist.
    fn envoy_health_address(&self, fleet: &Fleet) -> SocketAddr {
        let family = fleet.settings.as_ref().and_then(|settings| settings.ip_family.as_ref());
        let has_ipv6 = self.has_ipv6 || matches!(family, Some(IpFamily::Ipv6 | IpFamily::DualStack));
        let wildcard: IpAddr =
            if has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        SocketAddr::new(wildcard, fleet.metrics_port())
    }

    /// The images, the bootstrap and the additional files of a fleet's Envoys.
    fn envoy(&self, fleet: &Fleet, sinks: Vec<MetricSink>) -> cluster::Envoy {
        let remote_discovery = RemoteDiscovery {
            host: self.host.clone(),
            port: self.port,
            certificates: CERTIFICATES.into(),
            files: BOOTSTRAP_FOLDER.into(),
        };
        let files = remote_discovery.files().into_iter().map(|(name, json)| (name, json.to_string()));
        let files: BTreeMap<&'static str, String> = files.collect();

        let bootstrap = Bootstrap {
            node: None,
            admin: ADMIN_SOCKET.into(),
            discovery: Discovery::Certified(remote_discovery),
            max_connections: host::MAX_CONNECTIONS,
            observed_at: Some(self.envoy_health_address(fleet)),
            metrics: Metrics { sinks, ..Metrics::of(fleet.settings.as_deref()) },
            runtime: serde_json::Map::new(),
        };
        let default_bootstrap = bootstrap.json();

        let custom_bootstrap = fleet.settings.as_ref().and_then(|settings| settings.bootstrap.as_ref());
        // The error can be ignored here. An EnvoyProxy with an invalid bootstrap was rejected earlier, and so applies to no fleet.
        let customized =
            custom_bootstrap.and_then(|custom| bootstrap::changed(&default_bootstrap, custom).ok());
        cluster::Envoy {
            image: self.image.clone(),
            own_image: self.own_image.clone(),
            bootstrap: customized.unwrap_or(default_bootstrap).to_string(),
            files,
            cluster: identity::name(&fleet.owner),
        }
    }
}

#[cfg(test)]
mod tests;
