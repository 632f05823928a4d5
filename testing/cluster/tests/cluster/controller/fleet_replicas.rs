//! Of several controllers every one serves proxies, and one writes.

use portcullis_cluster_testing::controller::ENVOY_CLASS;
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::get,
    pods_of_fleets::{gateway, proxy},
    site::{BYSTANDER, SITE, route, service},
    stage::{CONTROLLER, Stage, condition},
};

const LEADER: &str = "leader";
const REFUSED: &str = "portcullis.dev/Refused";

/// Envoys that take small expressions only.
const STRICT: &str = "  bootstrap:
    type: JSONPatch
    jsonPatches: [{op: replace, path: /layered_runtime/layers/0/static_layer/re2.max_program_size.error_level, value: 60}]
";

fn by_expression(expression: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: {SITE}, name: large}}
spec:
  parentRefs: [{{name: web}}]
  rules: [{{matches: [{{path: {{type: RegularExpression, value: '{expression}'}}}}]}}]
"
    )
}

/// No proxy reaches the controller that leads. The Gateway is served and programmed, and what Envoy refuses stands on the route
/// in its words until that is mended.
#[tokio::test(flavor = "multi_thread")]
async fn what_the_proxies_of_one_controller_refuse_is_written_by_another() {
    let Some(mut stage) = Stage::of_fleets("replicas", "envoy").await else { return };
    let host = stage.cluster.network().address();
    let mut leader = stage.cluster.network().command(&stage.program);
    leader.args(["controller", "--data-plane=fleet", "--admin=off", "--xds-listen=127.0.0.1:18001"]);
    leader.arg(format!("--xds-address={host}:18000")).arg("--kubeconfig").arg(&stage.kubeconfig);
    stage.cluster.terminate(CONTROLLER);
    stage.cluster.run(LEADER, leader.env("POD_NAMESPACE", "portcullis")).unwrap();
    wait_for_async("it leads", async || stage.log(LEADER).contains("became the leader").then_some(())).await;
    stage.start_controller_of_fleets("envoy");

    let site = [
        proxy(1) + STRICT,
        gateway(ENVOY_CLASS, "web"),
        service("echo", host, 3000),
        route("bystander", BYSTANDER),
    ];
    stage.cluster.apply(&site.join("---\n")).unwrap();
    let address = stage.address(SITE, "web").await;
    let asks = async || get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", asks).await;

    let refusal = |status: &Value| Some(condition(&status["parents"][0], REFUSED)?["message"].to_string());
    stage.cluster.apply(&by_expression("/(a|b){80}")).unwrap();
    let is_told = |status: &Value| refusal(status).is_some_and(|words| words.contains("RE2 program size"));
    stage.when("HTTPRoute", SITE, "large", "telling what Envoy says", is_told).await;
    stage.cluster.apply(&by_expression("/a")).unwrap();
    stage.when("HTTPRoute", SITE, "large", "refused no more", |status| refusal(status).is_none()).await;
}
