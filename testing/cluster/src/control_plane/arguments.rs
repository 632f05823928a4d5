//! The control plane's command lines. Ports are fixed: each cluster has a network namespace of its own.

use std::path::Path;

use crate::network::Network;

/// The API server's port.
pub const API_PORT: u16 = 6443;

/// etcd's client URL, in the cluster's network namespace.
pub(crate) const ETCD: &str = "http://127.0.0.1:2379";

/// The enabled controllers: workloads, endpoints and garbage collection.
const CONTROLLERS: [&str; 14] = [
    "clusterrole-aggregation-controller",
    "daemonset-controller",
    "deployment-controller",
    "disruption-controller",
    "endpointslice-controller",
    "endpointslice-mirroring-controller",
    "garbage-collector-controller",
    "horizontal-pod-autoscaler-controller",
    "job-controller",
    "namespace-controller",
    "replicaset-controller",
    "root-ca-certificate-publisher-controller",
    "serviceaccount-controller",
    "statefulset-controller",
];

/// The arguments of etcd. It stores its data in the cluster's directory, without fsync.
pub(crate) fn etcd(folder: &Path) -> Vec<String> {
    let peers = "http://127.0.0.1:2380";
    vec![
        format!("--data-dir={}", folder.join("etcd").display()),
        "--unsafe-no-fsync".to_owned(),
        format!("--listen-client-urls={ETCD}"),
        format!("--advertise-client-urls={ETCD}"),
        format!("--listen-peer-urls={peers}"),
        format!("--initial-advertise-peer-urls={peers}"),
        format!("--initial-cluster=default={peers}"),
        "--log-level=warn".to_owned(),
    ]
}

/// The arguments of kube-apiserver, with token authentication and RBAC.
pub(crate) fn apiserver(folder: &Path, network: Network) -> Vec<String> {
    let file = |name: &str| folder.join(name).display().to_string();
    vec![
        format!("--etcd-servers={ETCD}"),
        format!("--advertise-address={}", network.address_for_pods()),
        format!("--secure-port={API_PORT}"),
        format!("--tls-cert-file={}", file("apiserver.crt")),
        format!("--tls-private-key-file={}", file("apiserver.key")),
        format!("--cert-dir={}", file("apiserver")),
        format!("--service-cluster-ip-range={}", network.cidrs(|ranges| ranges.services)),
        format!("--service-account-key-file={}", file("service-accounts.crt")),
        format!("--service-account-signing-key-file={}", file("service-accounts.key")),
        "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
        format!("--token-auth-file={}", file("tokens.csv")),
        "--authorization-mode=RBAC".to_owned(),
        "--allow-privileged=true".to_owned(),
        format!("--audit-policy-file={}", file("audit.yaml")),
        format!("--audit-log-path={}", file("logs/audit.log")),
        "--audit-log-mode=batch".to_owned(),
        // The node's name does not resolve.
        "--kubelet-preferred-address-types=InternalIP".to_owned(),
        format!("--kubelet-client-certificate={}", file("kubelet-client.crt")),
        format!("--kubelet-client-key={}", file("kubelet-client.key")),
        // As OpenShift has it. It checks who may set or remove an owner reference.
        "--enable-admission-plugins=OwnerReferencesPermissionEnforcement".to_owned(),
        // No controller runs that would remove the taint, or evict pods while a test keeps the API server down.
        "--disable-admission-plugins=TaintNodesByCondition".to_owned(),
    ]
}

/// The arguments of kube-controller-manager.
pub(crate) fn controller_manager(folder: &Path) -> Vec<String> {
    let file = |name: &str| folder.join(name).display().to_string();
    vec![
        format!("--kubeconfig={}", file("kubeconfig")),
        "--leader-elect=false".to_owned(),
        format!("--controllers={}", CONTROLLERS.join(",")),
        format!("--root-ca-file={}", file("ca.crt")),
        "--secure-port=0".to_owned(),
        // Delete the pods of removed workloads and namespaces quickly, because tests wait for that.
        "--concurrent-namespace-syncs=20".to_owned(),
        "--concurrent-gc-syncs=20".to_owned(),
        "--kube-api-qps=500".to_owned(),
        "--kube-api-burst=1000".to_owned(),
    ]
}

/// The arguments of kube-scheduler.
pub(crate) fn scheduler(folder: &Path) -> Vec<String> {
    vec![
        format!("--kubeconfig={}", folder.join("kubeconfig").display()),
        "--leader-elect=false".to_owned(),
        "--secure-port=0".to_owned(),
    ]
}
