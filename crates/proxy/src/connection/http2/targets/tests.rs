use std::collections::VecDeque;

use proptest::prelude::*;
use proptest::sample::select;
use tokio::io::AsyncWriteExt;

use super::*;
use crate::connection::hpack;

// HPACK bytes (RFC 7541 §6): `0x80 | index` is an indexed field, `0x44` a literal `:path` that is added to the
// dynamic table, `0x04` one that is not, and `0x20 | size` a table size update. Dynamic indexes start at 62.

type Field = (&'static str, Vec<u8>);

/// An HPACK encoder that indexes every field, as Go's does, and evicts exactly as RFC 7541 §4.4 says.
#[derive(Default)]
struct Client {
    table: VecDeque<Field>,
}

impl Client {
    fn encode(&mut self, fields: &[Field], table_size: usize) -> Vec<u8> {
        let mut block = Vec::new();
        hpack::write(&mut block, 0x20, 5, table_size);
        self.evict(table_size);
        for field @ (name, value) in fields {
            if let Some(age) = self.table.iter().position(|entry| entry == field) {
                hpack::write(&mut block, 0x80, 7, 62 + age);
                continue;
            }
            match self.table.iter().position(|(known, _)| known == name) {
                _ if *name == ":path" => block.push(0x44),
                Some(age) => hpack::write(&mut block, 0x40, 6, 62 + age),
                None => block.extend([&[0x40, name.len() as u8], name.as_bytes()].concat()),
            }
            hpack::write(&mut block, 0, 7, value.len());
            block.extend(value);
            self.table.push_front(field.clone());
            self.evict(table_size);
        }
        block
    }

    fn evict(&mut self, table_size: usize) {
        while self.table.iter().map(|(name, value)| 32 + name.len() + value.len()).sum::<usize>() > table_size
        {
            self.table.pop_back();
        }
    }
}

/// Kinds: 0 DATA, 1 HEADERS, 4 SETTINGS, 9 CONTINUATION.
/// Flags: 0x1 END_STREAM, 0x4 END_HEADERS, 0x8 PADDED, 0x20 PRIORITY.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A padded HEADERS frame with a priority, and a CONTINUATION frame from `cut` on.
fn request_frames(stream: u32, block: &[u8], cut: usize) -> Vec<u8> {
    let (first, rest) = block.split_at(cut.min(block.len()));
    let payload = [&[2, 0, 0, 0, 0, 15], first, &[0, 0]].concat();
    match rest {
        [] => frame(1, 0x2d, stream, &payload),
        _ => [frame(1, 0x29, stream, &payload), frame(9, 0x4, stream, rest)].concat(),
    }
}

/// The target and header values of the requests that `h2` accepts, if the frames arrive in pieces.
fn accepted(frames: &[u8], piece: usize, count: usize) -> Vec<(String, Vec<Vec<u8>>)> {
    let input = [PREFACE, &frame(4, 0, 0, b""), frames].concat();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let (mut client, server) = tokio::io::duplex(piece);
        // The handle keeps the client's side open.
        let _client = tokio::spawn(async move { client.write_all(&input).await.map(|()| client) });
        let stream = EncodeTargets::new(tokio::io::join(server, tokio::io::sink()), &Limits::default());
        let mut connection = h2::server::handshake(stream).await.unwrap();
        let mut requests = Vec::new();
        while requests.len() < count {
            let (request, _) = connection.accept().await.unwrap().unwrap();
            let values = ["x-a", "x-b"].map(|name| request.headers()[name].as_bytes().to_vec());
            requests.push((request.uri().path_and_query().unwrap().to_string(), values.into()));
        }
        requests
    })
}

