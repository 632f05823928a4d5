//! Whatever stays open keeps only its own rule of the configuration that it began with.

use std::sync::Arc;

use portcullis_model::{HostPattern, HostTls, ListenerProtocol, TlsOptions, TlsServer};

use crate::support::http3::Http3;
use crate::support::tls::{Ca, connect};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

/// The preface, SETTINGS, and HEADERS with `GET https://a.test/`.
const HTTP2_REQUEST: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\
                               \0\0\x0b\x01\x05\0\0\0\x01\x82\x87\x84\x41\x06a.test";

#[test]
fn open_requests_of_each_version_keep_neither_the_listener_nor_another_hosts_certificate() {
    let (backend, release) = Backend::late();
    let ca = Ca::new();
    let certificates = vec![ca.server(&["a.test"])];
    let model_with = |certificate| {
        let other_host = (HostPattern::parse("b.test"), HostTls { certificate, clients: None });
        let server = TlsServer {
            certificates: certificates.clone(),
            options: TlsOptions::default(),
            clients: None,
            by_host: Arc::new([other_host].into()),
        };
        let protocol = ListenerProtocol::Http3(Some(Arc::new(server)));
        Gateway::new()
            .listener("", protocol, Rules::new().to("/", "web"))
            .backend("web", &[backend.address])
            .model()
    };
    let certificate = ca.server(&["b.test"]);
    let old_certificate = Arc::downgrade(&certificate);
    let model = model_with(Some(certificate));
    let old_listener = Arc::downgrade(model.ports.values().next().unwrap().listeners.first().unwrap());
    let mut running = TestProxy::unconfigured(TestProxy::options());
    running.apply(&model);
    drop(model);

    let mut http1 = connect(running.address(), "a.test", ca.client_for(&rustls::version::TLS12)).unwrap();
    http1.send("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    let mut http2 = connect(running.address(), "a.test", ca.client(&["h2"])).unwrap();
    http2.send(HTTP2_REQUEST);
    let http3 = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
    std::thread::scope(|scope| {
        let over_http3 = scope.spawn(|| http3.get("a.test", "/").status);
        (0..3).for_each(|_| drop(backend.head()));

        running.apply(&model_with(None));
        eventually(|| old_listener.strong_count() == 0);
        eventually(|| old_certificate.strong_count() == 0);

        (0..3).for_each(|_| release.send(()).unwrap());
        assert_eq!([http1.read_response().status, over_http3.join().unwrap()], [200; 2]);
    });
}
