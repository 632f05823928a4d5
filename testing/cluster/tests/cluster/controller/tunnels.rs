//! Long-lived connections during configuration changes.

use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::{EchoConnection, spawn_echo_server},
    fixture::Fixture,
    site::{SITE, route, service},
};

/// The port of the TCP listener.
const PORT: u16 = 9000;

/// A WebSocket and a TCP connection survive unrelated changes, no-op changes, and an API server outage with
/// compaction. New connections are accepted throughout.
#[tokio::test(flavor = "multi_thread")]
async fn unrelated_changes_do_not_close_connections() {
    let Some(mut fixture) = Fixture::start_dedicated("tunnels").await else { return };
    let address = fixture.serve_site().await;
    let machine = fixture.cluster.network().machine_address();
    let port = spawn_echo_server(machine).await;
    fixture.cluster.apply(&format!("{GATEWAY}---\n{}", service("sockets", machine, port))).unwrap();
    fixture
        .cluster
        .apply(&route("sockets", "sockets.example").replace("name: echo", "name: sockets"))
        .unwrap();
    fixture.accepted(SITE, "sockets").await;
    let mut tunnel = wait_for_async("the tunnel is open", async || {
        EchoConnection::upgrade(&address, "sockets.example").await.ok()
    })
    .await;
    let mut stream = wait_for_async("TCP is served", async || {
        let mut stream = EchoConnection::open(&address, PORT).await.ok()?;
        stream.echo("first").await.ok().map(|()| stream)
    })
    .await;

    let mut failures = Vec::new();
    for (what, manifest) in [
        ("labels of its Gateway", None),
        ("labels of its route", None),
        ("another Gateway", Some(OTHER_GATEWAY.to_owned())),
        ("another route", Some(route("other", "other.example"))),
        ("a ListenerSet", Some(LISTENER_SET.to_owned())),
        ("a policy of another Service", Some(POLICY.to_owned())),
        (
            "its route as it is",
            Some(route("sockets", "sockets.example").replace("name: echo", "name: sockets")),
        ),
        ("its endpoints as they are", Some(service("sockets", machine, port))),
    ] {
        match &manifest {
            Some(manifest) => fixture.cluster.apply(manifest).unwrap(),
            None => {
                let object = if what.contains("route") { "httproute/sockets" } else { "gateway/web" };
                fixture.kubectl(&["label", object, "--namespace", SITE, "touched=yes"]);
            }
        }
        wait_until_applied(&fixture, &address, what).await;
        failures.extend(echo_failures(&mut tunnel, &mut stream, what).await);
    }
    for object in ["gateway/other", "httproute/other", "listenerset/more", "backendtlspolicy/other"] {
        fixture.kubectl(&["delete", object, "--namespace", SITE]);
        wait_until_applied(&fixture, &address, &format!("without {object}")).await;
        failures.extend(echo_failures(&mut tunnel, &mut stream, object).await);
    }
    fixture.cluster.kill_apiserver();
    fixture.cluster.compact_etcd().unwrap();
    failures.extend(echo_failures(&mut tunnel, &mut stream, "an API server that is away").await);
    failures.extend(new_connection_failures(&address, "an API server that is away").await);
    fixture.cluster.restart_apiserver().await.unwrap();
    wait_until_applied(&fixture, &address, "after all").await;
    failures.extend(echo_failures(&mut tunnel, &mut stream, "an API server that is back").await);
    failures.extend(new_connection_failures(&address, "an API server that is back").await);
    assert_eq!(failures, [""; 0]);
}

/// Makes one more change and waits for it, which shows that all earlier ones are in effect.
async fn wait_until_applied(fixture: &Fixture, address: &str, what: &str) {
    let host: String = what.chars().filter(char::is_ascii_lowercase).chain(".last".chars()).collect();
    fixture.cluster.apply(&route("last", &host)).unwrap();
    wait_for_async(&format!("{host} is served"), async || {
        crate::controller::client::get(address, &host, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
}

async fn echo_failures(tunnel: &mut EchoConnection, stream: &mut EchoConnection, what: &str) -> Vec<String> {
    let results = [tunnel.echo("tunnel").await, stream.echo("stream").await];
    results.into_iter().filter_map(Result::err).map(|error| format!("{what}: {error}")).collect()
}

async fn new_connection_failures(address: &str, what: &str) -> Vec<String> {
    match (
        EchoConnection::upgrade(address, "sockets.example").await,
        EchoConnection::open(address, PORT).await,
    ) {
        (Ok(mut tunnel), Ok(mut stream)) => echo_failures(&mut tunnel, &mut stream, what).await,
        (tunnel, stream) => {
            vec![format!("{what}: cannot open new connections, {:?}, {:?}", tunnel.err(), stream.err())]
        }
    }
}

const GATEWAY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: web}
spec:
  gatewayClassName: portcullis
  allowedListeners: {namespaces: {from: Same}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: tcp, protocol: TCP, port: 9000}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {namespace: site, name: sockets}
spec:
  parentRefs: [{name: web, sectionName: tcp}]
  rules: [{backendRefs: [{name: sockets, port: 80}]}]
";

const OTHER_GATEWAY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: other}
spec:
  gatewayClassName: portcullis
  listeners: [{name: http, protocol: HTTP, port: 80}]
";

const LISTENER_SET: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {namespace: site, name: more}
spec:
  parentRef: {name: web}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: more.example}]
";

const POLICY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: site, name: other}
spec:
  targetRefs: [{group: '', kind: Service, name: nobody}]
  validation: {hostname: a.example, wellKnownCACertificates: System}
";
