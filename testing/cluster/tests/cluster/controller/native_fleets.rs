//! Fleets of native proxies in pods.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, api::ListParams};
use portcullis_cluster_testing::controller::CLASS;
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::{TrafficLoop, get},
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, condition, is_accepted, status},
    site::{BYSTANDER, SITE, route, service},
};

/// The controller's `--engine`.
const ENGINE: &str = "native";

/// The transition time of the Gateway's Programmed condition.
async fn programmed_since(fixture: &Fixture) -> Value {
    let gateway = fixture.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    condition(status(&gateway), "Programmed").unwrap()["lastTransitionTime"].clone()
}

/// A Gateway of the native class is served by Portcullis pods, which need no bootstrap. Replacing the controller
/// and rolling and scaling the pods cause no failed request.
#[tokio::test(flavor = "multi_thread")]
async fn native_proxies_survive_controller_restart_and_pod_rollout() {
    let Some(mut fixture) = Fixture::start_fleets(ENGINE).await else { return };
    let host = fixture.cluster.network().address();
    let site =
        [envoy_proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    fixture.cluster.apply(&site.join("---\n")).unwrap();
    let address = fixture.address(SITE, "web").await;
    let fetch_ok =
        async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || fetch_ok(BYSTANDER).await).await;
    let name = format!("web-{CLASS}");
    fixture.wait_for_rollout(&name, 2).await;
    let config_maps: Api<ConfigMap> = Api::namespaced(fixture.client.clone(), SITE);
    let selector = ListParams::default().labels("portcullis.dev/fleet=gateway.web");
    assert_eq!(config_maps.list(&selector).await.unwrap().items.len(), 0);

    let traffic = TrafficLoop::start(&address, BYSTANDER);
    let programmed = programmed_since(&fixture).await;
    fixture.cluster.kill(CONTROLLER);
    fixture.start_controller_in_fleet_mode(ENGINE);
    fixture.cluster.apply(&route("late", "late.example")).unwrap();
    wait_for_async("the late route is served", async || fetch_ok("late.example").await).await;
    fixture.wait_for_status("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    assert_eq!(
        programmed_since(&fixture).await,
        programmed,
        "the Gateway was reported as not programmed meanwhile"
    );

    fixture.replace_and_scale(&name).await;
    let (failures, successes) = traffic.stop().await;
    eprintln!("{successes} requests");
    assert_eq!(failures, Vec::<String>::new());
    assert!(successes > 100);
}
