//! The dashboard of a controller has the traffic of all pods of a fleet.

use std::net::SocketAddrV4;

use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::get,
    connections::admin_get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::Fixture,
    site::{BYSTANDER, SITE, route, service},
};

/// A replica that is not the leader, and to which no proxy connects.
const STANDBY: &str = "standby";
const ADMIN_PORT: u16 = 9976;

/// Returns its admin address.
fn start_standby(fixture: &mut Fixture, engine: &str) -> SocketAddrV4 {
    let network = fixture.cluster.network();
    let admin = SocketAddrV4::new(network.address(), ADMIN_PORT);
    let mut command = network.command(&fixture.program);
    command.args(["controller", "--data-plane=fleet", "--engine", engine, "--xds-listen=127.0.0.1:18001"]);
    command.arg(format!("--xds-address={}:18000", network.address()));
    command.arg("--kubeconfig").arg(&fixture.kubeconfig);
    command.args(["--admin", &admin.to_string(), "--admin-allow-host=admin"]);
    command.arg(format!("--admin-allow-from={}", network.machine_address()));
    fixture
        .cluster
        .run(STANDBY, command.env("POD_NAMESPACE", "portcullis").env("POD_NAME", STANDBY))
        .unwrap();
    admin
}

async fn wait_for_pods(admin: SocketAddrV4, pods: &str) {
    let note = format!("The figures are the sums of {pods}.");
    wait_for_async(&note, async || {
        let page = admin_get(admin, "/ui/").await;
        if page.contains(&note) && !page.contains("is not included") { Ok(()) } else { Err(page) }
    })
    .await;
}

/// The requests in the chart of the route, since it was first asked for.
async fn charted_requests(admin: SocketAddrV4) -> f64 {
    let response = admin_get(admin, &format!("/ui/traffic.json?id=HTTPRoute/{SITE}/bystander")).await;
    let samples: Vec<Value> = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    let mut requests = 0.0;
    let mut start = 0.0;
    for sample in samples {
        let end = sample["time"].as_f64().unwrap().max(0.0);
        requests += sample["rate"].as_f64().unwrap() * (end - start);
        start = end;
    }
    requests
}

/// Each request has its own connection, which goes to any pod.
async fn send_and_wait_for_total(address: &str, requests: usize, admin: SocketAddrV4, total: f64) {
    for _ in 0..requests {
        assert_eq!(get(address, BYSTANDER, "/").await.unwrap().0, 200);
    }
    wait_for_async(&format!("the chart has {total} requests"), async || {
        let charted = charted_requests(admin).await;
        if (charted - total).abs() < 0.5 { Ok(()) } else { Err(charted.to_string()) }
    })
    .await;
}

async fn any_replica_shows_the_sum_of_all_pods(engine: &str, class: &str) {
    let Some(mut fixture) = Fixture::start_fleets(engine).await else { return };
    let host = fixture.cluster.network().address();
    let site =
        [envoy_proxy(1), gateway(class, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    fixture.cluster.apply(&site.join("---\n")).unwrap();
    let address = fixture.address(SITE, "web").await;
    let name = format!("web-{class}");
    fixture.wait_for_rollout(&name, 2).await;
    // These requests are the pods' past, which is not charted.
    wait_for_async("the route is served", async || {
        get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;

    let admin = start_standby(&mut fixture, engine);
    wait_for_pods(admin, "2 proxy pods").await;
    send_and_wait_for_total(&address, 0, admin, 0.0).await;
    send_and_wait_for_total(&address, 40, admin, 40.0).await;

    fixture.cluster.apply(&envoy_proxy(1).replace("replicas: 2", "replicas: 1")).unwrap();
    wait_for_async("one pod is left", async || {
        // A chart that is not read starts again.
        charted_requests(admin).await;
        admin_get(admin, "/ui/").await.contains("the sums of 1 proxy pod.")
    })
    .await;
    send_and_wait_for_total(&address, 10, admin, 50.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_replica_shows_the_sum_of_all_native_pods() {
    any_replica_shows_the_sum_of_all_pods("native", CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_replica_shows_the_sum_of_all_envoy_pods() {
    any_replica_shows_the_sum_of_all_pods("envoy", ENVOY_CLASS).await;
}
