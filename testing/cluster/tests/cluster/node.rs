//! The test node behaves like a kubelet. All cases share one cluster, with a namespace each.

mod balancing;
mod containers;
mod exec;
mod host;
mod many;
mod namespace;
mod outages;
mod probes;
mod termination;
mod volumes;

use namespace::TestNamespace;
use portcullis_cluster_testing::{Cluster, Options, is_possible};

#[tokio::test]
async fn pods_are_run_as_a_kubelet_runs_them() {
    if !is_possible() {
        return;
    }
    let _exclusive = crate::shared::exclusive().await;
    let options = Options { name: format!("node-{}", std::process::id()), bundle: None };
    let mut cluster = Cluster::start(options).await.unwrap();
    // First and alone, because it measures time.
    many::forty_pods_start_and_stop_in_time(&TestNamespace::new(&cluster, "many").await).await;
    tokio::join!(
        async {
            balancing::services_are_reached_from_outside_at_every_endpoint(
                &TestNamespace::new(&cluster, "balanced").await,
            )
            .await;
        },
        async {
            volumes::a_missing_secret_blocks_only_its_pod_and_updates_propagate(
                &TestNamespace::new(&cluster, "late").await,
            )
            .await;
        },
        async {
            volumes::every_kind_of_volume_is_mounted(&TestNamespace::new(&cluster, "volumes").await).await;
        },
        async {
            probes::probes_decide_readiness_and_restarts(&TestNamespace::new(&cluster, "probes").await).await;
        },
        async {
            containers::environment_and_arguments(&TestNamespace::new(&cluster, "environment").await).await;
        },
        async { containers::init_containers_come_first(&TestNamespace::new(&cluster, "init").await).await },
        async {
            containers::the_restart_policy_is_honoured(&TestNamespace::new(&cluster, "restarts").await).await;
        },
        async {
            termination::a_pod_stops_on_sigterm_or_after_its_grace_period(
                &TestNamespace::new(&cluster, "ending").await,
            )
            .await;
        },
    );
    Box::pin(exec_and_host_access(&cluster)).await;
    outages::pods_survive_an_api_server_restart(&mut cluster).await;
    outages::pods_die_with_a_crashed_node_and_are_restarted(&mut cluster).await;
}

/// A separate future, because the test's own would otherwise overflow the stack.
async fn exec_and_host_access(cluster: &Cluster) {
    exec::commands_run_in_the_container(&TestNamespace::new(cluster, "exec").await).await;
    host::a_pod_has_a_cgroup_named_after_its_uid(&TestNamespace::new(cluster, "cgroup").await).await;
    host::a_host_pid_pod_sees_the_node_and_its_pods(&TestNamespace::new(cluster, "pids").await).await;
    host::pods_share_a_created_host_path(&TestNamespace::new(cluster, "paths").await).await;
}
