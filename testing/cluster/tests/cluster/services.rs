//! The test cluster's Services and DNS, in each address family.

use std::{
    net::{IpAddr, SocketAddr},
    process::Command,
};

use portcullis_cluster_testing::{Cluster, IpFamilies, Networking, is_possible};
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

use crate::shared::ClusterGuard;

/// The pod behind every Service of `services.yaml`.
pub(crate) const POD: &str = "cart-0";

#[tokio::test]
async fn services_and_dns_work_in_a_dual_stack_cluster() {
    assert_services_and_dns_work("dual-stack", IpFamilies::DualStack).await;
}

#[tokio::test]
async fn services_and_dns_work_in_an_ipv6_only_cluster() {
    assert_services_and_dns_work("ipv6-only", IpFamilies::Ipv6).await;
}

async fn assert_services_and_dns_work(name: &str, families: IpFamilies) {
    let host_resolver = std::fs::read("/etc/resolv.conf").unwrap();
    let Some(cluster) = start(name, Networking { families, dns: true }).await else { return };
    assert_load_balancers_and_node_ports_forward(&cluster);
    assert_records(&cluster);
    assert_a_pod_reaches_services(&cluster);
    assert_eq!(std::fs::read("/etc/resolv.conf").unwrap(), host_resolver);
}

async fn start(name: &str, networking: Networking) -> Option<ClusterGuard> {
    if !is_possible() {
        return None;
    }
    let cluster = ClusterGuard::with_networking(name, None, networking).await;
    deploy_shop(&cluster);
    Some(cluster)
}

/// Applies `services.yaml` and waits until its pod is ready.
pub(crate) fn deploy_shop(cluster: &Cluster) {
    cluster.apply(include_str!("services.yaml")).unwrap();
    cluster.wait(&["--namespace=shop", "pod", POD], "condition=Ready").unwrap();
}

fn assert_load_balancers_and_node_ports_forward(cluster: &Cluster) {
    let balancers = wait_for("the load balancer has addresses", || {
        Some(addresses(cluster, "service/cart", ".status.loadBalancer.ingress[*].ip"))
            .filter(|all| !all.is_empty())
    });
    let nodes = addresses(cluster, "node/node", r#".status.addresses[?(@.type=="InternalIP")].address"#);
    let pods = addresses(cluster, "pod/cart-0", ".status.podIPs[*].ip");
    let ranges: Vec<_> = cluster.network().ranges().collect();
    assert_eq!([balancers.len(), nodes.len(), pods.len()], [ranges.len(); 3]);
    for (family, ranges) in ranges.iter().enumerate() {
        assert!(ranges.load_balancers.contains(&balancers[family]), "{balancers:?}");
        assert!(ranges.pods.contains(&pods[family]), "{pods:?}");
        assert_eq!(nodes[family], ranges.node);
        assert_forwards(cluster, balancers[family], 80, 7);
        assert_forwards(cluster, nodes[family], 30_080, 30_007);
    }
}

fn assert_records(cluster: &Cluster) {
    let cluster_ips = addresses(cluster, "service/cart", ".spec.clusterIPs[*]");
    let pods = addresses(cluster, "pod/cart-0", ".status.podIPs[*].ip");
    for transport in ["+notcp", "+tcp"] {
        for (name, expected) in [("cart", &cluster_ips), ("headless", &pods), ("cart-0.headless", &pods)] {
            let name = format!("{name}.shop.svc.cluster.local.");
            let expected: String = expected.iter().map(|address| format!("{address}\n")).collect();
            wait_for(&format!("{name} is {expected}"), || {
                let found =
                    output(cluster.command("dig").args([transport, "+short", &name, "A", &name, "AAAA"]))?;
                if found == expected { Ok(()) } else { Err(found) }
            });
        }
    }
    for absent in ["absent.shop.svc.cluster.local.", "absent.test."] {
        let response = output(cluster.command("dig").arg(absent)).unwrap();
        assert!(response.contains("status: NXDOMAIN"), "{response}");
    }
}

fn assert_a_pod_reaches_services(cluster: &Cluster) {
    let cluster_ips = addresses(cluster, "service/cart", ".spec.clusterIPs[*]");
    let names = ["cart", "cart.shop", "cart.shop.svc", "cart.shop.svc.cluster.local", "headless:3000"];
    let mut commands = names.map(curl).to_vec();
    for address in cluster_ips {
        assert_forwards(cluster, address, 80, 7);
        commands.extend([curl(&SocketAddr::new(address, 80).to_string()), udp(address, 7)]);
    }
    let clients: String = commands.iter().map(|command| format!("{command} | grep -o {POD}\n")).collect();
    let api_server = "curl -sS --cacert /var/run/secrets/kubernetes.io/serviceaccount/ca.crt https://kubernetes.default/livez";
    let printed = run_pod(cluster, &format!("cat /etc/resolv.conf\n{clients}{api_server}; echo"));
    let expected = format!(
        "search shop.svc.cluster.local svc.cluster.local cluster.local\nnameserver {}\noptions ndots:5\n{}ok\n",
        cluster.network().primary().dns_service,
        format!("{POD}\n").repeat(commands.len()),
    );
    assert_eq!(printed, expected);
}

/// Waits until the pod responds at a TCP and a UDP port of an address, to a client on the node.
fn assert_forwards(cluster: &Cluster, address: IpAddr, tcp_port: u16, udp_port: u16) {
    for command in [curl(&SocketAddr::new(address, tcp_port).to_string()), udp(address, udp_port)] {
        let response = wait_for(&command, || output(cluster.command("bash").args(["-c", &command])));
        let response: Value = serde_json::from_str(&response).unwrap();
        assert_eq!(response["pod"], POD, "{command}");
    }
}

fn curl(authority: &str) -> String {
    format!("curl -sSfg --max-time 10 http://{authority}/")
}

/// A bash command that sends a datagram and prints the response.
fn udp(address: IpAddr, port: u16) -> String {
    format!(
        "(exec 3<>/dev/udp/{address}/{port}; printf ping >&3; timeout 5 dd bs=4096 count=1 status=none <&3)"
    )
}

/// Runs a bash script in a new pod and returns its log.
fn run_pod(cluster: &Cluster, script: &str) -> String {
    let container = json!({"name": "client", "image": "curl:1", "command": ["bash", "-c", script]});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "client", "namespace": "shop"},
        "spec": {"restartPolicy": "Never", "containers": [container]},
    });
    cluster.apply(&pod.to_string()).unwrap();
    cluster.wait(&["--namespace=shop", "pod/client"], "jsonpath={.status.phase}=Succeeded").unwrap();
    output(cluster.kubectl().args(["logs", "--namespace=shop", "client"])).unwrap()
}

/// The addresses at a JSONPath of an object in the namespace `shop`.
pub(crate) fn addresses(cluster: &Cluster, object: &str, path: &str) -> Vec<IpAddr> {
    let get = ["get", "--namespace=shop", object, &format!("--output=jsonpath={{{path}}}")];
    output(cluster.kubectl().args(get))
        .unwrap()
        .split_whitespace()
        .map(|word| word.parse().unwrap())
        .collect()
}

/// A command's stdout, or its stderr if it fails.
pub(crate) fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}
