//! `kubectl exec`.

use std::{io::Write, process::Stdio};

use serde_json::json;

use crate::node::namespace::{TestNamespace, is_ready, shell};

pub(crate) async fn commands_run_in_the_container(namespace: &TestNamespace<'_>) {
    let mut main = shell("main", "exec sleep 1000000");
    main["env"] = json!([{"name": "WORD", "value": "set"}]);
    main["volumeMounts"] = json!([{"name": "scratch", "mountPath": "/scratch"}]);
    let volumes = json!([{"name": "scratch", "emptyDir": {}}]);
    namespace.create_pod("target", json!({"containers": [main], "volumes": volumes})).await;
    let pod = namespace.wait_for_pod("target", "ready", is_ready).await;
    let address = pod.status.unwrap().pod_ip.unwrap();

    let script = "hostname; hostname -I; echo $WORD; ls -d /scratch; cat; echo problem >&2; exit 3";
    // kubectl uses WebSockets by default, and the conformance suite SPDY.
    for websockets in ["true", "false"] {
        let mut kubectl = namespace.cluster.kubectl();
        kubectl.env("KUBECTL_REMOTE_COMMAND_WEBSOCKETS", websockets);
        kubectl.args(["exec", "--stdin", "--namespace", namespace.name, "target", "--", "sh", "-c", script]);
        let mut child =
            kubectl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(b"input\n").unwrap();
        let output = child.wait_with_output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        assert_eq!(text(output.stderr), "problem\ncommand terminated with exit code 3\n");
        assert_eq!(text(output.stdout), format!("target\n{address} \nset\n/scratch\ninput\n"));
        assert_eq!(output.status.code(), Some(3));
    }
}
