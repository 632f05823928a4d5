//! The client's address behind other proxies: from headers, and from the PROXY protocol.

use portcullis_model::{ClientIpSource, HeaderName, ProxyProtocolMode};

use super::{LogFile, forwarded, start};
use crate::support::{Backend, Gateway, TestProxy, header_values};

const PROXY_HEADER: &str = "PROXY TCP4 192.0.2.1 192.0.2.2 1000 80\r\n";
const REQUEST: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

fn cidrs(network: &str) -> ClientIpSource {
    ClientIpSource::TrustedCidrs(vec![network.parse().unwrap()])
}

fn header(fail_closed: bool) -> ClientIpSource {
    ClientIpSource::Header { name: HeaderName::new("x-real-ip").unwrap(), fail_closed }
}

#[test]
fn the_detected_address_is_logged_and_a_front_proxys_headers_are_kept() {
    let headers = "X-Forwarded-For: ü, 192.0.2.1\r\nX-Forwarded-For: 192.0.2.2, 127.0.0.9\r\n\
                   X-Real-IP: 192.0.2.7\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Host: other\r\n";
    let appended = "ü, 192.0.2.1, 192.0.2.2, 127.0.0.9, 127.0.0.1";
    for (source, client, forwarded_for, proto) in [
        (ClientIpSource::Peer, "127.0.0.1", "127.0.0.1", "http"),
        (ClientIpSource::TrustedHops(1), "127.0.0.9", appended, "https"),
        (ClientIpSource::TrustedHops(3), "192.0.2.1", appended, "https"),
        (ClientIpSource::TrustedHops(5), "127.0.0.1", appended, "https"),
        (cidrs("127.0.0.0/8"), "192.0.2.2", appended, "https"),
        (cidrs("10.0.0.0/8"), "127.0.0.1", "127.0.0.1", "http"),
        (header(true), "192.0.2.7", appended, "https"),
    ] {
        let (backend, log) = (Backend::named("web"), LogFile::new());
        let format =
            "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% %DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%";
        let gateway = Gateway::to(backend.address).access_log(&log.path(), format);
        let running =
            TestProxy::start(&gateway.client_options(|options| options.client_ip.source = source.clone()));
        let head = forwarded(&running, &backend, headers);
        assert_eq!(header_values(&head, "x-forwarded-for"), [forwarded_for], "{source:?}");
        assert_eq!(header_values(&head, "x-forwarded-proto"), [proto], "{source:?}");
        assert_eq!(header_values(&head, "x-forwarded-host"), ["a"], "{source:?}");
        assert_eq!(log.line(0), format!("{client} 127.0.0.1"), "{source:?}");
    }
}

#[test]
fn the_peer_need_not_be_appended() {
    for (source, expected) in
        [(ClientIpSource::TrustedHops(1), &["192.0.2.1"][..]), (ClientIpSource::Peer, &[])]
    {
        let (running, backend) = start(|options| {
            (options.client_ip.source, options.client_ip.skip_xff_append) = (source, true);
        });
        let head = forwarded(&running, &backend, "X-Forwarded-For: 192.0.2.1\r\n");
        assert_eq!(header_values(&head, "x-forwarded-for"), expected);
    }
}

#[test]
fn a_missing_or_invalid_address_header_gets_403_only_if_it_fails_closed() {
    for (fail_closed, status) in [(true, 403), (false, 200)] {
        let (running, _backend) = start(|options| options.client_ip.source = header(fail_closed));
        for line in ["", "X-Real-IP: nobody\r\n", "X-Real-IP: 192.0.2.1\r\nX-Real-IP: 192.0.2.2\r\n"] {
            assert_eq!(
                running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\n{line}\r\n")).status,
                status,
                "{line}"
            );
        }
    }
}

#[test]
fn an_open_connection_stops_trusting_headers_after_a_reload() {
    let (mut running, backend) = start(|options| options.client_ip.source = ClientIpSource::TrustedHops(1));
    let mut client = running.client();
    let mut forwarded_for = || {
        client.send("GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n");
        assert_eq!(client.read_response().status, 200);
        header_values(&backend.head(), "x-forwarded-for")
    };
    assert_eq!(forwarded_for(), ["192.0.2.1, 127.0.0.1"]);
    running.apply(&Gateway::to(backend.address).model());
    assert_eq!(forwarded_for(), ["127.0.0.1"]);
}

/// The client that the backend is told of, or `None` if the connection is closed.
fn client_after(running: &TestProxy, backend: &Backend, prefix: &str) -> Option<String> {
    let mut client = running.client();
    client.send(format!("{prefix}{REQUEST}"));
    client.half_close();
    client
        .read_rest()
        .starts_with("HTTP/1.1 200")
        .then(|| header_values(&backend.head(), "x-forwarded-for").concat())
}

#[test]
fn the_proxy_header_is_required_or_optional_and_follows_a_reload() {
    let (mut running, backend) = start(|_| {});
    for (mode, with_header, without) in [
        (Some(ProxyProtocolMode::Required), Some("192.0.2.1"), None),
        (Some(ProxyProtocolMode::Optional), Some("192.0.2.1"), Some("127.0.0.1")),
        (None, None, Some("127.0.0.1")),
    ] {
        let gateway =
            Gateway::to(backend.address).client_options(|options| options.socket.proxy_protocol = mode);
        running.apply(&gateway.model());
        assert_eq!(client_after(&running, &backend, PROXY_HEADER).as_deref(), with_header, "{mode:?}");
        assert_eq!(client_after(&running, &backend, "").as_deref(), without, "{mode:?}");
        assert_eq!(client_after(&running, &backend, "PROXY TCP4 nonsense\r\n"), None, "{mode:?}");
    }
}

#[test]
fn only_trusted_proxies_may_send_an_optional_proxy_header() {
    let backend = Backend::named("web");
    let gateway = Gateway::to(backend.address)
        .client_options(|options| options.socket.proxy_protocol = Some(ProxyProtocolMode::Optional));
    let mut options = TestProxy::options();
    options.trusted_proxies = vec!["10.0.0.0/8".parse().unwrap()];
    let running = TestProxy::with_options(&gateway, options);
    assert_eq!(client_after(&running, &backend, PROXY_HEADER), None);
    assert_eq!(client_after(&running, &backend, "").as_deref(), Some("127.0.0.1"));
}
