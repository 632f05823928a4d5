//! The test node stops a pod with SIGTERM, and kills it after its grace period.

use std::time::{Duration, Instant};

use kube::api::DeleteParams;
use serde_json::json;

use crate::node::namespace::{TestNamespace, is_ready, shell};

pub(crate) async fn a_pod_stops_on_sigterm_or_after_its_grace_period(namespace: &TestNamespace<'_>) {
    let trap = "trap 'echo asked' TERM; while :; do sleep 0.1; done";
    let ignores_sigterm = json!({"terminationGracePeriodSeconds": 2, "containers": [shell("main", trap)]});
    // A child process keeps its output open and ignores SIGTERM.
    let exits_on_sigterm =
        json!({"containers": [shell("main", "(trap '' TERM; sleep 1000000) & sleep 1000000")]});
    let time_to_delete = |name: &'static str, spec| async move {
        namespace.create_pod(name, spec).await;
        let pod = namespace.wait_for_pod(name, "ready", is_ready).await;
        let start = Instant::now();
        namespace.pods.delete(name, &DeleteParams::default()).await.unwrap();
        namespace.wait_for_deletion(&pod).await;
        start.elapsed()
    };
    let (ignores_sigterm, exits_on_sigterm) = tokio::join!(
        time_to_delete("stubborn", ignores_sigterm),
        time_to_delete("willing", exits_on_sigterm)
    );
    assert!(
        ignores_sigterm >= Duration::from_secs(2),
        "killed before the grace period ended: {ignores_sigterm:?}"
    );
    assert!(
        ignores_sigterm < Duration::from_secs(12),
        "not killed after the grace period: {ignores_sigterm:?}"
    );
    assert!(
        exits_on_sigterm < Duration::from_secs(10),
        "waited for the default grace period of 30 s: {exits_on_sigterm:?}"
    );
}
