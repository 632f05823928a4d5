//! Only the listeners that a proxy has acknowledged are programmed, whichever controller it is connected to.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, api::ListParams};
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_testkit::wait_for_async;
use serde_json::{Map, Value};

use crate::controller::{
    connections::admin_get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, condition, condition_status, status},
    site::SITE,
};

const LEADER: &str = "leader";
const ADMIN_PORT: u16 = 9975;
const PROXY_METRICS_PORT: u16 = 19_001;

/// Listeners for another host on the first one's port, and on another port.
const NEW_LISTENERS: &str = "port: 80}, {name: host, protocol: HTTP, port: 80, hostname: a.test}, {name: port, protocol: HTTP, port: 81}";

/// Starts a controller that the proxies cannot reach, and waits until it leads. Returns its admin address.
async fn start_leader(fixture: &mut Fixture, name: &str, engine: &str) -> SocketAddrV4 {
    let network = fixture.cluster.network();
    let admin = SocketAddrV4::new(network.address(), ADMIN_PORT);
    let mut command = network.command(&fixture.program);
    command.args(["controller", "--data-plane=fleet", "--engine", engine, "--xds-listen=127.0.0.1:18001"]);
    command.arg(format!("--xds-address={}:18000", network.address()));
    command.args(["--admin", &admin.to_string(), "--admin-allow-host=admin"]);
    command.arg(format!("--admin-allow-from={}", network.machine_address()));
    command.arg("--kubeconfig").arg(&fixture.kubeconfig).env("POD_NAMESPACE", "portcullis");
    fixture.cluster.run(name, &mut command).unwrap();
    wait_for_async("it leads", async || fixture.log(name).contains("became the leader").then_some(())).await;
    admin
}

/// The status of each listener's `Programmed`.
fn programmed(status: &Value) -> Vec<&str> {
    let listeners = status["listeners"].as_array().into_iter().flatten();
    listeners.filter_map(|listener| condition_status(listener, "Programmed")).collect()
}

async fn wait_for_text(admin: SocketAddrV4, path: &str, text: &str) {
    wait_for_async(&format!("{path} has {text}"), async || {
        let page = admin_get(admin, path).await;
        if page.contains(text) { Ok(()) } else { Err(page) }
    })
    .await;
}

/// Waits until the metrics of one of the proxies have this line.
async fn wait_for_proxy_metric(fixture: &Fixture, line: &str) {
    let pods: Api<Pod> = Api::namespaced(fixture.client.clone(), SITE);
    let pod = pods.list(&ListParams::default()).await.unwrap().items.remove(0);
    let scrape = || {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, PROXY_METRICS_PORT)).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: proxy\r\nConnection: close\r\n\r\n").unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).unwrap();
        page
    };
    wait_for_async(line, async || {
        let page = fixture.cluster.in_pod_network(&pod, scrape).unwrap();
        page.lines().any(|found| found == line).then_some(())
    })
    .await;
}

/// The ACKs that the controllers share, by the identity of each controller.
async fn shared_entries(fixture: &Fixture) -> Map<String, Value> {
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), "portcullis");
    let data = secrets.get("portcullis-xds-acks").await.unwrap().data.unwrap();
    serde_json::from_slice(&data["acks.v1.json"].0).unwrap()
}

async fn wait_for_one_shared_entry(fixture: &Fixture) {
    wait_for_async("the entries of the dead controllers are gone", async || {
        shared_entries(fixture).await.len() == 1
    })
    .await;
}

