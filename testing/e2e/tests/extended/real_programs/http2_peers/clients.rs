//! Clients that cancel, ping or stall keep their connection and their other streams.

use portcullis_e2e::{Browser, Engine, Engines, TestCa, manifests};
use portcullis_testkit::{CertAndKey, wait_for};
use serde_json::{Value, json};

use super::peers::{CANCELLED, Grpc, Node, OK, outcomes, server_count};
use super::{CountingRelay, assert_on_both, grpc_route, http_route, serve};
use crate::grpc_go::Server;

/// Each call is cancelled after 50 ms, while a stream stays open.
fn cancelled_calls_keep_the_connection(library: Option<Grpc>) {
    let Some(library) = library else { return };
    let server = library.serve();
    let Some(engines) = serve(&grpc_route(server.port)) else { return };
    assert_on_both("outcomes and connections", &(outcomes(&[(CANCELLED, 200), (OK, 1)]), 1), |engine| {
        let relay = CountingRelay::to(engines.address(engine));
        (library.call(relay.address, "cancel", 200), relay.connections())
    });
}

#[test]
fn grpc_go_cancels_twenty_calls_a_second_on_one_connection() {
    cancelled_calls_keep_the_connection(Grpc::go());
}

#[test]
fn grpcio_cancels_twenty_calls_a_second_on_one_connection() {
    cancelled_calls_keep_the_connection(Grpc::python());
}

/// gRPC measures the round trip with a PING whenever data arrives, as a client and as a server.
fn pings_keep_the_connections(library: Option<Grpc>) {
    let Some(library) = library else { return };
    let server = library.serve();
    // With so low a limit, the speed of the machine does not decide whether the PINGs would exceed it.
    let options = |engine| match engine {
        Engine::Native => vec!["--limit", "h2-control-frames=200"],
        Engine::Envoy => Vec::new(),
    };
    let manifests = |_, port| manifests::http_gateway(port) + &grpc_route(server.port);
    let Some(engines) = Engines::start_each(&Engine::ALL, options, manifests) else { return };
    for (scenario, count, calls) in [("sequence", 3000, 3000), ("stream", 12_000, 1)] {
        assert_on_both(scenario, &(outcomes(&[(OK, calls)]), 1), |engine| {
            let relay = CountingRelay::to(engines.address(engine));
            (library.call(relay.address, scenario, count), relay.connections())
        });
    }
}

#[test]
fn grpc_go_makes_thousands_of_round_trips_on_one_connection() {
    pings_keep_the_connections(Grpc::go());
}

#[test]
fn grpcio_makes_thousands_of_round_trips_on_one_connection() {
    pings_keep_the_connections(Grpc::python());
}

#[test]
fn node_cancels_160_requests_on_one_connection() {
    let Some(node) = Node::installed() else { return };
    let server = node.serve();
    let Some(engines) = serve(&http_route(server.port)) else { return };
    assert_on_both("the next request", &outcomes(&[("200", 1)]), |engine| {
        node.request(engines.address(engine), "cancel 160")
    });
}

#[test]
fn uploads_that_the_backend_does_not_read_stall_only_themselves() {
    let Some(node) = Node::installed() else { return };
    for uploads in [5, 30] {
        let server = node.serve();
        let Some(engines) = serve(&http_route(server.port)) else { return };
        assert_on_both(&format!("an upload after {uploads}"), &outcomes(&[("200", 1)]), |engine| {
            node.request(engines.address(engine), &format!("stalled-uploads {uploads}"))
        });
    }
}

/// As a map does when it is panned: four times, 40 waiting fetches are aborted. Returns the status of a POST that is
/// pending meanwhile.
fn abort_fetches_during_a_post(browser: &mut Browser, server: &Server) -> Value {
    let post =
        "void (window.order = fetch('/order', {method: 'POST', body: 'one'}).then(r => r.status, String))";
    browser.evaluate(post).unwrap();
    wait_for("the POST arrives", || server_count(server, "orders") > 0);
    for round in 1..=4 {
        let fetches = format!(
            "window.tiles = new AbortController();
             for (let n = 0; n < 40; n++) fetch(`/hang?{round}-${{n}}`, {{signal: tiles.signal}}).catch(() => {{}})"
        );
        browser.evaluate(&format!("{fetches}; undefined")).unwrap();
        wait_for("the fetches arrive", || server_count(server, "hung") >= round * 40);
        browser.evaluate("tiles.abort()").unwrap();
    }
    browser.evaluate("fetch('/release').then(() => order, String)").unwrap()
}

fn serve_https(engine: Engine, certificate: &CertAndKey, routes: &str) -> Option<Engines> {
    let manifests = |_, port| {
        let listener = format!(
            "{{name: https, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: map}}]}}}}"
        );
        format!("{}{routes}---\n{}", manifests::gateway(&listener), certificate.secret("map"))
    };
    Engines::start_each(&[engine], |_| Vec::new(), manifests)
}

/// Chromium resends a pending POST if its connection closes.
#[test]
fn chromium_aborts_160_fetches_and_its_pending_post_arrives_once() {
    let Some(node) = Node::installed() else { return };
    if !Browser::is_usable() || portcullis_envoy::for_test().is_none() || Browser::ran_isolated() {
        return;
    }
    let certificate = TestCa::default().issue(&["map.test"]);
    let expected = json!({"status": 200, "posts": 1});
    assert_on_both("the POST", &expected, |engine| {
        let server = node.serve();
        let engines = serve_https(engine, &certificate, &http_route(server.port)).unwrap();
        let mut browser = Browser::start(&format!("MAP map.test {}", engine.ip()), &certificate, &[]);
        let url = format!("https://map.test:{}/", engines.port);
        browser.navigate(&url);
        browser.wait_for_page(&url);
        let status = abort_fetches_during_a_post(&mut browser, &server);
        let posts = server_count(&server, "orders");
        json!({"status": status, "posts": posts})
    });
}
