//! Requests for the host of one listener on a QUIC connection of another, whose certificate is valid for that host.

use std::sync::Arc;

use portcullis_model::{Curve, ListenerProtocol, TlsOptions};

use super::handshakes::mtls_listener;
use crate::support::http3::Http3;
use crate::support::tls::{Ca, connect, http3, https};
use crate::support::{Backend, Gateway, Rules, TestProxy};

const ADVERTISED: &str = "h3=\":80\"; ma=86400";

/// Adds the listener for `b.test`.
type SecondListener = fn(Gateway, &Ca) -> Gateway;

fn second(gateway: Gateway, protocol: ListenerProtocol) -> Gateway {
    gateway.listener("b.test", protocol, Rules::new().to("/", "b"))
}

fn like_the_first(gateway: Gateway, ca: &Ca) -> Gateway {
    second(gateway, http3(ca.https(&["b.test"])))
}

fn with_other_options(gateway: Gateway, ca: &Ca) -> Gateway {
    let options = TlsOptions { curves: vec![Curve::X25519], ..TlsOptions::default() };
    second(gateway, http3(https(vec![ca.server(&["b.test"])], options)))
}

/// The response for `b.test` on a QUIC connection for `a.test`, whose certificate has these names.
fn start(names: &[&str], add_second: SecondListener) -> (TestProxy, Ca, (u16, String)) {
    let backend = Backend::named("b");
    let ca = Ca::new();
    let gateway = Gateway::new().listener("a.test", http3(ca.https(names)), Rules::new());
    let running = TestProxy::start(&add_second(gateway, &ca).backend("b", &[backend.address]));
    let response = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap().get("b.test", "/");
    (running, ca, (response.status, response.text().to_owned()))
}

#[test]
fn a_listener_with_the_same_settings_is_served_over_quic_but_not_over_tcp() {
    let (running, ca, response) = start(&["a.test", "b.test"], like_the_first);
    assert_eq!(response, (200, "b".to_owned()));

    let mut over_tcp = connect(running.address(), "a.test", ca.client(&["http/1.1"])).unwrap();
    assert_eq!(over_tcp.get("b.test", "/").status, 421);
}

#[test]
fn a_listener_with_other_settings_gets_421_and_stops_advertising_http3_unless_it_is_a_neighbours() {
    let cases: [(&str, SecondListener, Option<&str>); 4] = [
        ("TLS options", with_other_options, Some("clear")),
        (
            "client options",
            |gateway, ca| like_the_first(gateway, ca).client_options(|options| options.grpc_web = true),
            Some("clear"),
        ),
        (
            "another namespace",
            |gateway, ca| {
                with_other_options(gateway, ca).with_last(|it| it.id.owner.namespace = Arc::from("neighbour"))
            },
            Some(ADVERTISED),
        ),
        ("no HTTP/3", |gateway, ca| second(gateway, ca.https(&["b.test"])), None),
    ];
    for (case, add_second, alt_svc) in cases {
        let (running, ca, (status, _)) = start(&["a.test", "b.test"], add_second);
        assert_eq!(status, 421, "{case}");
        let mut own = connect(running.address(), "b.test", ca.client(&["http/1.1"])).unwrap();
        assert_eq!(own.get("b.test", "/").header("alt-svc"), alt_svc, "{case}");
    }
}

#[test]
fn no_request_escapes_the_client_certificates_of_its_listener() {
    let with_mtls: SecondListener = |gateway, ca| second(gateway, mtls_listener("b.test", ca, &Ca::new()));
    assert_eq!(start(&["a.test", "b.test"], with_mtls).2.0, 421);
}

#[test]
fn a_host_that_the_certificate_lacks_gets_421_and_keeps_http3() {
    let (running, ca, (status, _)) = start(&["a.test"], like_the_first);
    assert_eq!(status, 421);
    let mut own = connect(running.address(), "b.test", ca.client(&["http/1.1"])).unwrap();
    assert_eq!(own.get("b.test", "/").header("alt-svc"), Some(ADVERTISED));
}
