//! A cluster with two controllers behind relays, two fleets, and their clients.

mod budget;
mod convergence;
mod steps;

use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, SocketAddr, SocketAddrV4},
    path::Path,
    process::Command,
    sync::{Arc, Mutex, MutexGuard},
};

use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule};
use kube::Api;
use portcullis_api::Kind;
use portcullis_cluster_testing::{
    Bundle,
    bench::backend,
    controller::{CLASS, ENVOY_CLASS},
    network::FIRST_NODE,
    relay::{ApiRelay, XdsRelay},
};
use portcullis_testkit::wait_for_async;
use serde_json::Value;
use tokio::task::JoinSet;

pub(super) use self::convergence::poll;
use super::{
    clients,
    judge::{Invariant, Judge},
    objects::{self, Written},
    schedule::{Controllers, Fault, Restart, Step},
    world::{BACKENDS, Place, SIDE, WEB, World},
};
use crate::controller::{fixture::Fixture, site::SITE};

const CONTROLLERS: [&str; 2] = ["controller-0", "controller-1"];
const XDS_PORTS: [u16; 2] = [18_000, 18_001];
const ADMIN_PORTS: [u16; 2] = [9975, 9976];

/// The name and the namespace of the controllers' ServiceAccount.
const ACCOUNT: &str = "portcullis";
/// The controllers' ClusterRole.
const ROLE: &str = "portcullis";

/// The proxy that the fleets run.
#[derive(Clone, Copy, Debug)]
pub(super) enum Engine {
    Native,
    Envoy,
}

impl Engine {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Envoy => "envoy",
        }
    }

    const fn class(self) -> &'static str {
        match self {
            Self::Native => CLASS,
            Self::Envoy => ENVOY_CLASS,
        }
    }
}

pub(super) struct Testbed {
    engine: Engine,
    /// They end before the cluster does.
    clients: JoinSet<()>,
    pub(super) fixture: Fixture,
    api_relays: Vec<ApiRelay>,
    pub(super) xds_relay: Arc<XdsRelay>,
    backends: Vec<SocketAddrV4>,
    /// The rules of [`ROLE`] as installed.
    rules: Vec<PolicyRule>,
    /// The faults that have begun and not ended.
    faults: Vec<Fault>,
    pub(super) world: World,
    written: Written,
    backup: Option<(World, Written)>,
    /// What [`objects::identity`] gave for each Gateway at first.
    identities: BTreeMap<&'static str, Value>,
    pub(super) addresses: BTreeMap<Place, IpAddr>,
    judge: Arc<Mutex<Judge>>,
}

impl Testbed {
    /// Starts it, and waits for its pods. `None` if this machine cannot run clusters.
    pub(super) async fn start(engine: Engine) -> Option<Self> {
        let fixture = Fixture::dedicated("faults", Bundle::default()).await?;
        install(&fixture, engine);
        let network = fixture.cluster.network();
        let mut api_relays = Vec::new();
        for name in CONTROLLERS {
            api_relays.push(ApiRelay::start(&fixture.cluster, name, &fixture.kubeconfig).await.unwrap());
        }
        let replicas = XDS_PORTS.map(|port| SocketAddr::from((network.address(), port)));
        let xds_relay = XdsRelay::start(network.machine_address(), replicas.into()).await.unwrap();
        let backend = |digit| backend::serve(network.machine_address(), digit).unwrap();
        let role = Api::<ClusterRole>::all(fixture.client.clone()).get(ROLE).await.unwrap();
        let mut testbed = Self {
            engine,
            clients: JoinSet::new(),
            fixture,
            api_relays,
            xds_relay: Arc::new(xds_relay),
            backends: (b'0'..).take(BACKENDS).map(backend).collect(),
            rules: role.rules.unwrap(),
            faults: Vec::new(),
            world: World::default(),
            written: Written::default(),
            backup: None,
            identities: BTreeMap::new(),
            addresses: BTreeMap::new(),
            judge: Arc::new(Mutex::new(Judge::new(&World::default()))),
        };

        for (index, name) in CONTROLLERS.into_iter().enumerate() {
            let mut command = testbed.controller_command(index);
            testbed.fixture.cluster.run(name, &mut command).unwrap();
        }
        testbed.write(World::default()).await;
        testbed.find_pods().await;
        testbed.find_gateways().await;
        Some(testbed)
    }

    /// Returns to the first objects, with a pod on each controller, and starts the clients with a new judge.
    pub(super) async fn begin(&mut self) {
        self.clients.shutdown().await;
        // The verdict on the previous schedule must not be reported for this one.
        *self.judge() = Judge::new(&self.world);
        self.fixture.delete_undecodable_objects();
        self.write(World::default()).await;
        self.spread_pods().await.unwrap();
        self.await_convergence().await.unwrap();
        *self.judge() = Judge::new(&self.world);
        self.start_clients();
    }

    /// Prepares for [`Self::begin`] after a schedule that failed, which may have left faults, outdated controllers and new fleets.
    pub(super) async fn recover(&mut self) {
        self.clients.shutdown().await;
        for fault in self.faults.clone() {
            self.step(Step::End(fault)).await;
        }
        self.catch_up_with_kubelet();
        self.step(Step::Restart(Restart::Gracefully(Controllers::Both))).await;
        self.write(World::default()).await;
        self.find_pods().await;
        self.find_gateways().await;
    }

