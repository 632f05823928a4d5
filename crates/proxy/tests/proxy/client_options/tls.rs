//! Session resumption, the handshake timeout, and fingerprints.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::SessionResumption;
use rustls::HandshakeKind;
use rustls::client::{ClientConnection, Resumption};
use rustls::version::{TLS12, TLS13};

use super::{LogFile, SHORT};
use crate::support::http3::Http3;
use crate::support::tls::{Ca, connect, http3};
use crate::support::{Backend, Gateway, Rules, TestProxy};

fn gateway(ca: &Ca, backend: &Backend) -> Gateway {
    let gateway =
        Gateway::new().listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web"));
    gateway.backend("web", &[backend.address])
}

#[test]
fn sessions_resume_only_in_the_ways_that_the_listener_allows() {
    let (ca, backend) = (Ca::new(), Backend::named("web"));
    let base = gateway(&ca, &backend);
    let mut running = TestProxy::start(&base);
    // A TLS 1.2 client can be restricted to session IDs, which only a stateful server resumes.
    let by_id = || {
        Resumption::in_memory_sessions(64).tls12_resumption(rustls::client::Tls12Resumption::SessionIdOnly)
    };
    for (stateful, stateless, expected) in
        [(false, false, [false, false]), (false, true, [true, false]), (true, false, [true, true])]
    {
        let kinds = Some(SessionResumption { stateful, stateless });
        running.apply(&base.clone().client_options(|options| options.tls.resumption = kinds).model());
        let resumes =
            [(&TLS13, Resumption::in_memory_sessions(64)), (&TLS12, by_id())].map(|(version, resumption)| {
                let mut config = ca.client_for(version);
                config.resumption = resumption;
                let [_, second] = [(); 2].map(|()| {
                    let mut client = connect(running.address(), "a.test", config.clone()).unwrap();
                    assert_eq!(client.get("a.test", "/").status, 200);
                    client.stream.conn.handshake_kind()
                });
                second == Some(HandshakeKind::Resumed)
            });
        assert_eq!(resumes, expected, "{kinds:?}");
    }
}

#[test]
fn a_stalled_handshake_ends_at_the_listeners_timeout() {
    let (ca, backend) = (Ca::new(), Backend::named("web"));
    let gateway =
        gateway(&ca, &backend).client_options(|options| options.timeouts.tls_handshake = Some(SHORT));
    let running = TestProxy::with_limits(&gateway, |limits| limits.head_timeout = Duration::from_secs(600));
    let mut client = running.client();
    let mut session = ClientConnection::new(Arc::new(ca.client(&[])), "a.test".try_into().unwrap()).unwrap();
    session.write_tls(&mut client.stream).unwrap();
    assert!(client.read_rest().starts_with('\x16'), "a ServerHello, then the close");
}

#[test]
fn fingerprints_are_logged_if_the_listener_computes_them() {
    let (ca, backend, log) = (Ca::new(), Backend::named("web"), LogFile::new());
    let base = gateway(&ca, &backend).access_log(&log.path(), "%TLS_JA3_FINGERPRINT% %TLS_JA4_FINGERPRINT%");
    let mut running = TestProxy::start(&base);
    let get =
        |running: &TestProxy| ca.connect(running.address(), "a.test").unwrap().get("a.test", "/").status;
    assert_eq!((get(&running), log.line(0).as_str()), (200, "- -"));
    running.apply(&base.client_options(|options| (options.tls.ja3, options.tls.ja4) = (true, true)).model());
    assert_eq!(get(&running), 200);
    log.line(1);
    let client = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
    assert_eq!(client.get("a.test", "/").status, 200);
    for (index, start, alpn) in [(1, "t13d", "h1"), (2, "q13d", "h3")] {
        let line = log.line(index);
        let (ja3, ja4) = line.split_once(' ').unwrap();
        assert_eq!((ja3.len(), ja4.len(), &ja4[..4], &ja4[8..10]), (32, 36, start, alpn), "{line}");
    }
}
