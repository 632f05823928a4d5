//! The manual's default-deny NetworkPolicies, under a policy engine that enforces them.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpStream},
    time::Duration,
};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use portcullis_cluster_testing::Additions;
use portcullis_testkit::{wait_for, wait_within};
use rustix::process::{Pid, Signal, kill_process};

use crate::{
    installation::{CONTROLLERS, Engine, FLEETS, Installation, ROLLOUT_TIMEOUT},
    load_balancer,
    manual::NETWORK_POLICIES,
    traffic::Request,
};

const XDS_PORT: u16 = 18_000;
const ADMIN_PORT: u16 = 9975;
const METRICS_PORT: u16 = 19_001;
const BACKEND_PORT: u16 = 3000;

/// kube-router rejects a connection at once, but limits the rate of its ICMP errors.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// kube-router lets every pod reach its own node, so only a controller on the second needs the API server's rule.
const ONE_CONTROLLER_ON_EACH_NODE: &str = r#"--set-json 'topologySpreadConstraints=[{
    "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app.kubernetes.io/name": "portcullis"}}}]'"#;

#[tokio::test(flavor = "multi_thread")]
async fn native_fleets_serve_in_namespaces_that_deny_by_default() {
    serve_in_namespaces_that_deny_by_default(Engine::Native).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_fleets_serve_in_namespaces_that_deny_by_default() {
    serve_in_namespaces_that_deny_by_default(Engine::Envoy).await;
}

async fn serve_in_namespaces_that_deny_by_default(engine: Engine) {
    let additions = Additions { enforces_network_policies: true, ..Additions::default() };
    let Some(installation) = Installation::start_with(engine, additions).await else { return };
    installation.install_crds(&[]);
    installation.install_chart(ONE_CONTROLLER_ON_EACH_NODE);
    installation.apply(include_str!("network_policies.yaml"));
    let load_balancer = installation.await_gateway("edge");
    let await_status = |host, status| Request::new(&load_balancer, host, "/", status).await_status();
    await_status("shop.example", 200);
    await_status("other.example", 200);
    let pods = Pods::find(&installation);
    let connections = pods.unlisted_connections();
    await_open(&installation, &connections, &connections);

    apply_policies(&installation);
    await_open(&installation, &connections, &[]);

    // A new pod can connect before the engine has its rules, and keeps those connections. A new container cannot.
    restart_containers(&installation, "portcullis", CONTROLLERS);
    restart_containers(&installation, "edge", FLEETS);
    await_status("shop.example", 200);
    await_status("other.example", 503);
    assert_a_change_is_programmed(&installation);
    await_status("new.example", 200);
    await_dashboard_reads_both_proxies(&installation, &pods.controller);

    // The chart's own policy opens xDS to all pods, and the admin port to the peers that it lists.
    let monitor = r#"[{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}}}]"#;
    installation.run(&format!(
        "helm upgrade portcullis deploy/helm --namespace portcullis --reuse-values \
         --set networkPolicy.create=true --set-json 'networkPolicy.metricsFrom={monitor}'"
    ));
    await_open(&installation, &connections, &connections[..2]);
    installation.run(
        "helm upgrade portcullis deploy/helm --namespace portcullis --reuse-values --set-json 'networkPolicy.metricsFrom=[]'",
    );
    await_open(&installation, &connections, &connections[..1]);
}

/// Follows the page.
fn apply_policies(installation: &Installation) {
    let endpoint = installation.run(&NETWORK_POLICIES.block("kubectl get endpointslice"));
    let (address, port) = endpoint.split_once(' ').unwrap();
    let policies = NETWORK_POLICIES.block("name: controllers");
    installation.save("policies.yaml", &policies.replace("192.0.2.1", address).replace("6443", port));
    installation.run(&NETWORK_POLICIES.block("default-deny"));
}

/// One pod of each role.
struct Pods {
    controller: Pod,
    proxy: Pod,
    backend: Pod,
    /// A pod in a namespace without policies.
    outsider: Pod,
}

struct Connection<'a> {
    from: &'a Pod,
    to: &'a Pod,
    port: u16,
}

impl Pods {
    fn find(installation: &Installation) -> Self {
        installation
            .run("kubectl rollout status deployment/portcullis --namespace portcullis --timeout 120s");
        let first = |namespace, selector| installation.pods(namespace, selector).remove(0);
        Self {
            controller: first("portcullis", CONTROLLERS),
            proxy: first("edge", FLEETS),
            backend: first("shop", "app=shop"),
            outsider: first("default", "app=shop"),
        }
    }

