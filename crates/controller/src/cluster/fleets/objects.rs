//! Keeps the Kubernetes objects of each fleet (the proxy pods of a Gateway or GatewayClass) up to date.
//!
//! It derives each fleet's pod settings, bootstrap and certificate Secrets from the store. [`FleetWriter`] applies the
//! workloads and Services to the cluster.

mod idle;
mod warnings;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use portcullis_api::envoy_proxy::{EnvoyProxySpec, IpFamily};
use portcullis_api::{Kind, ObjectKey};
use portcullis_cluster::{
    Client, DesiredFleet, EffectiveEnvoyProxy, FleetOptions, FleetPlan, FleetServiceTracker, FleetStatus,
    FleetWriter, ManagedSecret, StalledRollouts,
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
use warnings::WarningLog;

/// The kinds that determine which fleets exist and how they are deployed.
const FLEET_KINDS: [Kind; 5] =
    [Kind::Gateway, Kind::GatewayClass, Kind::ListenerSet, Kind::EnvoyProxy, Kind::ClientTrafficPolicy];
/// The kinds that determine metric sinks, which are part of Envoy's bootstrap.
const METRIC_SINK_KINDS: [Kind; 6] = [
    Kind::Service,
    Kind::Backend,
    Kind::XBackend,
    Kind::ReferenceGrant,
    Kind::BackendTlsPolicy,
    Kind::ConfigMap,
];

/// Keeps the objects of all fleets up to date.
pub(in crate::cluster) struct FleetObjects {
    fleets: Arc<Fleets>,
    services: FleetServiceTracker,
    writer: FleetWriter,
    idle: RefCell<IdleFleets>,
    warnings: RefCell<WarningLog>,
    certificates: watch::Sender<Arc<DesiredSecrets>>,
    /// The Secrets that belong to no Gateway: that of the mesh's proxies.
    fixed_secrets: DesiredSecrets,
    controllers: Vec<Arc<str>>,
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
    /// Whether pods have IPv6 addresses, at which kubelets may probe them.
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
        let (namespace, pod_settings) = (config.ca_secret.namespace.clone(), PodSettings::new(config));
        let (services, sends_metrics) = (FleetServiceTracker::new(&namespace), Cell::new(false));
        let mesh_secret_name = format!("{}-mesh", config.ca_secret.name);
        let mesh_watch =
            config.mesh.map(|_| ManagedSecret::new(client.clone(), &namespace, &mesh_secret_name).watch());
        let certificates =
            Certificates::start(client, tls_state, leading, writer.secret_events(), mesh_watch);
        let mesh_secret = json!({"namespace": namespace, "name": mesh_secret_name});
        let fixed_secrets = config.mesh.map(|_| (MESH_CLUSTER.to_owned(), mesh_secret)).into_iter().collect();
        Self {
            fleets,
            services,
            writer,
            idle: RefCell::default(),
            warnings: RefCell::default(),
            certificates,
            fixed_secrets,
            controllers,
            namespace,
            pod_settings,
            defaults,
            sends_metrics,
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
        traffic::of_fleets(FleetDiscovery {
            engine: self.pod_settings.engine.clone(),
            ports: self.fleets.ports.subscribe(),
            pods: self.writer.pods(),
            class_namespace: self.namespace.clone(),
        })
    }

    /// Follows the IP families and the pods of the fleets' Services. Returns the reports that changed.
    pub(in crate::cluster) fn track_services(&mut self, store: &Store, changes: &ChangeSet) -> Vec<Change> {
        self.fleets.mesh.get().inspect(|mesh| mesh.track_namespaces(store, changes));
        self.pod_settings.has_ipv6 |= self.services.is_ipv6_cluster(store);
        let Some((reports, pods)) = self.services.update(store, changes) else { return Vec::new() };
        self.fleets.set_pod_locations(pods);
        reports
    }

    /// Whether the changes can affect any fleet's objects.
    pub(in crate::cluster) fn is_affected_by(&self, changes: &ChangeSet) -> bool {
        let changed_any_of =
            |kinds: &[Kind]| changes.objects.iter().any(|object| kinds.contains(&object.kind));
        changed_any_of(&FLEET_KINDS)
            || self.sends_metrics.get() && changed_any_of(&METRIC_SINK_KINDS)
            || changes
                .reports
                .iter()
                .any(|report| matches!(report, ReportKey::Refused(_) | ReportKey::WatchedNamespaces))
    }

    /// Recomputes the desired objects.
    pub(in crate::cluster) fn update(&self, reconciler: &Reconciler) {
        let accepted = |set: &ObjectKey| is_accepted(reconciler, set);
        self.sends_metrics.set(false);
        // The two callbacks below also collect each fleet's metric sinks and its certificate Secret.
        let sinks: RefCell<BTreeMap<ObjectKey, Vec<MetricSink>>> = RefCell::default();
        let effective_settings = |gateway: &ObjectKey| {
            let fleet_settings = reconciler.fleet_settings(gateway)?;
            if fleet_settings.settings.iter().flatten().any(|settings| sends_metrics(settings)) {
                self.sends_metrics.set(true);
            }
            let configured = metric_sinks::of(&fleet_settings.metric_collectors, &self.pod_settings.settings);
            sinks.borrow_mut().insert(fleet_settings.fleet.clone(), configured);
            let settings =
                fleet_settings.settings.map_or_else(EffectiveEnvoyProxy::Unusable, EffectiveEnvoyProxy::By);
            Some((fleet_settings.fleet, settings))
        };
        let fleets = portcullis_cluster::FleetInputs {
            store: reconciler.store(),
            controllers: &self.controllers,
            accepted: &accepted,
            governed: &effective_settings,
            namespace: &self.namespace,
        };
        let desired_secrets = RefCell::new(self.fixed_secrets.clone());
        let http3_ports = |owner: &ObjectKey| reconciler.http3_ports(owner);
        let prepare_pods = |fleet: &Fleet| {
            let pod_inputs = self
                .pod_settings
                .pod_inputs(fleet, sinks.borrow_mut().remove(&fleet.owner).unwrap_or_default());
            self.warnings.borrow_mut().check(fleet, &pod_inputs, &self.defaults);
            desired_secrets
                .borrow_mut()
                .insert(identity::name(&fleet.owner), fleet.metadata(&pod_inputs.certificates));
            pod_inputs
        };
        let options =
            FleetOptions::new(&prepare_pods).http3_ports(&http3_ports).defaults(self.defaults.clone());
        let desired_fleets = fleets.desired_fleets(&options);
        // A fleet that is left as it is keeps running, so its certificate must still be renewed.
        let mut desired_secrets = desired_secrets.into_inner();
        for (owner, _) in
            desired_fleets.iter().filter(|(_, fleet)| matches!(fleet, DesiredFleet::Stay { .. }))
        {
            let name = identity::name(owner);
            if let Some(previous) = self.certificates.borrow().get(&name) {
                desired_secrets.entry(name).or_insert_with(|| previous.clone());
            }
        }
        self.warnings.borrow_mut().retain(|owner| desired_fleets.contains_key(owner));
        self.writer.set_plan(FleetPlan::new(desired_fleets).computed_from(&fleets));
        self.idle.borrow_mut().update(&self.fleets, reconciler.store());
        self.certificates.send_if_modified(|before| {
            let is_new = **before != desired_secrets;
            if is_new {
                *before = Arc::new(desired_secrets);
            }
            is_new
        });
    }

    /// The next observed fleet status.
    pub(in crate::cluster) async fn status(&mut self) -> FleetStatus {
        self.writer.next_status().await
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

    fn native(&self, fleet: &Fleet) -> cluster::Native {
        let host = match self.host.contains(':') {
            true => format!("[{}]", self.host),
            false => self.host.clone(),
        };
        let options = [
            ("--controller", format!("{host}:{}", self.port)),
            ("--certificates", CERTIFICATES.to_owned()),
            ("--node-id", "$(POD_NAMESPACE)/$(POD_NAME)".to_owned()),
            ("--cluster", identity::name(&fleet.owner)),
            ("--state-dir", STATE_FOLDER.to_owned()),
            ("--admin", format!("[::]:{}", fleet.metrics_port())),
            ("--node", "$(NODE_NAME)".to_owned()),
        ];
        let options = options.into_iter().map(|(name, value)| format!("{name}={value}"));
        let arguments =
            std::iter::once("proxy".to_owned()).chain(options).chain(self.proxy_args.iter().cloned());
        cluster::Native { image: self.own_image.clone(), arguments: arguments.collect() }
    }

    /// Where Envoy serves health and metrics. Unlike the native proxy, it does not start with `[::]` on a kernel
    /// without IPv6, so that is used only where IPv6 is known to exist.
    fn envoy_health_address(&self, fleet: &Fleet) -> SocketAddr {
        let family = fleet.settings.as_ref().and_then(|settings| settings.ip_family.as_ref());
        match self.has_ipv6 || matches!(family, Some(IpFamily::Ipv6 | IpFamily::DualStack)) {
            true => (Ipv6Addr::UNSPECIFIED, fleet.metrics_port()).into(),
            false => (Ipv4Addr::UNSPECIFIED, fleet.metrics_port()).into(),
        }
    }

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
        let bootstrap = bootstrap.json();
        let custom_bootstrap = fleet.settings.as_ref().and_then(|settings| settings.bootstrap.as_ref());
        // An invalid bootstrap is reported on its EnvoyProxy, which then applies to no fleet.
        let changed = custom_bootstrap
            .and_then(|custom_bootstrap| bootstrap::changed(&bootstrap, custom_bootstrap).ok());
        cluster::Envoy {
            image: self.image.clone(),
            own_image: self.own_image.clone(),
            bootstrap: changed.unwrap_or(bootstrap).to_string(),
            files,
            cluster: identity::name(&fleet.owner),
        }
    }
}

#[cfg(test)]
mod tests;
