//! With several controller replicas, all serve xDS and only the leader writes.

use portcullis_cluster_testing::controller::ENVOY_CLASS;
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, condition},
    site::{BYSTANDER, SITE, route, service},
};

const LEADER: &str = "leader";
const REFUSED_CONDITION: &str = "portcullis.dev/Refused";

/// Makes Envoy reject all but small regular expressions.
const LOW_REGEX_LIMIT: &str = "  bootstrap:
    type: JSONPatch
    jsonPatches: [{op: replace, path: /layered_runtime/layers/0/static_layer/re2.max_program_size.error_level, value: 60}]
";

fn regex_route(expression: &str) -> String {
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

/// No proxy connects to the leader. The Gateway is still served and programmed, and Envoy's rejection appears in
/// the route's status until the route is fixed.
#[tokio::test(flavor = "multi_thread")]
async fn the_leader_writes_nacks_received_by_another_replica() {
    let Some(mut fixture) = Fixture::start_fleets("envoy").await else { return };
    let host = fixture.cluster.network().address();
    let mut leader = fixture.cluster.network().command(&fixture.program);
    leader.args(["controller", "--data-plane=fleet", "--admin=off", "--xds-listen=127.0.0.1:18001"]);
    leader.arg(format!("--xds-address={host}:18000")).arg("--kubeconfig").arg(&fixture.kubeconfig);
    fixture.cluster.terminate(CONTROLLER);
    fixture.cluster.run(LEADER, leader.env("POD_NAMESPACE", "portcullis")).unwrap();
    wait_for_async("it leads", async || fixture.log(LEADER).contains("became the leader").then_some(()))
        .await;
    fixture.start_controller_in_fleet_mode("envoy");

    let site = [
        envoy_proxy(1) + LOW_REGEX_LIMIT,
        gateway(ENVOY_CLASS, "web"),
        service("echo", host, 3000),
        route("bystander", BYSTANDER),
    ];
    fixture.cluster.apply(&site.join("---\n")).unwrap();
    let address = fixture.address(SITE, "web").await;
    let fetch_ok = async || get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", fetch_ok).await;

    let nack_message =
        |status: &Value| Some(condition(&status["parents"][0], REFUSED_CONDITION)?["message"].to_string());
    fixture.cluster.apply(&regex_route("/(a|b){80}")).unwrap();
    let reports_nack =
        |status: &Value| nack_message(status).is_some_and(|message| message.contains("RE2 program size"));
    fixture
        .wait_for_status("HTTPRoute", SITE, "large", "the status reports Envoy's error", reports_nack)
        .await;
    fixture.cluster.apply(&regex_route("/a")).unwrap();
    fixture
        .wait_for_status("HTTPRoute", SITE, "large", "free of the rejection", |status| {
            nack_message(status).is_none()
        })
        .await;
}
