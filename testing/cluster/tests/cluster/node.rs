//! A node runs pods, and changes nothing on the machine.

use std::{fs, path::Path};

use portcullis_cluster_testing::{Networking, is_possible};

use crate::{
    services::{POD, deploy_shop},
    shared::ClusterGuard,
};

/// What the kubelet, containerd and kube-proxy would change.
fn machine_state() -> (Vec<Option<String>>, Vec<bool>) {
    let sysctls = [
        "kernel/hostname",
        "kernel/keys/root_maxbytes",
        "kernel/keys/root_maxkeys",
        "kernel/panic",
        "kernel/panic_on_oops",
        "net/netfilter/nf_conntrack_max",
        "vm/overcommit_memory",
        "vm/panic_on_oom",
    ];
    let paths = [
        "/etc/cni/net.d/pods.conflist",
        "/opt/containerd",
        "/run/containerd",
        "/sys/fs/cgroup/kubepods",
        "/sys/fs/cgroup/cpu/kubepods",
        "/usr/libexec/kubernetes",
        "/var/lib/cni",
        "/var/lib/kubelet",
        "/var/log/pods",
    ];
    let values = sysctls.map(|name| fs::read_to_string(Path::new("/proc/sys").join(name)).ok());
    (values.into(), paths.map(|path| Path::new(path).exists()).into())
}

#[tokio::test]
async fn a_node_with_pods_leaves_the_machine_as_it_was() {
    if !is_possible() {
        return;
    }
    let before = machine_state();
    let cluster = ClusterGuard::with_networking("node", None, Networking::default()).await;
    deploy_shop(&cluster);
    assert_eq!(machine_state(), before);
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains("/kubelet/pods/") && !mounts.contains(POD), "{mounts}");
}
