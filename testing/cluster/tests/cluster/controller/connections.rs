//! Tests the controller's connection to the API server: watches that go silent without closing, `HTTPS_PROXY`, and
//! token rotation.

use std::{
    fs,
    net::{SocketAddr, SocketAddrV4},
    time::Duration,
};

use portcullis_cluster_testing::control_plane::API_PORT;
use portcullis_testkit::Stopwatch;
use portcullis_testkit::wait_for_async;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::watch,
};

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture},
    site::{BYSTANDER, service},
};

/// An HTTP proxy that tunnels only to the API server. A frozen connection stays open but carries nothing, so TCP
/// itself sees no fault.
struct Relay {
    address: SocketAddr,
    state: watch::Sender<RelayState>,
}

#[derive(Default)]
struct RelayState {
    accepted: usize,
    /// Connections are frozen up to this number.
    frozen: usize,
}

impl Relay {
    async fn start(fixture: &Fixture) -> Relay {
        let network = fixture.cluster.network();
        let listener = TcpListener::bind((network.machine_address(), 0)).await.unwrap();
        let relay = Relay { address: listener.local_addr().unwrap(), state: watch::Sender::default() };
        let (state, server) = (relay.state.clone(), SocketAddrV4::new(network.address(), API_PORT));
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                state.send_modify(|state| state.accepted += 1);
                tokio::spawn(tunnel(client, server, state.borrow().accepted, state.subscribe()));
            }
        });
        relay
    }

    fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    fn accepted(&self) -> usize {
        self.state.borrow().accepted
    }

    /// Freezes the first `count` connections, open or future. Those that are no longer frozen are closed.
    fn freeze(&self, count: usize) {
        self.state.send_modify(|state| state.frozen = count);
    }
}

async fn tunnel(
    client: TcpStream,
    server: SocketAddrV4,
    number: usize,
    mut state: watch::Receiver<RelayState>,
) {
    let (mut client, mut upstream) = (BufReader::new(client), TcpStream::connect(server).await.unwrap());
    let forward = async {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await? > 0 {}
        if head.starts_with(&format!("CONNECT {server} ")) {
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
            copy_bidirectional(&mut client, &mut upstream).await?;
        }
        std::io::Result::Ok(())
    };
    tokio::select! {
        biased;
        () = async { drop(state.wait_for(|state| number <= state.frozen).await) } => {}
        _ = forward => return,
    }
    drop(state.wait_for(|state| number > state.frozen).await);
}

/// Starts a controller with this `HTTPS_PROXY`, and returns its admin address.
fn start(fixture: &mut Fixture, name: &str, port: u16, proxy: &str, arguments: &[&str]) -> SocketAddrV4 {
    let admin = SocketAddrV4::new(fixture.cluster.network().address(), port);
    let mut command = fixture.cluster.controller_command(name, &fixture.program, &fixture.kubeconfig);
    command.args(["--admin", &admin.to_string()]).args(arguments);
    fixture.cluster.run(name, command.env("HTTPS_PROXY", proxy).env("NO_PROXY", "unrelated.test")).unwrap();
    admin
}

/// The response of an admin endpoint; empty if it does not listen yet.
pub(crate) async fn admin_get(admin: SocketAddrV4, path: &str) -> String {
    let mut response = String::new();
    if let Ok(mut stream) = TcpStream::connect(admin).await {
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: admin\r\n\r\n").as_bytes()).await.unwrap();
        stream.read_to_string(&mut response).await.unwrap();
    }
    response
}

async fn is_ready(admin: SocketAddrV4) -> bool {
    admin_get(admin, "/readyz").await.starts_with("HTTP/1.1 200")
}

/// Whether it has read the cluster. All controllers run on one node here, so the first holds the Gateway's port.
async fn waits_for_ports(admin: SocketAddrV4) -> bool {
    admin_get(admin, "/readyz").await.ends_with("no port can be bound\n")
}

async fn metric(admin: SocketAddrV4, series: &str) -> u64 {
    let metrics = admin_get(admin, "/metrics").await;
    let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    value.unwrap().parse().unwrap()
}

async fn staleness(admin: SocketAddrV4) -> u64 {
    metric(admin, "portcullis_cluster_staleness_seconds").await
}

/// The admin address is not loopback here, as on a pod.
#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_shows_the_cluster_to_allowed_peers_only() {
    let Some(mut fixture) = Fixture::shared().await else { return };
    let allow = ["--admin-allow-from", "0.0.0.0/0", "--admin-allow-host", "admin"];
    let open = start(&mut fixture, CONTROLLER, 9975, "", &allow);
    fixture.serve_site().await;
    let closed = start(&mut fixture, "standby", 9976, "", &[]);
    wait_for_async("the route is shown", async || admin_get(open, "/ui/map").await.contains("bystander"))
        .await;
    wait_for_async("the standby has started", async || waits_for_ports(closed).await).await;
    assert!(admin_get(closed, "/ui/").await.starts_with("HTTP/1.1 403"));
}

