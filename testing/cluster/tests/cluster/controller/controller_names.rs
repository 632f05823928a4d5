//! Two installations in one cluster: with a `controllerName` each, or by mistake with the same.

use std::{pin::pin, process::Command, time::Duration};

use futures::TryStreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Api, api::WatchParams, core::WatchEvent, runtime::wait::await_condition};
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_testkit::wait_for_async;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::controller::{
    client::{TrafficLoop, get},
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, TIMEOUT, status},
    site::{BYSTANDER, SITE, route},
};

/// The process name, Lease and admin port of the second installation.
const SECOND: &str = "second";
const SECOND_LEASE: &str = "--lease=portcullis/second";
const SECOND_ADMIN_PORT: u16 = 9976;
/// Its options as a controller of fleets.
const SECOND_FLEETS: [&str; 4] = [
    "--data-plane=fleet",
    "--xds-secret=portcullis/second-xds",
    "--xds-listen=127.0.0.1:18001",
    "--xds-address=127.0.0.1:18001",
];

const OWN_NAME: &str = "--own-controller-name=example.com/internal";
const INTERNAL_GATEWAY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: internal}
spec: {controllerName: example.com/internal}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: internal}
spec: {gatewayClassName: internal, listeners: [{name: http, protocol: HTTP, port: 80}]}
";

/// How long the writes of two contending controllers are counted.
const MEASURED: Duration = Duration::from_secs(12);
/// In that time each writes six times at once, and again after 1, 3 and 7 seconds. A change of its own status adds a few.
const MAX_CHANGES: usize = 24;
/// A report ends 65 seconds after the last repeated write, which may wait for 30.
const RECOVERY: Duration = Duration::from_secs(120);

const REPORT: &str = "cannot keep its writes to the cluster: something keeps overwriting";
const RECOVERED: &str = "can keep its writes to the cluster again";

impl Fixture {
    /// A controller that shares no Lease with the first. The ServiceAccount may use only that of the first.
    fn second_controller(&self) -> Command {
        let network = self.cluster.network();
        let mut command = network.command(&self.program);
        command.args(["controller", SECOND_LEASE, "--kubeconfig"]).arg(self.cluster.kubeconfig());
        command.arg(format!("--admin={}:{SECOND_ADMIN_PORT}", network.address()));
        command
    }

    /// Starts it in embedded mode, with the upper half of the address pool.
    fn start_second(&mut self, arguments: &[&str]) {
        let pool = self.cluster.network().gateway_addresses();
        let upper_half = pool.subnets(pool.prefix_len() + 1).unwrap().last().unwrap();
        let mut command = self.second_controller();
        command.arg(format!("--address-pool={upper_half}")).args(arguments);
        self.cluster.run(SECOND, &mut command).unwrap();
    }

    /// The addresses that the Gateway `web` is given, from the first change on and for [`MEASURED`].
    async fn address_changes(&self, initial: &str, version: &str) -> Vec<String> {
        let gateways = self.objects("v1", "Gateway", SITE);
        let mut events = pin!(gateways.watch(&WatchParams::default(), version).await.unwrap());
        let mut changes: Vec<String> = Vec::new();
        let mut deadline = Instant::now() + TIMEOUT;
        while let Ok(event) = timeout_at(deadline, events.try_next()).await {
            let WatchEvent::Modified(gateway) = event.unwrap().unwrap() else { continue };
            let address = status(&gateway)["addresses"][0]["value"].as_str().unwrap_or_default();
            if address != changes.last().map_or(initial, String::as_str) {
                if changes.is_empty() {
                    deadline = Instant::now() + MEASURED;
                }
                changes.push(address.to_owned());
            }
        }
        changes
    }