    pub(super) fn judge(&self) -> MutexGuard<'_, Judge> {
        self.judge.lock().unwrap()
    }

    /// Deletes a pod of [`WEB`], and waits until another is ready in its place.
    pub(super) async fn replace_pod(&mut self, address: IpAddr) {
        self.clients.shutdown().await;
        let selector = format!("--field-selector=status.podIP={address}");
        self.fixture.kubectl(&["delete", "pods", "--namespace", SITE, &selector]);
        self.find_pods().await;
    }

    /// Copies the logs of the controllers and the proxies into a folder.
    pub(super) fn save_logs(&self, folder: &Path) {
        let cluster = &self.fixture.cluster;
        let pods = cluster.folder().join(FIRST_NODE).join("log/pods");
        let logs = CONTROLLERS.into_iter().filter_map(|name| cluster.log(name)).chain([pods]);
        fs::create_dir_all(folder).unwrap();
        assert!(Command::new("cp").arg("--recursive").args(logs).arg(folder).status().unwrap().success());
    }

    fn controller_command(&self, index: usize) -> Command {
        let network = self.fixture.cluster.network();
        let mut command = network.command(&self.fixture.program);
        command.args(["controller", "--data-plane=fleet", "--engine", self.engine.name()]);
        command.arg("--kubeconfig").arg(self.api_relays[index].kubeconfig());
        command.arg(format!("--xds-listen={}:{}", network.address(), XDS_PORTS[index]));
        command.arg(format!("--xds-address={}", self.xds_relay.address()));
        command.arg(format!("--admin={}:{}", network.address(), ADMIN_PORTS[index]));
        command.env("POD_NAMESPACE", "portcullis").env("POD_NAME", CONTROLLERS[index]);
        command
    }

    fn start_clients(&mut self) {
        for (&place, &address) in &self.addresses {
            self.clients.spawn(clients::run(
                place,
                address,
                Arc::clone(&self.judge),
                Arc::clone(&self.xds_relay),
            ));
        }
    }

    /// Makes the cluster's objects those of a world.
    async fn write(&mut self, world: World) {
        self.judge().expect(&world);
        self.world = world;
        let manifests = self.world.manifests(self.engine.class(), &self.backends);
        self.written.update(&self.fixture.client, manifests).await;
    }

    /// Waits until [`WEB`] has two ready pods and no other.
    async fn find_pods(&mut self) {
        let find = async || {
            let mut pods = objects::list(&self.fixture.client, Kind::Pod).await;
            pods.retain(|pod| pod["metadata"]["labels"]["gateway.networking.k8s.io/gateway-name"] == WEB);
            let is_ready = |pod: &Value| {
                pod["status"]["containerStatuses"][0]["ready"] == true
                    && pod["metadata"]["deletionTimestamp"].is_null()
            };
            if pods.len() == 2 && pods.iter().all(is_ready) {
                return Ok(pods);
            }
            Err(format!(
                "the pods of {WEB} are not ready: {:?}",
                Vec::from_iter(pods.iter().map(|pod| &pod["status"]))
            ))
        };
        for (index, pod) in poll(convergence::START_TIMEOUT, find).await.unwrap().iter().enumerate() {
            self.addresses
                .insert(Place::Pod(index), pod["status"]["podIP"].as_str().unwrap().parse().unwrap());
        }
    }

    async fn find_gateways(&mut self) {
        for gateway in [WEB, SIDE] {
            let with_address = async || {
                let live = self.written.read_all(&self.fixture.client).await;
                let identity = objects::identity(&live, gateway, self.engine.class());
                let address: IpAddr = identity["gatewayAddress"].as_str()?.parse().ok()?;
                (identity["serviceAddress"] == identity["gatewayAddress"]).then_some((identity, address))
            };
            let (identity, address) = wait_for_async("the Gateway has an address", with_address).await;
            self.identities.insert(gateway, identity);
            self.addresses.insert(Place::Address(gateway), address);
        }
    }

    /// Checks invariant 1.
    async fn check_objects(&self) {
        let live = self.written.read_all(&self.fixture.client).await;
        for ((kind, name), change) in self.written.changes(&live) {
            self.judge().violate(Invariant::ObjectsAreKept, &format!("{} {name}", kind.as_str()), &change);
        }
        for (gateway, first) in &self.identities {
            let now = objects::identity(&live, gateway, self.engine.class());
            if now != *first {
                let subject = format!("the Service of {gateway}");
                self.judge().violate(
                    Invariant::ObjectsAreKept,
                    &subject,
                    &format!("{first} has become {now}"),
                );
            }
        }
    }
}

fn install(fixture: &Fixture, engine: Engine) {
    fixture.install_all_crds();
    fixture.cluster.install_fleets().unwrap();
    fixture.kubectl(&["create", "namespace", SITE]);
    // `portcullis status` chooses its engine by the classes.
    let other_class = match engine {
        Engine::Native => ENVOY_CLASS,
        Engine::Envoy => CLASS,
    };
    fixture.kubectl(&["delete", "gatewayclass", other_class]);
}
