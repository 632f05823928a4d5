//! The cases of [`http2`](super::http2) over HTTP/3. Only the framing differs.

use super::Fixture;
use super::http2::{Case, cases};
use super::recorder::Recorder;
use crate::support::http3::{Http3, frame, section};
use crate::support::tls::{Ca, http3};
use crate::support::{Gateway, Rules, TestProxy};

const DATA: u8 = 0;
const HEADERS: u8 = 1;

#[test]
fn no_field_of_a_stream_becomes_framing() {
    let (recorder, ca) = (Recorder::start(), Ca::new());
    let gateway = Gateway::new()
        .listener("a", http3(ca.https(&["a"])), Rules::new().to("/", "web"))
        .http("bystander", Rules::new().to("/", "web"))
        .backend("web", &[recorder.address]);
    let fixture = Fixture { running: TestProxy::start(&gateway), recorder };
    for Case { name, fields, body, served } in cases() {
        // The fragment is not stripped before the path is validated, so the request is rejected.
        let served = served.filter(|_| !name.contains("fragment"));
        let client = Http3::connect(fixture.running.quic(), "a", ca.client(&["h3"])).unwrap();
        let mut bytes = frame(HEADERS, &section(&fields));
        if !body.is_empty() {
            bytes.extend_from_slice(&frame(DATA, body.as_bytes()));
        }
        let received = client.send_raw(&bytes);
        if let Some(message) = &served {
            let received = received.unwrap();
            assert!(String::from_utf8_lossy(&received).ends_with(&message.echoed()), "{name}: {received:?}");
        }
        assert_eq!(fixture.recorder.take_messages(), served.into_iter().collect::<Vec<_>>(), "{name}");
        fixture.assert_bystander_served(name);
    }
}
