//! Several workers at one port.

use std::time::Duration;

use portcullis_model::{IngressProxying, ListenerProtocol, RuleOptions};
use portcullis_proxy::ProxyOptions;

use crate::support::backend::closed_port;
use crate::support::http2_backend::Http2Backend;
use crate::support::model::{tcp_route, upstream_tls};
use crate::support::tls::Ca;
use crate::support::tls_backend::TlsBackend;
use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

/// A proxy, and a client on each of its workers.
fn start(gateway: &Gateway, workers: usize) -> (TestProxy, Vec<Client>) {
    let mut options = ProxyOptions { workers, ..TestProxy::options() };
    options.limits.upstream_idle_timeout = TEST_TIMEOUT * 10;
    let running = TestProxy::with_options(gateway, options);
    let connect = |count| {
        let client = running.client();
        eventually(|| (running.proxy.open_connections() == count).then_some(()));
        client
    };
    let clients = (1..=workers as u64).map(connect).collect();
    (running, clients)
}

fn to_all(rules: Rules, backends: &[Backend]) -> Gateway {
    let addresses: Vec<_> = backends.iter().map(|backend| backend.address).collect();
    Gateway::new().http("", rules).backend("web", &addresses)
}

/// Each worker has its own HTTP/2 connection. If the kernel's `SO_REUSEPORT` hash distributed the clients, this
/// would pass only once in 400 runs.
#[test]
fn eight_connections_are_served_by_eight_workers() {
    let backend = Http2Backend::named("web");
    let gateway =
        Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend.address]);
    let (running, mut clients) = start(&gateway, 8);
    for client in &mut clients {
        assert_eq!(client.get("a.test", "/").body, "web");
    }
    assert_eq!((backend.connections(), running.proxy.open_connections()), (8, 8));
}

#[test]
fn the_first_requests_of_many_workers_reach_every_endpoint() {
    let backends = [(); 10].map(|()| Backend::named("web"));
    let (_running, mut clients) = start(&to_all(Rules::new().to("/", "web"), &backends), 16);
    for client in &mut clients {
        assert_eq!(client.get("a.test", "/").status, 200);
    }
    assert_eq!(backends.map(|backend| backend.connections() > 0), [true; 10]);
}

/// Sends a request through each of four workers, twice over.
fn send_with_pauses(gateway: &Gateway) {
    let (running, mut clients) = start(gateway, 4);
    for sent in 1..=8 {
        assert_eq!(clients[sent % 4].get("a.test", "/").status, 200);
        // It is counted after its connection has become idle, which must then last for 20 ms.
        running.assert_metric(&format!("portcullis_requests_total{{reason=\"ok\"}} {sent}\n"));
        std::thread::sleep(Duration::from_millis(25));
    }
}

#[test]
fn a_worker_borrows_the_idle_connection_of_another() {
    let backend = Backend::named("web");
    send_with_pauses(&Gateway::to(backend.address));
    assert_eq!(backend.connections(), 1);
}

#[test]
fn a_borrowed_connection_keeps_its_tls_session() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    send_with_pauses(&Gateway::to(backend.address).tls("web", upstream_tls(&ca, "b.test")));
    backend.handshake();
    assert!(backend.no_more_connections());
}

/// How many of 40 requests go to the one endpoint of five that never completes its response.
fn requests_to_a_hanging_endpoint(rules: Rules) -> usize {
    let hanging = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 206 Partial\r\nContent-Length: 2\r\n\r\n.");
        connection.read_rest();
    });
    let backends: Vec<_> = [hanging].into_iter().chain([(); 4].map(|()| Backend::named("web"))).collect();
    let (running, _) = start(&to_all(rules, &backends), 4);
    let mut waiting = Vec::new();
    for _ in 0..40 {
        let mut client = running.client();
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
        if client.head().status == 206 {
            waiting.push(client);
        }
    }
    waiting.len()
}

#[test]
fn by_default_an_endpoint_that_hangs_gets_no_second_request_from_any_worker() {
    assert_eq!(requests_to_a_hanging_endpoint(Rules::new().to("/", "web")), 1);
}

#[test]
fn an_ingress_keeps_round_robin() {
    let proxying = IngressProxying {
        read_timeout: TEST_TIMEOUT,
        send_timeout: TEST_TIMEOUT,
        buffers_bodies: false,
        mirrors_bodies: false,
    };
    let options = RuleOptions { proxying: Some(proxying), ..RuleOptions::default() };
    let rules = Rules::new().to("/", "web").with_last(|rule| rule.options = Some(options.into()));
    // A fifth, give or take one for each worker.
    let requests = requests_to_a_hanging_endpoint(rules);
    assert!((4..=12).contains(&requests), "{requests}");
}

#[test]
fn two_endpoints_that_refuse_fail_no_request_or_connection() {
    let good = Backend::named("good");
    let http = Gateway::new().http("", Rules::new().to("/", "web"));
    let tcp = Gateway::new().l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(&[("web", 1)])]));
    for gateway in [http, tcp] {
        let running =
            TestProxy::start(&gateway.backend("web", &[closed_port(), closed_port(), good.address]));
        for _ in 0..30 {
            assert_eq!(running.client().get("a", "/").body, "good");
        }
    }
}
