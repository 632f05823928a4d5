//! Connection migration with several workers: after an address change, datagrams arrive at a different socket.

use portcullis_proxy::ProxyOptions;

use super::{connect, gateway};
use crate::support::http3::request;
use crate::support::tls::Ca;
use crate::support::{Backend, TestProxy, eventually};

/// How often the client's address changes.
const CHANGES: usize = 100;

#[test]
fn nothing_is_lost_when_a_clients_address_changes() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let options = ProxyOptions { workers: 3, ..TestProxy::options() };
    let running = TestProxy::with_options(&gateway(&ca, &backend), options);
    let client = connect(&running, &ca);
    for change in 0..CHANGES {
        assert_eq!(client.get("a.test", &format!("/{change}")).text(), "web", "after {change} changes");
        client.rebind();
    }
    let paths: Vec<String> =
        (0..CHANGES).map(|_| backend.head().split(' ').nth(1).unwrap().to_owned()).collect();
    assert_eq!(paths, (0..CHANGES).map(|change| format!("/{change}")).collect::<Vec<_>>(), "each once");
    let handed = |page: &str| {
        let line =
            page.lines().find(|line| line.starts_with("portcullis_quic_handed_over_datagrams_total "))?;
        line.split(' ').nth(1)?.parse::<u64>().ok().filter(|count| *count > 0)
    };
    assert!(handed(&running.metrics()).is_some(), "datagrams that came to other workers were handed over");
    eventually(|| running.metrics().contains("portcullis_connections_total 1\n").then_some(()));
}

/// Bodies keep flowing in both directions, whichever worker receives their datagrams.
#[test]
fn what_is_in_flight_goes_on_while_a_clients_address_changes() {
    let body = "0123456789abcdef".repeat(1 << 14);
    let length = body.len();
    let backend = Backend::scripted(move |connection| {
        connection.request();
        let body = connection.read_exactly(length);
        std::thread::sleep(std::time::Duration::from_millis(100)); // a period in which only the address changes
        connection.respond(&body);
    });
    let ca = Ca::new();
    let options = ProxyOptions { workers: 3, ..TestProxy::options() };
    let running = TestProxy::with_options(&gateway(&ca, &backend), options);
    let client = connect(&running, &ca);
    let mut post = request("POST", "a.test", "/");
    post.headers_mut().insert("content-length", length.into());
    let (response, moves) = client.exchange_while_migrating(post, body.as_bytes());
    assert!(response.body == body.as_bytes(), "{} of {length} bytes", response.body.len());
    assert!(moves > 10, "{moves}");
}