/// Targets as sent, and as `h2` must see them.
const TARGETS: [(&[u8], &str); 6] = [
    (b"/", "/"),
    (b"/a\"{|}?b=`%zz", "/a\"{|}?b=`%zz"),
    (b"/s?q={\"a\":1}", "/s?q={%22a%22:1}"),
    (b"/<`>?<>", "/%3C%60%3E?%3C%3E"),
    (b"/\xe9?\xc3\xa9", "/%E9?%C3%A9"),
    (b"/other?a=b", "/other?a=b"),
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn h2_sees_encoded_targets_and_unchanged_headers_while_the_client_indexes_and_evicts(
        requests in prop::collection::vec(
            (select(&TARGETS[..]), 0usize..8, 0usize..8, select(&[4096, 4096, 4096, 4096, 900, 0][..]), 0usize..900),
            1..30,
        ),
        piece in select(&[7, 100, 65_536][..]),
    ) {
        let (mut client, mut frames, mut expected) = (Client::default(), Vec::new(), Vec::new());
        for (((sent, seen), a, b, table_size, cut), stream) in requests.into_iter().zip((1..).step_by(2)) {
            let [a, b] = [a, b].map(|number| vec![b'<'; 1 + number * number * 20]);
            let pseudo = [(":method", &b"GET"[..]), (":scheme", b"http"), (":path", sent), (":authority", b"a")];
            let fields = pseudo.into_iter().chain([("x-a", &a[..]), ("x-b", &b[..])]);
            let fields: Vec<Field> = fields.map(|(name, value)| (name, value.to_vec())).collect();
            frames.extend(request_frames(stream, &client.encode(&fields, table_size), cut));
            expected.push((seen.to_owned(), vec![a, b]));
        }
        prop_assert_eq!(accepted(&frames, piece, expected.len()), expected);
    }
}

#[test]
fn a_huffman_coded_target_is_encoded() {
    // `/?"`: 011000, 1111111100, 1111111001 and padding.
    let sent = frame(1, 0x5, 1, b"\x82\x04\x84\x63\xfc\xfe\x7f\x86");
    assert_eq!(http2_with_encoded_targets(&sent, 100), frame(1, 0x5, 1, b"\x82\x04\x05/?%22\x86"));
}

#[test]
fn a_target_that_outgrows_its_frame_gets_a_continuation() {
    let target = |byte: &str| format!("/{}", byte.repeat(6000));
    let block = |target: String| {
        let mut block = vec![0x04];
        hpack::write(&mut block, 0, 7, target.len());
        [block, target.into_bytes()].concat()
    };
    let encoded = block(target("%3C"));
    let (first, rest) = encoded.split_at(MAX_PAYLOAD);
    let output = http2_with_encoded_targets(&frame(1, 0x5, 1, &block(target("<"))), 1000);
    assert_eq!(output, [frame(1, 0x1, 1, first), frame(9, 0x4, 1, rest)].concat());
}

#[test]
fn invalid_blocks_are_left_to_h2_unless_it_would_misread_them() {
    let indexed_target = frame(1, 0x5, 1, b"\x44\x02/<");
    let rewritten = frame(1, 0x5, 1, b"\x04\x04/%3C");
    for (name, invalid) in [
        ("interrupted", [frame(1, 0, 3, b"\x04\x02/<"), frame(0, 0, 3, b"")].concat()),
        ("another stream", [frame(1, 0, 3, b"\x04\x02/<"), frame(9, 0x4, 5, b"")].concat()),
        ("endless", [frame(1, 0, 3, b"\x04\x02/<"), frame(9, 0, 3, b"").repeat(8)].concat()),
        ("too much padding", frame(1, 0xc, 3, b"\x09\x04\x02/<")),
        ("truncated field", frame(1, 0x4, 3, b"\x44\x02/<\x40")),
        ("oversized frame", frame(1, 0x4, 3, &[0x82; MAX_PAYLOAD + 1])),
    ] {
        assert_eq!(http2_with_encoded_targets(&invalid, 5), invalid, "{name}");
        let after_indexing = [&indexed_target[..], &invalid].concat();
        assert_eq!(http2_with_encoded_targets(&after_indexing, 5), rewritten, "{name}");
    }
}

#[test]
fn references_cannot_expand_a_block_beyond_the_limit() {
    let mut block = b"\x44\x02/<\x7a".to_vec();
    hpack::write(&mut block, 0, 7, 3000);
    block.extend([b'a'; 3000]);
    let first = frame(1, 0x5, 1, &block);
    let both = [first.clone(), frame(1, 0x5, 3, &[0x80 | 62; 100])].concat();
    assert_eq!(http2_with_encoded_targets(&both, 4096), http2_with_encoded_targets(&first, 4096));
}
