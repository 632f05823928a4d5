//! A backend connection that carried NTLM or Negotiate credentials serves that client connection alone (RFC 4559 §6).
//!
//! These schemes authenticate the connection and not the request, so pooling it would let the next client act as that
//! user. The proxy pins it to the client instead.

use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use portcullis_model::{Filter, Mirror, MirrorShare};

use crate::auth::auth;
use crate::support::http2::{Http2, get, run};
use crate::support::http3::{Http3, request};
use crate::support::model::{cluster_key, forward, origin, protocol_of};
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, header_values};

const ALICE: &str = "Authorization: NTLM alice\r\n";

/// A backend that authenticates connections: it responds with the user last seen on the connection, or `nobody`.
struct NtlmBackend {
    backend: Backend,
    /// The user of each request.
    served: Receiver<String>,
    /// The user of each connection that has closed.
    closed: Receiver<String>,
}

fn ntlm_backend() -> NtlmBackend {
    let ((on_request, served), (on_close, closed)) = (channel(), channel());
    let senders = Mutex::new((on_request, on_close));
    let backend = Backend::scripted(move |connection| {
        let (on_request, on_close) = senders.lock().unwrap().clone();
        let mut user = "nobody".to_owned();
        while let Some(head) = connection.request() {
            let credentials =
                [header_values(&head, "authorization"), header_values(&head, "proxy-authorization")].concat();
            user = credentials.last().map_or(user, |value| value.rsplit(' ').next().unwrap().to_owned());
            let _ = on_request.send(user.clone());
            connection.respond(&user);
        }
        let _ = on_close.send(user);
    });
    NtlmBackend { backend, served, closed }
}

/// Starts a proxy whose pooled connections do not time out during a test.
fn start(gateway: &Gateway) -> TestProxy {
    TestProxy::with_limits(gateway, |limits| limits.upstream_idle_timeout = Duration::from_secs(600))
}

fn user(client: &mut Client, headers: &str) -> String {
    client.send(format!("GET / HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n"));
    client.read_response().body
}

#[test]
fn the_connection_serves_its_client_alone_and_closes_with_it() {
    for credentials in [
        ALICE,
        "Authorization: Negotiate alice\r\n",
        "authorization: nTlM alice\r\n",
        "AUTHORIZATION: NEGOTIATE alice\r\n",
        "Proxy-Authorization: NTLM alice\r\n",
        "Authorization: Basic x\r\nAuthorization: NTLM alice\r\n",
    ] {
        let web = ntlm_backend();
        let running = start(&Gateway::to(web.backend.address));
        let (mut alice, mut other) = (running.client(), running.client());
        assert_eq!(user(&mut alice, credentials), "alice");
        for _ in 0..2 {
            assert_eq!(user(&mut other, ""), "nobody", "{credentials}");
            assert_eq!(user(&mut alice, ""), "alice", "{credentials}");
        }
        drop(alice);
        assert_eq!(web.closed.recv_timeout(TEST_TIMEOUT / 2).unwrap(), "alice");
        assert_eq!(web.backend.connections(), 2);
    }
}

#[test]
fn other_credentials_leave_the_connection_in_the_pool() {
    let web = ntlm_backend();
    let running = start(&Gateway::to(web.backend.address));
    for credentials in ["Authorization: Basic YQ==\r\n", "Authorization: Bearer ntlm\r\n", ""] {
        user(&mut running.client(), credentials);
    }
    assert_eq!(web.backend.connections(), 1);
}

#[test]
fn the_client_stays_with_its_backend_and_endpoint() {
    let all = [ntlm_backend(), ntlm_backend(), ntlm_backend(), ntlm_backend()];
    let [a, b, c, d] = all.each_ref().map(|one| one.backend.address);
    let rules = Rules::new().rule("/", forward(&[("one", 1), ("two", 1)]));
    let running = start(&Gateway::new().http("", rules).backend("one", &[a, b]).backend("two", &[c, d]));
    let (mut alice, mut other) = (running.client(), running.client());
    user(&mut alice, ALICE);
    for _ in 0..8 {
        assert_eq!([user(&mut alice, ""), user(&mut other, "")], ["alice", "nobody"]);
    }
}

