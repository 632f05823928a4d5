//! Fleets of our own proxies, in pods.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, api::ListParams};
use portcullis_cluster_testing::controller::CLASS;
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::{Visitor, get},
    pods_of_fleets::{gateway, proxy},
    site::{BYSTANDER, SITE, route, service},
    stage::{CONTROLLER, Stage, condition, is_accepted, status},
};

/// What the controller is told.
const ENGINE: &str = "native";

/// When the Gateway began to be programmed.
async fn since(stage: &Stage) -> Value {
    let gateway = stage.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    condition(status(&gateway), "Programmed").unwrap()["lastTransitionTime"].clone()
}

/// A Gateway of the native class is served by pods of our own program, which need no bootstrap; no client notices that
/// the controller is killed, that another takes its place, or that the pods are replaced and scaled.
#[tokio::test(flavor = "multi_thread")]
async fn our_own_proxies_serve_a_gateway_whatever_becomes_of_controller_and_pods() {
    let Some(mut stage) = Stage::of_fleets("native", ENGINE).await else { return };
    let host = stage.cluster.network().address();
    let site = [proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    stage.cluster.apply(&site.join("---\n")).unwrap();
    let address = stage.address(SITE, "web").await;
    let asks = async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || asks(BYSTANDER).await).await;
    let name = format!("web-{CLASS}");
    stage.rolled_out(&name, 2).await;
    let files: Api<ConfigMap> = Api::namespaced(stage.client.clone(), SITE);
    let ours = ListParams::default().labels("portcullis.dev/fleet=gateway.web");
    assert_eq!(files.list(&ours).await.unwrap().items.len(), 0);

    let visitor = Visitor::start(&address, BYSTANDER);
    let programmed = since(&stage).await;
    stage.cluster.kill(CONTROLLER);
    stage.start_controller_of_fleets(ENGINE);
    stage.cluster.apply(&route("late", "late.example")).unwrap();
    wait_for_async("the late route is served", async || asks("late.example").await).await;
    stage.when("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    assert_eq!(since(&stage).await, programmed, "the Gateway was said not to be served meanwhile");

    stage.replace_and_scale(&name).await;
    let (wrong, right) = visitor.end().await;
    eprintln!("{right} requests");
    assert_eq!(wrong, Vec::<String>::new());
    assert!(right > 100);
}
