//! The load that a controller puts on the API server, and an API server that throttles it.

use std::{
    net::SocketAddrV4,
    time::{Duration, Instant},
};

use portcullis_cluster_testing::{Bundle, audit::AuditEvent};
use portcullis_testkit::{wait_for, wait_for_async, workspace};
use serde_json::json;
use tokio::time::sleep;

use crate::controller::{
    connections::admin_get,
    fixture::{CONTROLLER, Fixture},
    site::SITE,
};

/// The name of the FlowSchema and of its priority level.
const LEVEL: &str = "few-seats";

const ADMIN_PORT: u16 = 9975;
const THROTTLED_METRIC: &str = r#"portcullis_io_failures{operation="throttled_requests"}"#;

/// How many requests a priority level serves at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seats {
    Three,
    Twelve,
}

impl Fixture {
    /// Puts the ServiceAccounts of a namespace into a priority level that rejects the requests which find no seat.
    pub(crate) fn throttle(&self, namespace: &str, seats: Seats) {
        // The API server has 600 seats, and its own levels have 245 shares.
        let shares = match seats {
            Seats::Three => 1,
            Seats::Twelve => 5,
        };
        let level = json!({"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "PriorityLevelConfiguration",
            "metadata": {"name": LEVEL},
            "spec": {"type": "Limited", "limited": {"nominalConcurrencyShares": shares, "borrowingLimitPercent": 0,
                "limitResponse": {"type": "Reject"}}}});
        let schema = json!({"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema",
        "metadata": {"name": LEVEL},
        "spec": {"priorityLevelConfiguration": {"name": LEVEL}, "matchingPrecedence": 8000, "rules": [{
            "subjects": [{"kind": "ServiceAccount", "serviceAccount": {"namespace": namespace, "name": "*"}}],
            "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": true}],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        }]}});
        self.cluster.apply(&format!("{level}\n{schema}")).unwrap();
        self.cluster.wait(&[&format!("flowschema/{LEVEL}")], "condition=Dangling=False").unwrap();
    }

    pub(crate) fn end_throttling(&self) {
        self.kubectl(&["delete", "flowschema,prioritylevelconfiguration", LEVEL]);
    }

    /// Creates namespaces, and returns their names.
    pub(crate) fn create_namespaces(&self, count: usize) -> Vec<String> {
        let names = Vec::from_iter((0..count).map(|number| format!("team-{number}")));
        let manifest =
            |name| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}).to_string();
        self.cluster.apply(&Vec::from_iter(names.iter().map(manifest)).join("\n")).unwrap();
        names
    }

    /// Starts the embedded controller, and waits until it leads and has read the cluster.
    fn start_synced(&mut self, arguments: &[&str]) -> SocketAddrV4 {
        let before = self.cluster.log(CONTROLLER).map_or(0, |_| self.log(CONTROLLER).len());
        let admin = SocketAddrV4::new(self.cluster.network().address(), ADMIN_PORT);
        let mut command = self.cluster.controller_command(CONTROLLER, &self.program, &self.kubeconfig);
        command.args(["--admin", &admin.to_string(), "--admin-allow-from", "0.0.0.0/0"]);
        let started = Instant::now();
        self.cluster.run(CONTROLLER, command.args(arguments)).unwrap();
        wait_for("the controller has started", || {
            let log = &self.log(CONTROLLER)[before..];
            log.contains("sync complete") && log.contains("became the leader")
        });
        eprintln!("the controller has started in {:?}", started.elapsed());
        admin
    }

    /// The controller's requests. The audit log has a watch twice: when it begins, and when it ends.
    fn requests(&self) -> Vec<AuditEvent> {
        self.log("audit").lines().filter_map(AuditEvent::read).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_controller_starts_leads_and_says_so_and_the_manuals_flow_schema_ends_that() {
    let Some(mut fixture) = Fixture::dedicated("throttled", Bundle::default()).await else { return };
    fixture.install_all_crds();
    let scope = format!("--watch-namespaces={SITE},{}", fixture.create_namespaces(20).join(","));
    fixture.throttle("portcullis", Seats::Three);
    let admin = fixture.start_synced(&[&scope]);
    let throttled = "cannot send requests at the full rate: the API server throttles this client (429";
    assert!(admin_get(admin, "/metrics").await.contains(&format!("{THROTTLED_METRIC} 1")));
    let mut status = fixture.cluster.network().command(&fixture.program);
    let status = status.args(["status", "--admin", &admin.to_string()]).output().unwrap();
    assert!(String::from_utf8_lossy(&[status.stdout, status.stderr].concat()).contains(throttled));

    fixture.serve_site().await;
    let log = fixture.log(CONTROLLER);
    assert_eq!(log.matches(throttled).count(), 1, "{log}");
    assert!(!log.contains("leadership") && !log.contains("silent"), "{log}");

    let manual = std::fs::read_to_string(workspace::root().join("docs/tasks/busy-api-server.md")).unwrap();
    let (_, from_recipe) = manual.split_once("```yaml\n").unwrap();
    fixture.cluster.apply(from_recipe.split_once("```").unwrap().0).unwrap();
    fixture.cluster.wait(&["flowschemas", "--all"], "condition=Dangling=False").unwrap();
    wait_for_async("the throttling is over", async || {
        admin_get(admin, "/metrics").await.contains(&format!("{THROTTLED_METRIC} 0"))
    })
    .await;
    assert!(fixture.cluster.terminate(CONTROLLER));
    let admin = fixture.start_synced(&[&scope]);
    assert!(admin_get(admin, "/metrics").await.contains(&format!("{THROTTLED_METRIC} 0")));
}

/// The time is what is tested: it exceeds the 40 seconds after which a silent controller is disconnected.
const IDLE_TIME: Duration = Duration::from_secs(45);

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_controller_reopens_no_watch() {
    let Some(mut fixture) = Fixture::dedicated("idle", Bundle::default()).await else { return };
    fixture.install_all_crds();
    let scope = format!("--watch-namespaces={SITE},{}", fixture.create_namespaces(20).join(","));
    let admin = fixture.start_synced(&[&scope]);
    fixture.serve_site().await;

    // The audit log is written in batches.
    wait_for("the route's status is in the audit log", || {
        fixture.requests().iter().any(|event| event.resource == "httproutes/status")
    });
    let lists_and_watches =
        || fixture.requests().iter().filter(|event| ["list", "watch"].contains(&&*event.verb)).count();
    let before = lists_and_watches();
    sleep(IDLE_TIME).await;
    assert_eq!(lists_and_watches() - before, 0);
    assert!(admin_get(admin, "/readyz").await.starts_with("HTTP/1.1 200"));
}
