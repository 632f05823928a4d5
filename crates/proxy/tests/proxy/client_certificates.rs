//! mTLS: which client certificates are accepted, what backends learn about them, and what happens when a CA is
//! removed.

use std::io::{Read, Write};
use std::sync::Arc;

use portcullis_model::{
    CaSet, Certificate, ClientMode, ClientValidation, ListenerProtocol, TlsOptions, TlsServer,
};
use rustls::HandshakeKind;
use rustls::client::Resumption;

use crate::support::http2::{GET, frame, goaway, preface};
use crate::support::tls::{Ca, TlsClient, connect};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};

/// An HTTPS listener for `a.test` that accepts client certificates from these CAs.
pub(crate) fn mtls_listener(
    server: &Arc<Certificate>,
    mode: ClientMode,
    trusted: &[&Ca],
) -> ListenerProtocol {
    let set = CaSet::new(trusted.iter().map(|ca| ca.bundle()).collect()).unwrap();
    let clients =
        Some(Arc::new(ClientValidation { mode, authorities: Arc::new(set), checks: Arc::default() }));
    protocol(server, clients)
}

fn protocol(server: &Arc<Certificate>, clients: Option<Arc<ClientValidation>>) -> ListenerProtocol {
    let certificates = vec![Arc::clone(server)];
    ListenerProtocol::Https(Some(Arc::new(TlsServer {
        by_host: Arc::default(),
        certificates,
        options: TlsOptions::default(),
        clients,
    })))
}

fn gateway(listener: ListenerProtocol, backend: &Backend) -> Gateway {
    Gateway::new()
        .listener("a.test", listener, Rules::new().to("/", "web"))
        .backend("web", &[backend.address])
}

/// An HTTP/1.1 client, optionally with a certificate.
pub(crate) fn client(
    running: &TestProxy,
    server: &Ca,
    client_cert: Option<&Certificate>,
) -> std::io::Result<TlsClient> {
    connect(running.address(), "a.test", server.client_with_cert(&["http/1.1"], client_cert))
}

/// The response status, or `None` if the connection breaks. With TLS 1.3 it breaks only after the handshake.
pub(crate) fn status(client: std::io::Result<TlsClient>) -> Option<u16> {
    let mut client = client.ok()?;
    client.stream.write_all(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n").ok()?;
    let mut head = [0; 12];
    client.stream.read_exact(&mut head).ok()?;
    std::str::from_utf8(&head[9..]).unwrap().parse().ok()
}

#[test]
fn only_certificates_from_the_trusted_cas_are_accepted() {
    let backend = Backend::named("web");
    let (server, one, two, other) = (Ca::new(), Ca::new(), Ca::new(), Ca::new());
    let certificate = server.server(&["a.test"]);
    let listener = mtls_listener(&certificate, ClientMode::AllowValidOnly, &[&one, &two]);
    let running = TestProxy::start(&gateway(listener, &backend));
    let cert_from = |ca: &Ca| ca.client_certificate("c");
    assert_eq!(status(client(&running, &server, Some(&cert_from(&one)))), Some(200));
    assert_eq!(status(client(&running, &server, Some(&cert_from(&two)))), Some(200));
    assert_eq!(status(client(&running, &server, Some(&cert_from(&other)))), None);
    assert_eq!(status(client(&running, &server, None)), None);
    let refused = "portcullis_refused_total{reason=\"client_certificate\"} 2";
    eventually(|| running.metrics().contains(refused).then_some(()));
}

#[test]
fn a_self_signed_certificate_is_trusted_but_not_those_that_it_signs() {
    let backend = Backend::named("web");
    let (server, own, other) = (Ca::new(), Ca::self_signed("c.test"), Ca::self_signed("c.test"));
    let listener = mtls_listener(&server.server(&["a.test"]), ClientMode::AllowValidOnly, &[&own]);
    let running = TestProxy::start(&gateway(listener, &backend));
    assert_eq!(status(client(&running, &server, Some(own.certificate()))), Some(200));
    assert_eq!(status(client(&running, &server, Some(other.certificate()))), None);
    assert_eq!(status(client(&running, &server, Some(&own.client_certificate("c")))), None);
}

#[test]
fn insecure_fallback_accepts_all_clients_and_forwards_only_valid_certificates() {
    let backend = Backend::named("web");
    let (server, one, other) = (Ca::new(), Ca::new(), Ca::new());
    let certificate = server.server(&["a.test"]);
    let listener = mtls_listener(&certificate, ClientMode::AllowInsecureFallback, &[&one]);
    let running = TestProxy::start(&gateway(listener, &backend));
    for (client_cert, forwarded) in
        [(Some(one.client_certificate("c")), 1), (Some(other.client_certificate("c")), 0), (None, 0)]
    {
        assert_eq!(status(client(&running, &server, client_cert.as_deref())), Some(200));
        assert_eq!(
            header_values(&backend.head(), "x-forwarded-client-cert").len(),
            forwarded,
            "{client_cert:?}"
        );
    }
}

/// docs/reference/semantics.md §10: the proxy sets the header, and accepts an incoming value only from trusted
/// addresses.
#[test]
fn backends_receive_the_client_identity() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let client_cert = ca.client_certificate("client one");
    let certificate = ca.server(&["a.test"]);
    let listener = mtls_listener(&certificate, ClientMode::AllowValidOnly, &[&ca]);
    let mut options = TestProxy::options();
    for (trusted, elements) in [(false, 1), (true, 2)] {
        if trusted {
            options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
        }
        let running = TestProxy::with_options(&gateway(listener.clone(), &backend), options.clone());
        let mut client = client(&running, &ca, Some(&client_cert)).unwrap();
        client.send("GET / HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-Client-Cert: Subject=\"CN=root\"\r\n\r\n");
        assert_eq!(client.read_response().status, 200);
        let forwarded = header_values(&backend.head(), "x-forwarded-client-cert");
        assert_eq!(forwarded.len(), 1);
        let list: Vec<&str> = forwarded[0].split(", ").collect();
        assert_eq!(list.len(), elements, "{forwarded:?}");
        let last = list.last().unwrap();
        assert!(last.starts_with("Hash=") && last.ends_with(";Subject=\"CN=client one\""), "{last}");
    }
}