#[test]
fn a_pinned_connection_that_the_backend_has_closed_is_replaced() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.respond(&connection.number.to_string());
    });
    let running = start(&Gateway::to(backend.address));
    let mut alice = running.client();
    assert_eq!([user(&mut alice, ALICE), user(&mut alice, ALICE)], ["0", "1"]);
}

#[test]
fn a_client_keeps_no_more_connections_than_the_limit() {
    let (first, second) = (ntlm_backend(), ntlm_backend());
    let gateway = Gateway::new()
        .http("", Rules::new().to("/", "first").to("/second", "second"))
        .backend("first", &[first.backend.address])
        .backend("second", &[second.backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.pinned_connections = 1);
    let mut alice = running.client();
    user(&mut alice, ALICE);
    alice.send(format!("GET /second HTTP/1.1\r\nHost: a.test\r\n{ALICE}\r\n"));
    assert_eq!(alice.read_response().body, "alice");
    assert_eq!(first.closed.recv_timeout(TEST_TIMEOUT / 2).unwrap(), "alice");
}

#[test]
fn the_connection_to_an_authorization_service_is_pinned_too() {
    let (service, web) = (ntlm_backend(), Backend::named("web"));
    let rules = Rules::new().to("/", "web").filters(vec![Filter::Auth(auth())]);
    let gateway = Gateway::new().http("", rules).backend("web", &[web.address]);
    let running = start(&gateway.backend("auth", &[service.backend.address]));
    let (mut alice, mut other) = (running.client(), running.client());
    assert_eq!([user(&mut alice, ALICE), user(&mut other, ""), user(&mut alice, "")], ["web"; 3]);
    assert_eq!(service.served.try_iter().collect::<Vec<_>>(), ["alice", "nobody", "alice"]);
}

#[test]
fn the_connection_to_a_mirror_closes_after_its_request() {
    let (copies, web) = (ntlm_backend(), Backend::named("web"));
    let (origin, cluster) = (origin("Service", "copies"), cluster_key("copies", protocol_of("copies")));
    let mirror =
        Filter::Mirror(Mirror { host: None, origin, port: Some(80), cluster, share: MirrorShare::ALL });
    let gateway = Gateway::new().http("", Rules::new().to("/", "web").filters(vec![mirror]));
    let running = start(&gateway.backend("web", &[web.address]).backend("copies", &[copies.backend.address]));
    let mut alice = running.client();
    user(&mut alice, ALICE);
    assert_eq!(copies.closed.recv_timeout(TEST_TIMEOUT / 2).unwrap(), "alice");
    user(&mut running.client(), "");
    assert_eq!([(); 2].map(|()| copies.served.recv_timeout(TEST_TIMEOUT).unwrap()), ["alice", "nobody"]);
}

#[test]
fn connections_are_pinned_for_http2_clients() {
    let web = ntlm_backend();
    let running = start(&Gateway::to(web.backend.address));
    run(async {
        let mut alice = Http2::connect(running.address()).await;
        let mut other = Http2::connect(running.address()).await;
        let mut login = get("a.test", "/");
        login.headers_mut().insert("authorization", "NTLM alice".parse().unwrap());
        assert_eq!(alice.send(login).await.unwrap().body, "alice");
        assert_eq!(other.get("a.test", "/").await.body, "nobody");
        assert_eq!(alice.get("a.test", "/").await.body, "alice");
    });
    assert_eq!(web.closed.recv_timeout(TEST_TIMEOUT / 2).unwrap(), "alice");
}

#[test]
fn connections_are_pinned_for_http3_clients_across_migration() {
    let (web, ca) = (ntlm_backend(), Ca::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web"))
        .backend("web", &[web.backend.address]);
    let running = start(&gateway);
    let connect = || Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
    let (alice, other) = (connect(), connect());
    let mut login = request("GET", "a.test", "/");
    login.headers_mut().insert("authorization", "Negotiate alice".parse().unwrap());
    assert_eq!(alice.exchange(login, b"", None).unwrap().text(), "alice");
    assert_eq!(other.get("a.test", "/").text(), "nobody");
    alice.rebind();
    assert_eq!(alice.get("a.test", "/").text(), "alice");
}