    /// Connections that the page does not allow. The outsider's to the controller come first.
    fn unlisted_connections(&self) -> [Connection<'_>; 9] {
        let Self { controller, proxy, backend, outsider } = self;
        [
            Connection { from: outsider, to: controller, port: XDS_PORT },
            Connection { from: outsider, to: controller, port: ADMIN_PORT },
            Connection { from: outsider, to: proxy, port: METRICS_PORT },
            Connection { from: outsider, to: backend, port: BACKEND_PORT },
            Connection { from: proxy, to: controller, port: ADMIN_PORT },
            Connection { from: proxy, to: outsider, port: BACKEND_PORT },
            Connection { from: controller, to: outsider, port: BACKEND_PORT },
            Connection { from: controller, to: backend, port: BACKEND_PORT },
            Connection { from: backend, to: outsider, port: BACKEND_PORT },
        ]
    }
}

impl Connection<'_> {
    fn is_open(&self, installation: &Installation) -> bool {
        let ip = self.to.status.as_ref().unwrap().pod_ip.as_ref().unwrap();
        let address = SocketAddr::new(ip.parse().unwrap(), self.port);
        let connect = || TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_ok();
        installation.cluster.in_pod_network(self.from, connect).unwrap()
    }

    fn describe(&self) -> String {
        let name = |pod: &Pod| format!("{}/{}", pod.namespace().unwrap(), pod.name_any());
        format!("from {} to {}:{}", name(self.from), name(self.to), self.port)
    }
}

/// Waits until exactly the expected ones of these connections can be opened.
fn await_open(installation: &Installation, connections: &[Connection<'_>], expected: &[Connection<'_>]) {
    let expected: Vec<String> = expected.iter().map(Connection::describe).collect();
    wait_for(&format!("the open connections are {expected:?}"), || {
        let open = connections.iter().filter(|connection| connection.is_open(installation));
        let open: Vec<String> = open.map(Connection::describe).collect();
        if open == expected { Ok(()) } else { Err(format!("{open:?}")) }
    });
}

/// Kills the pods' processes, and waits until the kubelet has restarted them and they are ready.
fn restart_containers(installation: &Installation, namespace: &str, selector: &str) {
    for pod in installation.pods(namespace, selector) {
        kill_process(Pid::from_raw(installation.process(&pod)).unwrap(), Signal::KILL).unwrap();
    }
    let is_back = |pod: &Pod| {
        let container = &pod.status.as_ref().unwrap().container_statuses.as_ref().unwrap()[0];
        container.restart_count == 1 && container.ready
    };
    wait_within(ROLLOUT_TIMEOUT, &format!("the pods in {namespace} are ready again"), || {
        installation.pods(namespace, selector).iter().all(is_back)
    });
}

/// Adds the listener `new.example`, which is programmed only once a proxy has acknowledged it.
fn assert_a_change_is_programmed(installation: &Installation) {
    installation.run(
        r#"kubectl patch gateway web --namespace edge --type json --patch '[{"op": "add", "path": "/spec/listeners/-", "value":
             {"name": "new", "protocol": "HTTP", "port": 80, "hostname": "new.example", "allowedRoutes": {"namespaces": {"from": "All"}}}}]'
           kubectl patch httproute shop --namespace shop --type merge --patch '{"spec": {"hostnames": ["shop.example", "new.example"]}}'"#,
    );
    let programmed = r#"{.status.listeners[*].conditions[?(@.type=="Programmed")].status}"#;
    wait_for("both listeners are programmed", || {
        installation
            .run(&format!("kubectl get gateway web --namespace edge --output 'jsonpath={programmed}'"))
            == "True True"
    });
}

fn await_dashboard_reads_both_proxies(installation: &Installation, controller: &Pod) {
    let get = || load_balancer::get((Ipv4Addr::LOCALHOST, ADMIN_PORT).into(), "localhost", "/ui/");
    wait_for("the controller reads the proxies' metrics", || {
        let page = installation.cluster.in_pod_network(controller, get).unwrap().unwrap();
        if page.contains("The figures are the sums of 2 proxy pods.") { Ok(()) } else { Err(page) }
    });
}