/// The leader is cut off entirely. The standby's open connections freeze, but new ones work, as after a NAT gateway
/// has lost its table. A third controller, which connects directly and has no access to its Lease, must see no fault.
#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_are_noticed_and_nobody_leads_with_stale_objects() {
    let Some(mut fixture) = Fixture::shared().await else { return };
    let relays = [Relay::start(&fixture).await, Relay::start(&fixture).await];
    let leader = start(&mut fixture, CONTROLLER, 9975, &relays[0].url(), &[]);
    let address = fixture.serve_site().await;
    let standby = start(&mut fixture, "standby", 9976, &relays[1].url(), &[]);
    let healthy = start(&mut fixture, "healthy", 9977, "", &["--lease", "default/other"]);
    wait_for_async("all have started", async || {
        waits_for_ports(standby).await && waits_for_ports(healthy).await
    })
    .await;
    let written = r#"portcullis_status_writes_total{result="written"}"#;
    assert_eq!(
        [metric(leader, "portcullis_leader").await, metric(standby, "portcullis_leader").await],
        [1, 0]
    );
    assert_eq!([metric(leader, written).await > 0, metric(standby, written).await > 0], [true, false]);

    relays[0].freeze(usize::MAX);
    relays[1].freeze(relays[1].accepted());
    fixture.cluster.apply(&service("echo", fixture.cluster.network().address(), 3001)).unwrap();
    // The Service has just moved to port 3001, so only a controller with working watches lists that port.
    let has_new_endpoint = async |admin| admin_get(admin, "/endpoints").await.contains(":3001");
    let takeover = async {
        wait_for_async("the standby leads", async || fixture.log("standby").contains("became the leader"))
            .await;
        let leading = Stopwatch::start();
        wait_for_async("the standby has the change", async || has_new_endpoint(standby).await).await;
        leading.assert_sooner_than(Duration::from_secs(5)); // a read on a silent connection times out no sooner
    };
    let detection = async {
        wait_for_async("the leader is not ready", async || !is_ready(leader).await).await;
        assert!(staleness(leader).await >= 40);
        assert!(admin_get(leader, "/readyz?exclude=cluster").await.starts_with("HTTP/1.1 200"));
        assert_eq!(get(&address, BYSTANDER, "/").await.unwrap().0, 200, "the last configuration serves");
    };
    tokio::join!(takeover, detection);

    relays[0].freeze(0);
    wait_for_async("the leader has caught up", async || {
        is_ready(leader).await && has_new_endpoint(leader).await && staleness(leader).await == 0
    })
    .await;
    assert!(!fixture.log("healthy").contains("cannot read the cluster"), "a quiet watch is not a silent one");
}

#[tokio::test(flavor = "multi_thread")]
async fn status_honours_https_proxy_and_no_proxy_with_a_credential_plugin() {
    let Some(fixture) = Fixture::shared().await else { return };
    let relay = Relay::start(&fixture).await;
    let with_token = fs::read_to_string(&fixture.kubeconfig).unwrap();
    let token = with_token.lines().find_map(|line| line.trim().strip_prefix("token: ")).unwrap();
    let plugin = format!(
        r#"exec: {{apiVersion: client.authentication.k8s.io/v1beta1, command: echo, args: ['{{"status": {{"token": "{token}"}}}}']}}"#
    );
    let kubeconfig = fixture.cluster.folder().join("plugin.kubeconfig");
    fs::write(&kubeconfig, with_token.replace(&format!("token: {token}"), &plugin)).unwrap();
    let network = format!("a.test,{}/24,", fixture.cluster.network().address());
    for (no_proxy, is_proxied) in [("a.test,192.0.2.0/24,", true), (network.as_str(), false)] {
        let before = relay.accepted();
        let mut status = tokio::process::Command::new(&fixture.program);
        status.args(["status", "--kubeconfig"]).arg(&kubeconfig);
        let output = status.env("HTTPS_PROXY", relay.url()).env("NO_PROXY", no_proxy).output().await.unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("GatewayClass"), "{output:?}");
        assert_eq!(relay.accepted() > before, is_proxied, "{no_proxy}");
    }
}

/// The first token is bound to a Secret, and becomes invalid with it.
#[tokio::test(flavor = "multi_thread")]
async fn a_controller_keeps_working_when_its_token_is_replaced_and_revoked() {
    let Some(mut fixture) = Fixture::shared().await else { return };
    fixture.kubectl(&["create", "secret", "generic", "first", "--namespace=portcullis"]);
    let mut create = fixture.cluster.kubectl();
    create.args(["create", "token", "portcullis", "--namespace=portcullis"]);
    let first =
        create.args(["--bound-object-kind=Secret", "--bound-object-name=first"]).output().unwrap().stdout;
    let with_token = fs::read_to_string(&fixture.kubeconfig).unwrap();
    let second = with_token.lines().find_map(|line| line.trim().strip_prefix("token: ")).unwrap();
    let file = fixture.cluster.folder().join("rotated.token");
    fs::write(&file, &first).unwrap();
    fs::write(
        &fixture.kubeconfig,
        with_token.replace(&format!("token: {second}"), "tokenFile: rotated.token"),
    )
    .unwrap();
    fixture.start_controller();
    fixture.cluster.await_class(CONTROLLER, "portcullis").await.unwrap();

    fs::write(&file, second).unwrap();
    fixture.kubectl(&["delete", "secret", "first", "--namespace=portcullis"]);
    // The controller's own 401 is not logged if a probe gets it.
    let first = format!("--token={}", String::from_utf8(first).unwrap().trim());
    wait_for_async("the first token gets 401", async || {
        let output = fixture.cluster.kubectl().args(["get", "namespaces", &first]).output().unwrap();
        String::from_utf8_lossy(&output.stderr).contains("You must be logged in")
    })
    .await;
    fixture.serve_site().await;
    assert!(!fixture.log(CONTROLLER).contains("lost leadership"));
}