/// Resuming such a session would bypass client certificate validation.
#[test]
fn a_ticket_from_an_open_listener_does_not_resume_on_an_mtls_listener() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let certificate = ca.server(&["a.test", "b.test"]);
    let open = protocol(&certificate, None);
    let strict = mtls_listener(&certificate, ClientMode::AllowValidOnly, &[&ca]);
    let mut running = TestProxy::start(&gateway(open, &backend));
    let mut config = ca.client_with_cert(&["http/1.1"], None);
    config.resumption = Resumption::in_memory_sessions(8);
    let get = |running: &TestProxy| {
        let mut client = connect(running.address(), "a.test", config.clone()).unwrap();
        assert_eq!(client.get("a.test", "/").status, 200);
        client.stream.conn.handshake_kind()
    };
    assert_eq!(get(&running), Some(HandshakeKind::Full));
    assert_eq!(get(&running), Some(HandshakeKind::Resumed));
    running.apply(&gateway(strict, &backend).model());
    assert_eq!(status(connect(running.address(), "a.test", config.clone())), None);
}

/// After the CAs change, a certificate that was validated earlier is not trusted through resumption.
#[test]
fn a_session_does_not_outlive_its_ca() {
    let backend = Backend::named("web");
    let (ca, other) = (Ca::new(), Ca::new());
    let certificate = ca.server(&["a.test"]);
    let client_cert = ca.client_certificate("c");
    let listener = |trusted: &[&Ca]| mtls_listener(&certificate, ClientMode::AllowValidOnly, trusted);
    let mut running = TestProxy::start(&gateway(listener(&[&ca]), &backend));
    let mut config = ca.client_with_cert(&["http/1.1"], Some(&client_cert));
    config.resumption = Resumption::in_memory_sessions(8);
    let kind = |running: &TestProxy| {
        let mut client = connect(running.address(), "a.test", config.clone()).unwrap();
        assert_eq!(client.get("a.test", "/").status, 200);
        client.stream.conn.handshake_kind()
    };
    assert_eq!(kind(&running), Some(HandshakeKind::Full));
    assert_eq!(kind(&running), Some(HandshakeKind::Resumed));
    running.apply(&gateway(listener(&[&ca, &other]), &backend).model());
    assert_eq!(kind(&running), Some(HandshakeKind::Full), "tickets expire when the CAs change");
    running.apply(&gateway(listener(&[&other]), &backend).model());
    assert_eq!(status(connect(running.address(), "a.test", config.clone())), None);
}