    async fn second_metrics(&self) -> String {
        let mut stream =
            TcpStream::connect((self.cluster.network().address(), SECOND_ADMIN_PORT)).await.unwrap();
        stream
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .await
            .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    /// What `portcullis status` prints, on both streams.
    fn status_text(&self, arguments: &[&str]) -> String {
        let output =
            self.cluster.network().command(&self.program).arg("status").args(arguments).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    /// The version of each object that only one of the installations may write.
    fn versions(&self) -> String {
        let columns = "--output=custom-columns=KIND:kind,NAME:metadata.name,VERSION:metadata.resourceVersion";
        let kinds = "gatewayclasses,gateways,services,endpointslices";
        let output =
            self.cluster.kubectl().args(["get", kinds, "--namespace", SITE, columns]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    /// Creates a route with these parents, and waits until each installation has written its entry.
    async fn add_shared_route(&self, name: &str, parents: &str) {
        self.cluster.apply(&route(name, &format!("{name}.example")).replace("{name: web}", parents)).unwrap();
        let has_both =
            |status: &Value| status["parents"].as_array().is_some_and(|parents| parents.len() == 2);
        self.wait_for_status("HTTPRoute", SITE, name, "seen by both", has_both).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_installation_with_its_own_name_leaves_the_others_objects_alone() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let external = fixture.serve_site().await;
    fixture.cluster.apply(INTERNAL_GATEWAY).unwrap();
    fixture.start_second(&[OWN_NAME]);
    let internal = fixture.address(SITE, "internal").await;
    fixture.add_shared_route("both", "{name: web}, {name: internal}").await;
    for (gateway, routes) in [("web", 2), ("internal", 1)] {
        let is_counted = |status: &Value| status["listeners"][0]["attachedRoutes"] == routes;
        fixture.wait_for_status("Gateway", SITE, gateway, "counting the route", is_counted).await;
    }
    for (address, host, expected) in
        [(&external, "both.example", 200), (&internal, "both.example", 200), (&internal, BYSTANDER, 404)]
    {
        let responds = async || get(address, host, "/").await.is_ok_and(|(status, _)| status == expected);
        wait_for_async(&format!("{host} at {address}"), responds).await;
    }

    // The writes of a class's status and of its finalizer can conflict, and one of them is then repeated after a delay.
    fixture.cluster.await_class(SECOND, "internal").await.unwrap();
    let classes = fixture.objects("v1", "GatewayClass", "");
    for class in [CLASS, "internal"] {
        let finalizers = async || classes.get(class).await.unwrap().metadata.finalizers;
        wait_for_async("the class has its finalizer", finalizers).await;
    }
    let has_services = |versions: &String| {
        ["web-portcullis-ipv4", "internal-internal-ipv4"].iter().all(|slice| versions.contains(slice))
    };
    let before =
        wait_for_async("both have a Service", async || Some(fixture.versions()).filter(has_services)).await;

    // A new leader compares every object. The route attaches to no listener, so it changes no Gateway.
    assert!(fixture.cluster.terminate(CONTROLLER) && fixture.cluster.terminate(SECOND));
    fixture.start_controller();
    fixture.start_second(&[OWN_NAME]);
    fixture.add_shared_route("later", "{name: web, port: 1}, {name: internal, port: 1}").await;
    assert_eq!(fixture.versions(), before);

    let kubeconfig = format!("--kubeconfig={}", fixture.cluster.kubeconfig().display());
    for (arguments, expected) in
        [(vec![&*kubeconfig], "Gateway/site/web"), (vec![&kubeconfig, OWN_NAME], "Gateway/site/internal")]
    {
        let text = fixture.status_text(&arguments);
        let gateways: Vec<&str> = text.lines().filter(|line| line.starts_with("Gateway/")).collect();
        assert_eq!(gateways, [expected], "{text}");
    }
}

/// The two built-in names share a field manager, so it does not tell whose a status is.
#[tokio::test(flavor = "multi_thread")]
async fn a_controller_of_envoy_fleets_leaves_the_native_ones_statuses_alone() {
    let Some(mut fixture) = Fixture::start().await else { return };
    fixture.serve_site().await;
    fixture.wait_for_attached_routes(1).await;
    let gateways = fixture.objects("v1", "Gateway", SITE);
    let before = gateways.get("web").await.unwrap().metadata.resource_version;
    fixture.cluster.install_fleets().unwrap();
    let mut second = fixture.second_controller();
    fixture.cluster.run(SECOND, second.args(SECOND_FLEETS)).unwrap();
    fixture.cluster.await_class(SECOND, ENVOY_CLASS).await.unwrap();
    // Statuses are written in order, so the Gateway has been compared once a later class is accepted.
    let later = "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: later}, \
                 spec: {controllerName: portcullis.dev/envoy-gateway-controller}}";
    fixture.cluster.apply(&format!("---\n{later}")).unwrap();
    fixture.cluster.await_class(SECOND, "later").await.unwrap();
    assert_eq!(gateways.get("web").await.unwrap().metadata.resource_version, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_controllers_of_one_class_slow_down_report_it_and_keep_serving() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    let traffic = TrafficLoop::start(&address, BYSTANDER);
    let gateway = fixture.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    fixture.start_second(&[]);
    let changes = fixture.address_changes(&address, &gateway.metadata.resource_version.unwrap()).await;
    eprintln!("the address changed {} times in {MEASURED:?}", changes.len());
    assert!((2..=MAX_CHANGES).contains(&changes.len()), "{} changes", changes.len());
    assert_eq!(get(&changes[0], BYSTANDER, "/").await.unwrap().0, 200, "the second serves too");
    assert_eq!(traffic.stop().await.0, [""; 0]);

    let of_gateway = format!("{REPORT} Gateway/site/web");
    for controller in [CONTROLLER, SECOND] {
        wait_for_async("it is logged", async || fixture.log(controller).contains(&of_gateway)).await;
    }
    let metrics = fixture.second_metrics().await;
    // One for the Gateway's status, and one for the EndpointSlice of its Service.
    assert!(metrics.contains("portcullis_io_failures{operation=\"keep_writes\"} 2\n"), "{metrics}");
    let text = fixture.status_text(&["--admin=127.0.0.1:9975"]);
    assert!(text.contains("PC0128") && text.contains("overwriting Gateway/site/web"), "{text}");

    assert!(fixture.cluster.terminate(SECOND));
    let recovered = async {
        while fixture.log(CONTROLLER).matches(RECOVERED).count() < 2 {
            sleep(Duration::from_millis(500)).await;
        }
    };
    timeout(RECOVERY, recovered).await.expect("the reports end");
    assert_eq!(fixture.address(SITE, "web").await, address);
    assert_eq!(fixture.log(CONTROLLER).matches(&of_gateway).count(), 1);
    assert!(!fixture.status_text(&["--admin=127.0.0.1:9975"]).contains("PC0128"));
}

/// Each wants the fleet's pods to connect to itself.
#[tokio::test(flavor = "multi_thread")]
async fn two_controllers_of_one_fleet_slow_down_and_report_it() {
    let Some(mut fixture) = Fixture::start_fleets("native").await else { return };
    let without_pods = envoy_proxy(1).replace("replicas: 2", "replicas: 0");
    fixture.cluster.apply(&[without_pods, gateway(CLASS, "web")].join("---\n")).unwrap();
    let mut second = fixture.second_controller();
    fixture.cluster.run(SECOND, second.args(SECOND_FLEETS).arg("--engine=native")).unwrap();

    let deployments: Api<Deployment> = Api::namespaced(fixture.client.clone(), SITE);
    let is_changed =
        |found: Option<&Deployment>| found.is_some_and(|found| found.metadata.generation > Some(1));
    timeout(TIMEOUT, await_condition(deployments.clone(), "web-portcullis", is_changed))
        .await
        .unwrap()
        .unwrap();
    sleep(MEASURED).await;
    let generation = deployments.get("web-portcullis").await.unwrap().metadata.generation.unwrap();
    eprintln!("the Deployment changed {generation} times in {MEASURED:?}");
    assert!(usize::try_from(generation).unwrap() <= MAX_CHANGES, "{generation} changes");
    for controller in [CONTROLLER, SECOND] {
        let report = format!("{REPORT} Deployment/site/web-portcullis");
        wait_for_async("it is logged", async || fixture.log(controller).contains(&report)).await;
    }
}
