//! What a node agent relies on: pod cgroups, `hostPID` and `hostPath`.

use std::{fs, os::unix::fs::MetadataExt};

use kube::api::DeleteParams;
use serde_json::json;

use crate::node::namespace::{TestNamespace, is_ready, phase, shell};

/// The pod has `hostPID`, so only its cgroup can end the process that it detaches.
pub(crate) async fn a_pod_has_a_cgroup_named_after_its_uid(namespace: &TestNamespace<'_>) {
    let main = shell("main", "setsid -f sleep 1000000; exec sleep 1000000");
    namespace.create_pod("grouped", json!({"hostPID": true, "containers": [main]})).await;
    let pod = namespace.wait_for_pod("grouped", "ready", is_ready).await;
    let (cluster, uid) = (namespace.network().name(), pod.metadata.uid.as_deref().unwrap());
    for process in ["self", "$(pgrep --oldest --ns $$ --nslist net --exact sleep --parent 1)"] {
        let script = format!("grep ^0:: /proc/{process}/cgroup");
        let line = namespace.kubectl(&["exec", "grouped", "--", "sh", "-c", &script]);
        assert_eq!(line.split_once(&cluster).unwrap().1, format!("/kubepods/pod{uid}/main\n"));
    }

    let cgroup = namespace.cluster.pod_cgroup(&pod);
    assert!(cgroup.path().exists());
    namespace.pods.delete("grouped", &DeleteParams::default()).await.unwrap();
    namespace.wait_for_deletion(&pod).await;
    assert!(!cgroup.path().exists());
}

pub(crate) async fn a_host_pid_pod_sees_the_node_and_its_pods(namespace: &TestNamespace<'_>) {
    let containers = [shell("main", "exec sleep 1000000")];
    namespace.create_pod("other", json!({"containers": containers})).await;
    namespace.create_pod("agent", json!({"hostPID": true, "containers": containers})).await;
    let other = namespace.wait_for_pod("other", "ready", is_ready).await;
    let agent = namespace.wait_for_pod("agent", "ready", is_ready).await;
    let run = |pod: &str, script: &str| namespace.kubectl(&["exec", pod, "--", "sh", "-c", script]);
    let networks_of = |uid: Option<String>| {
        let processes = format!("grep -ls /pod{}/ /proc/[0-9]*/cgroup", uid.unwrap());
        format!("for file in $({processes}); do readlink ${{file%cgroup}}ns/net; done | sort -u")
    };

    let node = fs::metadata(format!("/run/netns/{}", namespace.network().name())).unwrap().ino();
    assert_eq!(run("agent", "readlink /proc/1/ns/net"), format!("net:[{node}]\n"));
    assert_eq!(run("agent", &networks_of(other.metadata.uid)), run("other", "readlink /proc/self/ns/net"));
    assert_eq!(run("other", &networks_of(agent.metadata.uid)), "");
}

pub(crate) async fn pods_share_a_created_host_path(namespace: &TestNamespace<'_>) {
    let path = "/var/run/portcullis-node-test";
    for name in ["first", "second"] {
        let mut main = shell("main", "hostname >> /host/pods; cat /host/pods");
        main["volumeMounts"] = json!([{"name": "host", "mountPath": "/host"}]);
        let volumes = json!([{"name": "host", "hostPath": {"path": path, "type": "DirectoryOrCreate"}}]);
        namespace
            .create_pod(name, json!({"restartPolicy": "Never", "containers": [main], "volumes": volumes}))
            .await;
        namespace.wait_for_pod(name, "completed", |pod| phase(pod) == "Succeeded").await;
    }
    assert_eq!(namespace.kubectl(&["logs", "second"]), "first\nsecond\n");
    assert!(!fs::exists(path).unwrap(), "the real host is unchanged");
}