/// An idle connection closes at once, and a busy one after its response.
#[test]
fn removing_a_ca_closes_the_connections_that_it_validated() {
    let (release, released) = std::sync::mpsc::channel();
    let released = std::sync::Mutex::new(released);
    let backend = Backend::scripted(move |connection| {
        while let Some(head) = connection.request() {
            if head.starts_with("GET /late") {
                released.lock().unwrap().recv().unwrap();
            }
            connection.respond("web");
        }
    });
    let (ca, other) = (Ca::new(), Ca::new());
    let certificate = ca.server(&["a.test"]);
    let client_cert = ca.client_certificate("c");
    let listener = |trusted: &[&Ca]| mtls_listener(&certificate, ClientMode::AllowValidOnly, trusted);
    let mut options = TestProxy::options();
    options.limits.drain_idle_timeout = std::time::Duration::from_millis(50);
    let mut running = TestProxy::with_options(&gateway(listener(&[&ca, &other]), &backend), options);
    let mut idle = client(&running, &ca, Some(&client_cert)).unwrap();
    let mut unaffected = client(&running, &ca, Some(&other.client_certificate("c"))).unwrap();
    assert_eq!(idle.get("a.test", "/").status, 200);
    backend.head();
    let mut busy = client(&running, &ca, Some(&client_cert)).unwrap();
    busy.send("GET /late HTTP/1.1\r\nHost: a.test\r\n\r\n");
    backend.head();
    running.apply(&gateway(listener(&[&other]), &backend).model());
    let mut rest = Vec::new();
    idle.stream.read_to_end(&mut rest).ok();
    assert_eq!(rest, b"");
    release.send(()).unwrap();
    let response = busy.read_response();
    assert_eq!((response.status, response.body.as_str()), (200, "web"));
    assert_eq!(response.header("connection"), Some("close"));
    let response = unaffected.get("a.test", "/");
    assert_eq!((response.status, response.header("connection")), (200, None));
}

/// Connections that do not close by themselves are closed after a timeout.
#[test]
fn connections_of_a_removed_ca_are_closed_after_a_timeout() {
    let backend = Backend::silent();
    let (ca, other) = (Ca::new(), Ca::new());
    let certificate = ca.server(&["a.test"]);
    let listener = |trusted: &Ca| mtls_listener(&certificate, ClientMode::AllowValidOnly, &[trusted]);
    let mut options = TestProxy::options();
    options.limits.revoked_client_time = std::time::Duration::from_millis(100);
    let mut running = TestProxy::with_options(&gateway(listener(&ca), &backend), options);
    let mut busy = client(&running, &ca, Some(&ca.client_certificate("c"))).unwrap();
    busy.send("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    backend.head();
    running.apply(&gateway(listener(&other), &backend).model());
    let mut rest = Vec::new();
    busy.stream.read_to_end(&mut rest).ok();
    assert_eq!(rest, b"");
}

/// RFC 9110 §15.5.20: a client that connected before mTLS was required gets 421, so that it reconnects.
#[test]
fn a_connection_from_before_mtls_gets_421() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let certificate = ca.server(&["a.test"]);
    let mut running = TestProxy::start(&gateway(protocol(&certificate, None), &backend));
    let mut before = client(&running, &ca, None).unwrap();
    assert_eq!(before.get("a.test", "/").status, 200);
    let strict = mtls_listener(&certificate, ClientMode::AllowValidOnly, &[&ca]);
    running.apply(&gateway(strict, &backend).model());
    assert_eq!(before.get("a.test", "/").status, 421);
    running.apply(&gateway(protocol(&certificate, None), &backend).model());
    assert_eq!(before.get("a.test", "/").status, 200);
}

/// RFC 9113 §6.8: an HTTP/2 client gets GOAWAY, and its open streams finish.
#[test]
fn http2_gets_goaway() {
    let (backend, release) = Backend::late();
    let (ca, other) = (Ca::new(), Ca::new());
    let certificate = ca.server(&["a.test"]);
    let listener = |trusted: &Ca| mtls_listener(&certificate, ClientMode::AllowValidOnly, &[trusted]);
    let model_trusting = |trusted: &Ca| {
        let rules = Rules::new().to("/", "web");
        Gateway::new().listener("", listener(trusted), rules).backend("web", &[backend.address]).model()
    };
    let mut options = TestProxy::options();
    options.limits.drain_idle_timeout = std::time::Duration::from_millis(50);
    let mut running = TestProxy::unconfigured(options);
    running.apply(&model_trusting(&ca));
    let client_cert = ca.client_certificate("c");
    let config = ca.client_with_cert(&["h2"], Some(&client_cert));
    let mut client = connect(running.address(), "a.test", config).unwrap();
    client.send([preface(), frame(1, 5, 1, GET)].concat()); // a HEADERS frame that ends stream 1
    backend.head();
    running.apply(&model_trusting(&other));
    release.send(()).unwrap();
    let mut received = Vec::new();
    client.stream.read_to_end(&mut received).ok();
    assert_eq!(goaway(&received), Some(0));
    assert!(received.windows(4).any(|window| window == b"late"), "the stream ended as it should");
}
