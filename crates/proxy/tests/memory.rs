//! The memory cost of an idle connection. A separate test binary, so that nothing else allocates meanwhile.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "holder/holder.rs"]
mod holder;

use std::time::Duration;

use portcullis_proxy::{InheritedFds, Proxy, ProxyOptions};
use rustix::process::{Resource, getrlimit};

use holder::Holder;

const CONNECTIONS: u64 = 10_000;
/// The memory budget of an idle keep-alive connection, in bytes: its task, socket and timer, and no buffer.
const MAX_BYTES_PER_CONNECTION: u64 = 8 * 1024;

/// Not a test: the entry point of the [`Holder`] process.
#[test]
fn hold_connections() {
    holder::hold();
}

/// This process's resident memory, in bytes.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<u64>().unwrap() * 1024
}

#[test]
fn ten_thousand_idle_connections_hold_no_buffers() {
    let descriptors = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    let connections = CONNECTIONS.min(descriptors.saturating_sub(100));
    let (proxy, reports) =
        Proxy::start(ProxyOptions { workers: 1, ..ProxyOptions::default() }, InheritedFds::default())
            .unwrap();
    proxy.apply(&holder::model());
    let address = reports.recv_timeout(Duration::from_secs(10)).unwrap().result.unwrap();
    let mut holder = Holder::start();
    let before = resident();
    holder.open(address, usize::try_from(connections).unwrap(), "asking");
    assert_eq!(proxy.open_connections(), connections);
    let bytes = resident().saturating_sub(before) / connections;
    println!("{bytes} bytes for each of {connections} idle connections");
    assert!(bytes <= MAX_BYTES_PER_CONNECTION, "{bytes} bytes for each of {connections} idle connections");
    holder.close();
}
