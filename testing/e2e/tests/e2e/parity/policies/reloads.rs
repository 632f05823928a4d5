//! Policies change under load. No request fails, and the native proxy keeps its token buckets and health state.

use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use portcullis_e2e::files::replace;
use portcullis_e2e::http::Connection;
use portcullis_testkit::wait_for;

use super::{
    TO_SERVICE_B, TwoEndpoints, backend_policy, client_policy, health_check, hourly_limit, named_route,
    select_route,
};
use crate::parity::{ENGINES, Engines, NATIVE, TO_BACKEND, backend, http_listener, route};

const CHANGES: usize = 20;
/// The clients of each engine.
const CLIENTS: usize = 4;
/// The pause between a response and the next request, which leaves CPU time for the reloads.
const PAUSE: Duration = Duration::from_millis(4);
/// A rate limit that the load never reaches.
const HIGH_LIMIT: usize = 1_000_000;

/// The policies of one version. Each version edits the Gateway's policy and those of `limited` and `checked`, and
/// adds or removes one on `r`, the route under load. Every fourth edits the ClientTrafficPolicy.
fn policies(version: usize) -> String {
    let timeouts =
        format!("timeout: {{tcp: {{connectTimeout: {0}s}}, http: {{requestTimeout: {0}s}}}}", 30 + version);
    let marker = format!("{{name: x-client-policy, value: '{}'}}", version / 4);
    let mut policies = vec![
        backend_policy("Gateway", "web", &format!("{timeouts}, {}", hourly_limit(HIGH_LIMIT + version))),
        backend_policy("HTTPRoute", "limited", &format!("{timeouts}, {}", hourly_limit(2))),
        // An endpoint that failed does not recover during the test, unless its state is lost.
        backend_policy("HTTPRoute", "checked", &format!("{timeouts}, {}", health_check("1s", 10_000))),
        client_policy(&format!("headers: {{lateResponseHeaders: {{set: [{marker}]}}}}")),
    ];
    if version % 2 == 1 {
        let settings = "mergeType: StrategicMerge, circuitBreaker: {maxConnections: 500}, compressor: [{type: Gzip, gzip: {}}]";
        policies.push(backend_policy("HTTPRoute", "r", settings));
    }
    policies.concat()
}

#[test]
fn no_request_fails_and_no_native_state_is_lost_while_policies_change() {
    let endpoints = TwoEndpoints::start();
    endpoints.set_second_healthy(false);
    let constant = [
        route(&format!("{{{TO_BACKEND}}}")),
        named_route("limited", TO_BACKEND),
        named_route("checked", TO_SERVICE_B),
        backend::service("a"),
        endpoints.manifests.clone(),
    ]
    .concat();
    let manifests = |port: u16, version: usize| http_listener(port) + &constant + &policies(version);
    let Some(engines) = Engines::start(|port| manifests(port, 0)) else { return };
    let limited = || engines.request(NATIVE, "GET /", &select_route("limited")).status;
    let checked = || engines.bodies(NATIVE, &select_route("checked"));
    assert_eq!([limited(), limited(), limited()], [200, 200, 429]);
    wait_for("the health check fails", || checked() == ["one"]);
    endpoints.set_second_healthy(true);

    let is_stopped = Arc::new(AtomicBool::new(false));
    let clients =
        ENGINES.map(|engine| [engine; CLIENTS].map(|engine| start_client(engine, engines.port, &is_stopped)));
    for version in 1..=CHANGES {
        for engine in ENGINES {
            replace(&engines.file(engine), &manifests(engines.port, version));
        }
        for engine in ENGINES {
            await_version(&engines, engine, version);
        }
        assert_eq!(limited(), 429, "version {version} refilled the bucket");
        assert_eq!(checked(), ["one"], "version {version} lost the health state");
    }
    is_stopped.store(true, Ordering::Relaxed);
    for client in clients.into_iter().flatten() {
        let responses = client.join().expect("no request fails");
        assert!(responses >= CHANGES, "only {responses} responses: there was no load");
    }
}

/// Waits until new connections are served with the policies of this version.
fn await_version(engines: &Engines, engine: Ipv4Addr, version: usize) {
    let expected = [HIGH_LIMIT + version, version / 4].map(Some);
    wait_for(&format!("{engine} serves version {version}"), || {
        let response = engines.request(engine, "GET /", "");
        assert_eq!(response.status, 200, "{engine}, version {version}: {}", response.text());
        let number = |name: &str| response.header(name)?.parse::<usize>().ok();
        ["x-ratelimit-limit", "x-client-policy"].map(number) == expected
    });
}

/// Starts a thread that sends requests until it is stopped, and returns their number. It panics if one fails.
fn start_client(engine: Ipv4Addr, port: u16, is_stopped: &Arc<AtomicBool>) -> JoinHandle<usize> {
    let is_stopped = Arc::clone(is_stopped);
    let connect = move || -> Connection<TcpStream> { Connection::open((engine, port).into()).unwrap() };
    thread::spawn(move || {
        let (mut connection, mut responses) = (connect(), 0);
        while !is_stopped.load(Ordering::Relaxed) {
            let response = connection.get("a.test", "/").unwrap_or_else(|error| panic!("{engine}: {error}"));
            assert_eq!(response.status, 200, "{engine}: {}", response.text());
            // A ClientTrafficPolicy is part of Envoy's listener, which drains its connections when it changes.
            if response.header("connection") == Some("close") {
                assert_ne!(engine, NATIVE, "the native proxy closed a connection");
                connection = connect();
            }
            responses += 1;
            thread::sleep(PAUSE);
        }
        responses
    })
}
