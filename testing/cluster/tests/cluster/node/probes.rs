//! The test node runs startup, readiness and liveness probes as a kubelet does.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use crate::node::namespace::{IMAGE, TestNamespace, condition, container, is_ready, shell};

pub(crate) async fn probes_decide_readiness_and_restarts(namespace: &TestNamespace<'_>) {
    tokio::join!(http_and_tcp(namespace), unready(namespace), liveness(namespace), startup(namespace));
}

fn echo(probes: &Value) -> Value {
    let mut container =
        json!({"name": "echo", "image": IMAGE, "ports": [{"name": "web", "containerPort": 3000}]});
    container.as_object_mut().unwrap().extend(probes.as_object().unwrap().clone());
    json!({"containers": [container]})
}

async fn http_and_tcp(namespace: &TestNamespace<'_>) {
    let probes = json!({
        "startupProbe": {"tcpSocket": {"port": "web"}, "periodSeconds": 1},
        "readinessProbe": {"httpGet": {"path": "/health", "port": "web"}, "periodSeconds": 1},
        "livenessProbe": {"httpGet": {"path": "/status/200", "port": 3000}, "periodSeconds": 1},
    });
    namespace.create_pod("healthy", echo(&probes)).await;
    let pod = namespace.wait_for_pod("healthy", "ready", is_ready).await;
    assert_eq!(container(&pod, "echo").unwrap().restart_count, 0);
}

async fn unready(namespace: &TestNamespace<'_>) {
    let probes =
        json!({"readinessProbe": {"httpGet": {"path": "/status/503", "port": 3000}, "periodSeconds": 1}});
    namespace.create_pod("unready", echo(&probes)).await;
    let started = |pod: &Pod| container(pod, "echo").is_some_and(|status| status.started == Some(true));
    let pod = namespace.wait_for_pod("unready", "started", started).await;
    let expected = ("False".to_owned(), "containers with unready status: [echo]".to_owned());
    assert_eq!(condition(&pod, "Ready"), Some(expected));
}

/// The first run creates `/tmp/sick` and fails its probe. The second finds `/kept/once` in its volume and stays
/// healthy.
async fn liveness(namespace: &TestNamespace<'_>) {
    let mut main = shell(
        "main",
        "if [ -e /kept/once ]; then sleep 1000000; fi; touch /kept/once /tmp/sick; sleep 1000000",
    );
    main["livenessProbe"] = json!({"exec": {"command": ["test", "!", "-e", "/tmp/sick"]}, "periodSeconds": 1, "failureThreshold": 1});
    main["volumeMounts"] = json!([{"name": "kept", "mountPath": "/kept"}]);
    namespace
        .create_pod("sick", json!({"containers": [main], "volumes": [{"name": "kept", "emptyDir": {}}]}))
        .await;
    let restarted =
        |pod: &Pod| is_ready(pod) && container(pod, "main").is_some_and(|status| status.restart_count == 1);
    let pod = namespace.wait_for_pod("sick", "restarted", restarted).await;
    let last = container(&pod, "main").unwrap().last_state.clone().unwrap().terminated.unwrap();
    assert_eq!((last.exit_code, last.signal), (143, Some(15)), "it was stopped with SIGTERM");
    assert!(last.message.unwrap().starts_with("liveness probe: exit status: 1"));
}

async fn startup(namespace: &TestNamespace<'_>) {
    let probe = json!({"tcpSocket": {"port": 9}, "periodSeconds": 1, "failureThreshold": 2});
    namespace.create_pod("stuck", echo(&json!({"startupProbe": probe}))).await;
    let restarted = |pod: &Pod| container(pod, "echo").is_some_and(|status| status.restart_count >= 1);
    let pod = namespace.wait_for_pod("stuck", "restarted", restarted).await;
    let last = container(&pod, "echo").unwrap().last_state.clone().unwrap().terminated.unwrap();
    assert!(last.message.unwrap().starts_with("startup probe: Connection refused"));
}
