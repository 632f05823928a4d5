//! Reloads under load: 64 keep-alive connections while routes, certificates, listeners and endpoints change 500
//! times. Most changes affect the objects under load.
//!
//! Every response is checked against the versions that were valid between its request and its end. No connection
//! may close. How long a change takes is measured by `cargo xtask bench`, and its work is limited by
//! `cargo xtask instructions`.
//!
//! Another test keeps 100 WebSockets open through 2,000 unrelated changes.

mod clients;
mod versions;
mod websockets;
mod world;

use std::sync::Arc;
use std::time::{Duration, Instant};

use clients::{Load, Protocol};
use versions::History;
use world::{Change, Fixture};

const CONNECTIONS: usize = 64;
const CHANGES: usize = 500;
/// The changes wait for the clients if those fall below this average, so that there is load on any machine.
const RESPONSES_PER_CHANGE: usize = 10;

#[test]
fn http1_connections_survive_reloads() {
    reload_under_load(Protocol::Http1);
}

#[test]
fn http2_connections_over_tls_survive_reloads() {
    reload_under_load(Protocol::Http2OverTls);
}

fn reload_under_load(protocol: Protocol) {
    let _serial = world::lock_serial(); // concurrent loads would disturb each other's measurements
    let history = Arc::new(History::default());
    let mut fixture = Fixture::start(Arc::clone(&history));
    let load = Load::start(protocol, CONNECTIONS, &fixture, Arc::clone(&history));
    for number in 0..CHANGES {
        fixture.apply(Change::nth(number));
        load.wait_for_more_than((number + 1) * RESPONSES_PER_CHANGE);
    }
    assert_eq!(load.stop(), Vec::<String>::new(), "failures under load");
}

/// How long to wait for a change before it counts as lost.
fn reload_deadline() -> Instant {
    Instant::now() + Duration::from_secs(60)
}
