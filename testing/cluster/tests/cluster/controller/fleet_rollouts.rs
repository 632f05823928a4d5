//! A rollout that stalls is reported in the Gateway's status, as a problem and as a metric.

use std::net::SocketAddrV4;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    client::{TrafficLoop, get},
    connections::admin_get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, condition, condition_status, status},
    site::{BYSTANDER, SITE, route, service},
};

const PROGRESSING: &str = "portcullis.dev/FleetProgressing";
const CODE: &str = "PC0372";
const ADMIN_PORT: u16 = 9975;
const MISSING_IMAGE: &str = "localhost/missing:1";
/// The workload in [`envoy_proxy`].
const TWO_REPLICAS: &str = "envoyDeployment: {replicas: 2}";
const ONE_REPLICA: &str = "envoyDeployment: {replicas: 1}";
const DAEMON_SET: &str = "envoyDaemonSet: {strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}";

/// The Gateway `web` with one pod, which serves a route.
struct RunningFleet {
    fixture: Fixture,
    admin: SocketAddrV4,
    address: String,
}

impl RunningFleet {
    async fn start(engine: &str, class: &str, workload: &str) -> Option<Self> {
        let mut fixture = Fixture::start_fleets(engine).await?;
        let host = fixture.cluster.network().address();
        let admin = SocketAddrV4::new(host, ADMIN_PORT);
        fixture.cluster.terminate(CONTROLLER);
        let mut command = fixture.cluster.fleet_controller_command(
            CONTROLLER,
            engine,
            &fixture.program,
            &fixture.kubeconfig,
        );
        command.args(["--admin", &admin.to_string(), "--admin-allow-host=admin"]);
        command.arg(format!("--admin-allow-from={}", fixture.cluster.network().machine_address()));
        fixture.cluster.run(CONTROLLER, &mut command).unwrap();

        let settings = envoy_proxy(1).replace(TWO_REPLICAS, workload);
        let site =
            [settings, gateway(class, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
        fixture.cluster.apply(&site.join("---\n")).unwrap();
        let address = fixture.address(SITE, "web").await;
        let is_served = async || get(&address, BYSTANDER, "/").await.is_ok_and(|(status, _)| status == 200);
        wait_for_async("the route is served", is_served).await;
        Some(Self { fixture, admin, address })
    }

    /// Starts a rollout, if the concurrency or the workload's pods differ from the last ones.
    fn apply(&self, concurrency: u32, workload: &str) {
        self.fixture.cluster.apply(&envoy_proxy(concurrency).replace(TWO_REPLICAS, workload)).unwrap();
    }

    async fn pods(&self) -> Vec<String> {
        let pods: Api<Pod> = Api::namespaced(self.fixture.client.clone(), SITE);
        pods.list(&ListParams::default()).await.unwrap().iter().map(ResourceExt::name_any).collect()
    }

    /// Waits until the only pod is another one than in `old`.
    async fn wait_for_replacement(&self, old: &[String]) {
        wait_for_async("the pod is replaced", async || {
            let pods = self.pods().await;
            pods.len() == 1 && pods != old
        })
        .await;
    }

    /// Allows no further pod. The test cluster has no quota controller, which would write the status.
    fn exhaust_quota(&self) {
        self.fixture.kubectl(&["create", "quota", "pods", "--hard=pods=1", "--namespace", SITE]);
        let patch = format!("--patch={}", json!({"status": {"hard": {"pods": "1"}, "used": {"pods": "1"}}}));
        let arguments = ["patch", "quota/pods", "--subresource=status", "--type=merge", &patch, "-n", SITE];
        self.fixture.kubectl(&arguments);
    }

    /// A change of the objects of this kind ends the backoff with which Kubernetes retries them.
    fn lift_quota(&self, kind: &str) {
        self.fixture.kubectl(&["delete", "quota/pods", "--namespace", SITE]);
        self.fixture.kubectl(&["annotate", kind, "--all", "retry=now", "--namespace", SITE]);
    }

    async fn wait_for_page(&self, path: &str, text: &str, is_expected: bool) {
        wait_for_async(&format!("{path} has {text}: {is_expected}"), async || {
            let page = admin_get(self.admin, path).await;
            let is_right = page.starts_with("HTTP/1.1 200") && page.contains(text) == is_expected;
            if is_right { Ok(()) } else { Err(page) }
        })
        .await;
    }

    async fn wait_for_problem_and_metric(&self, is_stalled: bool) {
        self.wait_for_page("/ui/problems", CODE, is_stalled).await;
        self.wait_for_page("/ui/status.json?format=table", CODE, is_stalled).await;
        let value = u8::from(is_stalled);
        let series = format!("portcullis_fleet_rollout_stalled{{fleet=\"{SITE}/web\"}} {value}\n");
        self.wait_for_page("/metrics", &series, true).await;
    }

    /// Waits until the stall is reported everywhere, and returns the condition's message.
    async fn wait_for_stall(&self) -> String {
        let is_stalled = |status: &Value| condition_status(status, PROGRESSING) == Some("False");
        let gateway = self.fixture.wait_for_status("Gateway", SITE, "web", "stalled", is_stalled).await;
        assert_eq!(condition_status(status(&gateway), "Programmed"), Some("True"));
        self.wait_for_problem_and_metric(true).await;

        let condition = condition(status(&gateway), PROGRESSING).unwrap();
        assert_eq!(condition["reason"], "RolloutStalled");
        condition["message"].as_str().unwrap().to_owned()
    }

    async fn wait_for_recovery(&self) {
        let is_clear = |status: &Value| condition(status, PROGRESSING).is_none();
        self.fixture.wait_for_status("Gateway", SITE, "web", "recovered", is_clear).await;
        self.wait_for_problem_and_metric(false).await;
    }
}

async fn stall_a_deployment(engine: &str, class: &str) {
    let Some(fleet) = RunningFleet::start(engine, class, ONE_REPLICA).await else { return };
    let traffic = TrafficLoop::start(&fleet.address, BYSTANDER);
    let stalled = format!("the rollout of Deployment {SITE}/web-{class} has stalled with");

    // An ordinary rollout raises no alarm, of which the log would tell.
    let first = fleet.pods().await;
    fleet.apply(2, ONE_REPLICA);
    fleet.wait_for_replacement(&first).await;
    fleet.wait_for_problem_and_metric(false).await;
    assert!(!fleet.fixture.log(CONTROLLER).contains("has stalled"));

    let second = fleet.pods().await;
    fleet.exhaust_quota();
    fleet.apply(3, ONE_REPLICA);
    let message = fleet.wait_for_stall().await;
    let parts: Vec<&str> = message.split('"').collect(); // the refused pod's name is random
    assert_eq!(parts[0], format!("{stalled} 0 of 1 pods updated: pods "));
    assert_eq!(
        parts[2],
        " is forbidden: exceeded quota: pods, requested: pods=1, used: pods=1, limited: pods=1"
    );
    assert!(fleet.fixture.log(CONTROLLER).contains("has stalled"));
    fleet.lift_quota("replicasets");
    fleet.wait_for_replacement(&second).await;
    fleet.wait_for_recovery().await;

    let third = fleet.pods().await;
    fleet.apply(3, &format!("envoyDeployment: {{replicas: 1, container: {{image: '{MISSING_IMAGE}'}}}}"));
    let message = fleet.wait_for_stall().await;
    let pod = fleet.pods().await.into_iter().find(|pod| !third.contains(pod)).unwrap();
    assert_eq!(
        message,
        format!("{stalled} 1 of 1 pods updated: pod {pod} cannot pull the image {MISSING_IMAGE}")
    );
    fleet.apply(3, ONE_REPLICA);
    fleet.wait_for_recovery().await;

    let (failures, _) = traffic.stop().await;
    assert_eq!(failures, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_native_rollout_is_reported_while_a_quota_or_a_missing_image_stops_it() {
    stall_a_deployment("native", CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_envoy_rollout_is_reported_while_a_quota_or_a_missing_image_stops_it() {
    stall_a_deployment("envoy", ENVOY_CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_sets_rollout_is_reported_while_a_quota_stops_it() {
    let Some(fleet) = RunningFleet::start("native", CLASS, DAEMON_SET).await else { return };
    let first = fleet.pods().await;
    fleet.exhaust_quota();
    fleet.apply(2, DAEMON_SET);
    assert_eq!(
        fleet.wait_for_stall().await,
        format!(
            "the rollout of DaemonSet {SITE}/web-{CLASS} has stalled with 0 of 1 pods updated: \
             no new pod is created; the DaemonSet's events say why"
        )
    );
    fleet.lift_quota("daemonsets");
    fleet.wait_for_replacement(&first).await;
    fleet.wait_for_recovery().await;
}
