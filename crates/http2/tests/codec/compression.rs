//! HPACK (RFC 7541): its examples, and which fields the encoder indexes.

use portcullis_http1::{HeadLimits, Known, RequestHead};

use crate::peer::*;

/// RFC 7541 §C.4.
#[test]
fn the_example_requests_are_decoded() {
    let peer = Peer::of_server();
    let blocks: [(&[u8], &str); 3] = [
        (b"\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff", "/"),
        (b"\x82\x86\x84\xbe\x58\x86\xa8\xeb\x10\x64\x9c\xbf", "/ cache-control=no-cache"),
        (
            b"\x82\x87\x85\xbf\x40\x88\x25\xa8\x49\xe9\x5b\xa9\x7d\x7f\x89\x25\xa8\x49\xe9\x5b\xb8\xe8\xb4\xbf",
            "/index.html custom-key=custom-value",
        ),
    ];
    for (id, (block, expected)) in (1..).step_by(2).zip(blocks) {
        peer.send(&[frame(1, 5, id, block)]);
        let mut head = RequestHead::new();
        peer.0.accept().unwrap().head.into_request(&mut head, HeadLimits::default(), true).unwrap();
        let fields = head
            .fields
            .iter()
            .map(|(name, value, _)| format!(" {}={}", name.escape_ascii(), value.escape_ascii()));
        let text = head.path().escape_ascii().to_string() + &fields.collect::<String>();
        assert_eq!(text, format!("{expected} Host=www.example.com"));
    }
}

/// The blocks of three messages with this field, without their pseudo-headers.
fn blocks(is_request: bool, name: &str) -> Vec<Vec<u8>> {
    let peer = if is_request { Peer::of_client() } else { Peer::of_server() };
    let fields = || [(name.as_bytes(), &b"v"[..], Known::from_name(name.as_bytes()))].into_iter();
    let send = |id| {
        let _stream = match is_request {
            true => peer.0.send_request(&LINE, fields(), true).unwrap(),
            false => {
                let mut stream = peer.accepted(id, END_STREAM);
                stream.send_response(200, fields(), true).unwrap();
                stream
            }
        };
        let Some(Sent::Headers(_, block)) = peer.read().pop() else { panic!() };
        let last_pseudo_header = if is_request { 0x84 } else { 0x88 };
        block.splitn(2, |byte| *byte == last_pseudo_header).nth(1).unwrap().to_vec()
    };
    [1, 3, 5].map(send).into()
}

#[test]
fn a_field_is_indexed_when_it_repeats() {
    assert_eq!(blocks(false, "X"), [&b"\x00\x01x\x01v"[..], b"\x40\x01x\x01v", b"\xbe"]);
    assert_eq!(blocks(false, "ETag"), [&b"\x0f\x13\x01v"[..], b"\x62\x01v", b"\xbe"]);
    assert_eq!(blocks(true, "Accept"), [&b"\x0f\x04\x01v"[..], b"\x53\x01v", b"\xbe"]);
}

/// RFC 7541 §7.1.
#[test]
fn what_may_be_a_secret_is_not_indexed() {
    assert_eq!(blocks(false, "Set-Cookie"), [b"\x1f\x28\x01v"; 3]);
    assert_eq!(blocks(true, "Authorization"), [b"\x1f\x08\x01v"; 3]);
    assert_eq!(blocks(true, "Key"), [b"\x00\x03key\x01v"; 3]);
}
