//! The cases of [`http2`](super::http2) over HTTP/3. Only the framing differs.

use super::Stage;
use super::http2::{Case, cases};
use super::recorder::Recorder;
use crate::support::http3::{Http3, frame, section};
use crate::support::tls::{Authority, http3};
use crate::support::{Gateway, Rules, Running};

const DATA: u8 = 0;
const HEADERS: u8 = 1;

#[test]
fn no_field_of_a_stream_becomes_framing() {
    let (recorder, authority) = (Recorder::start(), Authority::new());
    let gateway = Gateway::new()
        .listener("a", http3(authority.https(&["a"])), Rules::new().to("/", "web"))
        .http("bystander", Rules::new().to("/", "web"))
        .backend("web", &[recorder.address]);
    let stage = Stage { running: Running::start(&gateway), recorder };
    for Case { name, fields, body, served } in cases() {
        // The fragment is not stripped before the path is validated, so the request is rejected.
        let served = served.filter(|_| !name.contains("fragment"));
        let client = Http3::connect(stage.running.quic(), "a", authority.client(&["h3"])).unwrap();
        let mut bytes = frame(HEADERS, &section(&fields));
        if !body.is_empty() {
            bytes.extend_from_slice(&frame(DATA, body.as_bytes()));
        }
        let received = client.raw(&bytes);
        if let Some(message) = &served {
            let received = received.unwrap();
            assert!(String::from_utf8_lossy(&received).ends_with(&message.echoed()), "{name}: {received:?}");
        }
        assert_eq!(stage.recorder.taken(), served.into_iter().collect::<Vec<_>>(), "{name}");
        stage.bystander(name);
    }
}
