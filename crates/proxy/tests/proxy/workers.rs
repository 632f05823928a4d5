//! Several workers at one port.

use portcullis_proxy::ProxyOptions;

use crate::support::{Backend, Client, Gateway, Running};

/// Each worker has its own backend connection. With the kernel's hash, this would pass only once in 400 runs.
#[test]
fn eight_connections_are_served_by_eight_workers() {
    let backend = Backend::named("web");
    let running =
        Running::with(&Gateway::to(backend.address), ProxyOptions { workers: 8, ..Running::options() });
    let mut clients = Vec::new();
    for _ in 0..8 {
        let mut client = Client::connect(running.address());
        assert_eq!(client.get("a.test", "/").body, "web");
        clients.push(client);
    }
    assert_eq!((backend.connections(), running.proxy.open_connections()), (8, 8));
}
