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
use crate::support::tls::{Authority, TlsClient, connect};
use crate::support::{Backend, Gateway, Rules, Running, eventually, fields};

/// An HTTPS listener for `a.test` that accepts client certificates from these CAs.
fn guarded(server: &Arc<Certificate>, mode: ClientMode, by: &[&Authority]) -> ListenerProtocol {
    let set = CaSet::new(by.iter().map(|authority| authority.bundle()).collect()).unwrap();
    let clients = Some(Arc::new(ClientValidation { mode, authorities: Arc::new(set) }));
    protocol(server, clients)
}

fn protocol(server: &Arc<Certificate>, clients: Option<Arc<ClientValidation>>) -> ListenerProtocol {
    let certificates = vec![Arc::clone(server)];
    ListenerProtocol::Https(Some(Arc::new(TlsServer {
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
fn client(running: &Running, server: &Authority, own: Option<&Certificate>) -> std::io::Result<TlsClient> {
    connect(running.address(), "a.test", server.client_showing(&["http/1.1"], own))
}

/// The response status, or `None` if the connection breaks. With TLS 1.3 it breaks only after the handshake.
fn status(client: std::io::Result<TlsClient>) -> Option<u16> {
    let mut client = client.ok()?;
    client.stream.write_all(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n").ok()?;
    let mut head = [0; 12];
    client.stream.read_exact(&mut head).ok()?;
    std::str::from_utf8(&head[9..]).unwrap().parse().ok()
}

#[test]
fn only_certificates_from_the_trusted_cas_are_accepted() {
    let backend = Backend::named("web");
    let (server, one, two, other) = (Authority::new(), Authority::new(), Authority::new(), Authority::new());
    let certificate = server.server(&["a.test"]);
    let listener = guarded(&certificate, ClientMode::AllowValidOnly, &[&one, &two]);
    let running = Running::start(&gateway(listener, &backend));
    let of = |authority: &Authority| authority.client_certificate("c");
    assert_eq!(status(client(&running, &server, Some(&of(&one)))), Some(200));
    assert_eq!(status(client(&running, &server, Some(&of(&two)))), Some(200));
    assert_eq!(status(client(&running, &server, Some(&of(&other)))), None);
    assert_eq!(status(client(&running, &server, None)), None);
    let refused = "portcullis_refused_total{reason=\"client_certificate\"} 2";
    eventually(|| running.metrics().contains(refused).then_some(()));
}

#[test]
fn insecure_fallback_accepts_all_clients_and_forwards_only_valid_certificates() {
    let backend = Backend::named("web");
    let (server, one, other) = (Authority::new(), Authority::new(), Authority::new());
    let certificate = server.server(&["a.test"]);
    let listener = guarded(&certificate, ClientMode::AllowInsecureFallback, &[&one]);
    let running = Running::start(&gateway(listener, &backend));
    for (own, reported) in
        [(Some(one.client_certificate("c")), 1), (Some(other.client_certificate("c")), 0), (None, 0)]
    {
        assert_eq!(status(client(&running, &server, own.as_deref())), Some(200));
        assert_eq!(fields(&backend.head(), "x-forwarded-client-cert").len(), reported, "{own:?}");
    }
}

/// docs/reference/semantics.md §10: the proxy sets the header, and accepts an incoming value only from trusted
/// addresses.
#[test]
fn backends_receive_the_client_identity() {
    let backend = Backend::named("web");
    let authority = Authority::new();
    let own = authority.client_certificate("client one");
    let certificate = authority.server(&["a.test"]);
    let listener = guarded(&certificate, ClientMode::AllowValidOnly, &[&authority]);
    let mut options = Running::options();
    for (trusted, elements) in [(false, 1), (true, 2)] {
        if trusted {
            options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
        }
        let running = Running::with(&gateway(listener.clone(), &backend), options.clone());
        let mut client = client(&running, &authority, Some(&own)).unwrap();
        client.send("GET / HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-Client-Cert: Subject=\"CN=root\"\r\n\r\n");
        assert_eq!(client.read_response().status, 200);
        let reported = fields(&backend.head(), "x-forwarded-client-cert");
        assert_eq!(reported.len(), 1);
        let list: Vec<&str> = reported[0].split(", ").collect();
        assert_eq!(list.len(), elements, "{reported:?}");
        let last = list.last().unwrap();
        assert!(last.starts_with("Hash=") && last.ends_with(";Subject=\"CN=client one\""), "{last}");
    }
}

/// Resuming such a session would bypass client certificate validation.
#[test]
fn a_ticket_from_an_open_listener_does_not_resume_on_an_mtls_listener() {
    let backend = Backend::named("web");
    let authority = Authority::new();
    let certificate = authority.server(&["a.test", "b.test"]);
    let open = protocol(&certificate, None);
    let strict = guarded(&certificate, ClientMode::AllowValidOnly, &[&authority]);
    let mut running = Running::start(&gateway(open, &backend));
    let mut config = authority.client_showing(&["http/1.1"], None);
    config.resumption = Resumption::in_memory_sessions(8);
    let get = |running: &Running| {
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
    let (authority, other) = (Authority::new(), Authority::new());
    let certificate = authority.server(&["a.test"]);
    let own = authority.client_certificate("c");
    let listener = |by: &[&Authority]| guarded(&certificate, ClientMode::AllowValidOnly, by);
    let mut running = Running::start(&gateway(listener(&[&authority]), &backend));
    let mut config = authority.client_showing(&["http/1.1"], Some(&own));
    config.resumption = Resumption::in_memory_sessions(8);
    let kind = |running: &Running| {
        let mut client = connect(running.address(), "a.test", config.clone()).unwrap();
        assert_eq!(client.get("a.test", "/").status, 200);
        client.stream.conn.handshake_kind()
    };
    assert_eq!(kind(&running), Some(HandshakeKind::Full));
    assert_eq!(kind(&running), Some(HandshakeKind::Resumed));
    running.apply(&gateway(listener(&[&authority, &other]), &backend).model());
    assert_eq!(kind(&running), Some(HandshakeKind::Full), "keys are renewed with the authorities");
    running.apply(&gateway(listener(&[&other]), &backend).model());
    assert_eq!(status(connect(running.address(), "a.test", config.clone())), None);
}

/// An idle connection closes at once, and a busy one after its response.
#[test]
fn removing_a_ca_closes_the_connections_that_it_validated() {
    let (go, gone) = std::sync::mpsc::channel();
    let gone = std::sync::Mutex::new(gone);
    let backend = Backend::scripted(move |connection| {
        while let Some(head) = connection.request() {
            if head.starts_with("GET /late") {
                gone.lock().unwrap().recv().unwrap();
            }
            connection.respond("web");
        }
    });
    let (authority, other) = (Authority::new(), Authority::new());
    let certificate = authority.server(&["a.test"]);
    let own = authority.client_certificate("c");
    let listener = |by: &[&Authority]| guarded(&certificate, ClientMode::AllowValidOnly, by);
    let mut options = Running::options();
    options.limits.drain_idle_timeout = std::time::Duration::from_millis(50);
    let mut running = Running::with(&gateway(listener(&[&authority, &other]), &backend), options);
    let mut idle = client(&running, &authority, Some(&own)).unwrap();
    let mut stays = client(&running, &authority, Some(&other.client_certificate("c"))).unwrap();
    assert_eq!(idle.get("a.test", "/").status, 200);
    backend.head();
    let mut busy = client(&running, &authority, Some(&own)).unwrap();
    busy.send("GET /late HTTP/1.1\r\nHost: a.test\r\n\r\n");
    backend.head();
    running.apply(&gateway(listener(&[&other]), &backend).model());
    let mut rest = Vec::new();
    idle.stream.read_to_end(&mut rest).ok();
    assert_eq!(rest, b"");
    go.send(()).unwrap();
    let response = busy.read_response();
    assert_eq!((response.status, response.body.as_str()), (200, "web"));
    assert_eq!(response.header("connection"), Some("close"));
    let response = stays.get("a.test", "/");
    assert_eq!((response.status, response.header("connection")), (200, None));
}

/// Connections that do not close by themselves are closed after a timeout.
#[test]
fn connections_of_a_removed_ca_are_closed_after_a_timeout() {
    let backend = Backend::silent();
    let (authority, other) = (Authority::new(), Authority::new());
    let certificate = authority.server(&["a.test"]);
    let listener = |by: &Authority| guarded(&certificate, ClientMode::AllowValidOnly, &[by]);
    let mut options = Running::options();
    options.limits.revoked_client_time = std::time::Duration::from_millis(100);
    let mut running = Running::with(&gateway(listener(&authority), &backend), options);
    let mut busy = client(&running, &authority, Some(&authority.client_certificate("c"))).unwrap();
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
    let authority = Authority::new();
    let certificate = authority.server(&["a.test"]);
    let mut running = Running::start(&gateway(protocol(&certificate, None), &backend));
    let mut before = client(&running, &authority, None).unwrap();
    assert_eq!(before.get("a.test", "/").status, 200);
    let strict = guarded(&certificate, ClientMode::AllowValidOnly, &[&authority]);
    running.apply(&gateway(strict, &backend).model());
    assert_eq!(before.get("a.test", "/").status, 421);
    running.apply(&gateway(protocol(&certificate, None), &backend).model());
    assert_eq!(before.get("a.test", "/").status, 200);
}

/// RFC 9113 §6.8: an HTTP/2 client gets GOAWAY, and its open streams finish.
#[test]
fn http2_gets_goaway() {
    let (backend, go) = Backend::late();
    let (authority, other) = (Authority::new(), Authority::new());
    let certificate = authority.server(&["a.test"]);
    let listener = |by: &Authority| guarded(&certificate, ClientMode::AllowValidOnly, &[by]);
    let of = |by: &Authority| {
        let rules = Rules::new().to("/", "web");
        Gateway::new().listener("", listener(by), rules).backend("web", &[backend.address]).model()
    };
    let mut options = Running::options();
    options.limits.drain_idle_timeout = std::time::Duration::from_millis(50);
    let mut running = Running::idle(options);
    running.apply(&of(&authority));
    let own = authority.client_certificate("c");
    let config = authority.client_showing(&["h2"], Some(&own));
    let mut client = connect(running.address(), "a.test", config).unwrap();
    client.send([preface(), frame(1, 5, 1, GET)].concat());
    backend.head();
    running.apply(&of(&other));
    go.send(()).unwrap();
    let mut output = Vec::new();
    client.stream.read_to_end(&mut output).ok();
    assert_eq!(goaway(&output), Some(0));
    assert!(output.windows(4).any(|window| window == b"late"), "the stream ended as it should");
}
