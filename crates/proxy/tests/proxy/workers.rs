//! Several workers at one port.

use portcullis_proxy::ProxyOptions;

use crate::support::{Backend, Client, Gateway, TestProxy};

/// Each worker has its own backend connection. If the kernel's `SO_REUSEPORT` hash distributed the clients, this
/// would pass only once in 400 runs.
#[test]
fn eight_connections_are_served_by_eight_workers() {
    let backend = Backend::named("web");
    let running = TestProxy::with_options(
        &Gateway::to(backend.address),
        ProxyOptions { workers: 8, ..TestProxy::options() },
    );
    let mut clients = Vec::new();
    for _ in 0..8 {
        let mut client = Client::connect(running.address());
        assert_eq!(client.get("a.test", "/").body, "web");
        clients.push(client);
    }
    assert_eq!((backend.connections(), running.proxy.open_connections()), (8, 8));
}