/// `connected_metric` is the proxy's gauge of whether it has a controller.
async fn lose_and_regain_all_controllers(engine: &str, class: &str, connected_metric: &str) {
    let Some(mut fixture) = Fixture::start_fleets(engine).await else { return };
    fixture.cluster.terminate(CONTROLLER);
    start_leader(&mut fixture, LEADER, engine).await;
    fixture.start_controller_in_fleet_mode(engine);
    let web = gateway(class, "web");
    fixture.cluster.apply(&format!("{web}{}", envoy_proxy(1))).unwrap();
    fixture.address(SITE, "web").await;
    fixture.wait_for_rollout(&format!("web-{class}"), 2).await;
    wait_for_proxy_metric(&fixture, &format!("{connected_metric} 1")).await;

    // The first status of the new generation must already be right.
    fixture.cluster.kill(CONTROLLER);
    wait_for_proxy_metric(&fixture, &format!("{connected_metric} 0")).await;
    let edited = web.replace("port: 80}", NEW_LISTENERS);
    fixture.cluster.apply(&edited).unwrap();
    let has_all = |status: &Value| programmed(status).len() == 3;
    let before = fixture.wait_for_status("Gateway", SITE, "web", "updated", has_all).await;
    assert_eq!(programmed(status(&before)), ["True", "Unknown", "Unknown"]);

    // No proxy has ever been connected to the next leader.
    fixture.cluster.terminate(LEADER);
    let admin = start_leader(&mut fixture, "successor", engine).await;
    wait_for_one_shared_entry(&fixture).await;
    let problem = format!("({SITE}/web): 2 of 2 pods are connected to no controller");
    wait_for_text(admin, "/ui/status.json?format=table", &problem).await;
    wait_for_text(admin, "/ui/problems", "2 of 2 pods are connected to no controller").await;
    for (metric, count) in [("pods", 2), ("proxies_connected", 0), ("proxies_current", 0)] {
        wait_for_text(
            admin,
            "/metrics",
            &format!("portcullis_fleet_{metric}{{fleet=\"{SITE}/web\"}} {count}\n"),
        )
        .await;
    }
    let after = fixture.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    assert_eq!(status(&after), status(&before));

    fixture.start_controller_in_fleet_mode(engine);
    let is_served = |status: &Value| programmed(status) == ["True"; 3];
    let served = fixture.wait_for_status("Gateway", SITE, "web", "served", is_served).await;
    assert_eq!(condition(status(&served), "Programmed"), condition(status(&before), "Programmed"));
    wait_for_text(admin, "/metrics", "portcullis_io_failures{operation=\"configure_proxies\"} 0\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn native_proxies_without_a_controller_have_only_their_acknowledged_listeners_programmed() {
    lose_and_regain_all_controllers("native", CLASS, "portcullis_controller_connected").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoys_without_a_controller_have_only_their_acknowledged_listeners_programmed() {
    lose_and_regain_all_controllers("envoy", ENVOY_CLASS, "envoy_control_plane_connected_state{}").await;
}

/// A throttled API server can take longer to list the fleets' objects than proxies are given to reconnect.
#[tokio::test(flavor = "multi_thread")]
async fn a_starting_controller_leaves_a_gateways_status_alone_until_it_has_read_the_fleet() {
    let Some(mut fixture) = Fixture::start_fleets("native").await else { return };
    let web = gateway(CLASS, "web");
    fixture.cluster.apply(&format!("{web}{}", envoy_proxy(1))).unwrap();
    fixture.address(SITE, "web").await;
    fixture.wait_for_rollout(&format!("web-{CLASS}"), 2).await;
    let gateways = fixture.objects("v1", "Gateway", SITE);
    let before = gateways.get("web").await.unwrap();

    fixture.cluster.kill(CONTROLLER);
    fixture.kubectl(&["delete", "clusterrolebinding/portcullis-fleets"]);
    let role = ["create", "role", "acks", "--verb=update", "--resource=secrets"];
    let binding = ["create", "rolebinding", "acks", "--role=acks", "--serviceaccount=portcullis:portcullis"];
    for command in [role, binding] {
        fixture.kubectl(&[&command[..], &["--namespace=portcullis"]].concat());
    }
    let dead_entries = shared_entries(&fixture).await;
    start_leader(&mut fixture, LEADER, "native").await;

    // The dead controller's entry goes when the time to reconnect has passed.
    wait_for_async("the entry of the dead controller is gone", async || {
        shared_entries(&fixture).await.keys().all(|identity| !dead_entries.contains_key(identity))
    })
    .await;
    assert!(fixture.log(LEADER).contains("cannot watch fleet objects"));
    assert_eq!(status(&gateways.get("web").await.unwrap()), status(&before));

    fixture.cluster.apply(&web.replace("port: 80}", NEW_LISTENERS)).unwrap();
    fixture.cluster.install_fleets().unwrap();
    let has_all = |status: &Value| programmed(status).len() == 3;
    let after = fixture.wait_for_status("Gateway", SITE, "web", "updated", has_all).await;
    assert_eq!(programmed(status(&after)), ["True", "Unknown", "Unknown"]);
}
