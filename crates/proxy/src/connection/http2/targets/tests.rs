//! Tests that `h2` gets each `:path` percent-encoded and all other fields unchanged, however the client compresses
//! and splits its header blocks.

use std::collections::VecDeque;

use proptest::prelude::*;
use proptest::sample::select;
use tokio::io::AsyncWriteExt;

use super::*;
use crate::connection::hpack;

// Frame types (RFC 9113 §6).
const DATA: u8 = 0x0;
const HEADERS: u8 = 0x1;
const SETTINGS: u8 = 0x4;
const CONTINUATION: u8 = 0x9;

// Frame flags (RFC 9113 §6.2).
const NO_FLAGS: u8 = 0;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

// The high bits of the first byte of an HPACK representation (RFC 7541 §6). The low bits start an index or a size,
// and `hpack::write` takes their number: 7, 6, 4 and 5, in this order.
const INDEXED: u8 = 0x80;
const WITH_INDEXING: u8 = 0x40;
const WITHOUT_INDEXING: u8 = 0x00;
const SIZE_UPDATE: u8 = 0x20;

/// Marks a string as Huffman-coded. The other 7 bits start its length (RFC 7541 §5.2).
const HUFFMAN: u8 = 0x80;

// HPACK indexes (RFC 7541 Appendix A).
const METHOD_GET: u8 = 2;
const PATH: u8 = 4;
const SCHEME_HTTP: u8 = 6;
const USER_AGENT: u8 = 58;
const NEWEST_DYNAMIC_ENTRY: u8 = 62;

/// What a table entry counts in addition to its name and value, in bytes (RFC 7541 §4.1).
const ENTRY_OVERHEAD: usize = 32;

/// The most frames in a header block: twice the default `head-bytes` of 64 KiB, in frames of 16 KiB.
const MAX_BLOCK_FRAMES: usize = 8;

/// How many bytes arrive at a time: less than a frame header, less than a large frame, or many frames.
const READ_SIZES: [usize; 3] = [7, 100, 65_536];

/// The client's dynamic table size for a request, in bytes: mostly the default, sometimes one that evicts some or
/// all entries.
const TABLE_SIZES: [usize; 6] = [4096, 4096, 4096, 4096, 900, 0];

type Field = (&'static str, Vec<u8>);

/// An HPACK encoder that indexes every field, as Go's does, and evicts exactly as RFC 7541 §4.4 says.
#[derive(Default)]
struct IndexingEncoder {
    /// The dynamic table, newest first.
    table: VecDeque<Field>,
}

impl IndexingEncoder {
    fn encode(&mut self, fields: &[Field], table_size: usize) -> Vec<u8> {
        let index = |position: usize| usize::from(NEWEST_DYNAMIC_ENTRY) + position;
        let mut block = Vec::new();
        hpack::write(&mut block, SIZE_UPDATE, 5, table_size);
        self.evict(table_size);
        for field @ (name, value) in fields {
            if let Some(position) = self.table.iter().position(|entry| entry == field) {
                hpack::write(&mut block, INDEXED, 7, index(position));
                continue;
            }
            match self.table.iter().position(|(known, _)| known == name) {
                _ if *name == ":path" => block.push(WITH_INDEXING | PATH),
                Some(position) => hpack::write(&mut block, WITH_INDEXING, 6, index(position)),
                None => block.extend([vec![WITH_INDEXING], hpack_string(name.as_bytes())].concat()),
            }
            block.extend(hpack_string(value));
            self.table.push_front(field.clone());
            self.evict(table_size);
        }
        block
    }

    fn evict(&mut self, table_size: usize) {
        let entry_size = |(name, value): &Field| ENTRY_OVERHEAD + name.len() + value.len();
        while self.table.iter().map(entry_size).sum::<usize>() > table_size {
            self.table.pop_back();
        }
    }
}

/// A string with its length, not Huffman-coded.
fn hpack_string(text: &[u8]) -> Vec<u8> {
    let mut string = Vec::new();
    hpack::write(&mut string, 0, 7, text.len());
    string.extend_from_slice(text);
    string
}

/// A field with a name from the static table and a literal value. `indexing` is `WITH_INDEXING`, which adds it to
/// the dynamic table, or `WITHOUT_INDEXING`.
fn literal(indexing: u8, name: u8, value: &[u8]) -> Vec<u8> {
    [vec![indexing | name], hpack_string(value)].concat()
}

/// A frame: a 24-bit length, the type, the flags, the stream ID and the payload (RFC 9113 §4.1).
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A request without a body, in one HEADERS frame.
fn request_frame(stream: u32, block: &[u8]) -> Vec<u8> {
    frame(HEADERS, END_STREAM | END_HEADERS, stream, block)
}

/// A padded HEADERS frame with a priority, and a CONTINUATION frame with the block from `split_at` on, if any is left.
fn split_request_frames(stream: u32, block: &[u8], split_at: usize) -> Vec<u8> {
    let (first, rest) = block.split_at(split_at.min(block.len()));
    let (pad_length, no_dependency, weight, padding) = ([2], [0; 4], [15], [0; 2]);
    let payload = [&pad_length[..], &no_dependency[..], &weight[..], first, &padding[..]].concat();
    let flags = END_STREAM | PADDED | PRIORITY;
    if rest.is_empty() {
        return frame(HEADERS, flags | END_HEADERS, stream, &payload);
    }
    [frame(HEADERS, flags, stream, &payload), frame(CONTINUATION, END_HEADERS, stream, rest)].concat()
}

/// The target, `x-a` and `x-b` of the first `count` requests that `h2` accepts, reading `read_size` bytes at a time.
fn accepted_by_h2(frames: &[u8], read_size: usize, count: usize) -> Vec<(String, Vec<Vec<u8>>)> {
    let input = [PREFACE, &frame(SETTINGS, NO_FLAGS, 0, b""), frames].concat();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let (mut client, server) = tokio::io::duplex(read_size);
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

/// One of eight values of 1 to 981 bytes: few enough to be found in the table again, and large enough to fill it.
/// They consist of `<`, which must be encoded only in a target.
fn header_value() -> impl Strategy<Value = Vec<u8>> {
    (0usize..8).prop_map(|number| vec![b'<'; 1 + number * number * 20])
}

/// Where a block is split into two frames. Blocks of up to 2 KB are sometimes split and sometimes not.
fn split_offset() -> impl Strategy<Value = usize> {
    0usize..900
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn h2_sees_encoded_targets_and_unchanged_headers_while_the_client_indexes_and_evicts(
        requests in prop::collection::vec(
            (select(&TARGETS[..]), header_value(), header_value(), select(&TABLE_SIZES[..]), split_offset()),
            1..30,
        ),
        read_size in select(&READ_SIZES[..]),
    ) {
        let (mut encoder, mut frames, mut expected) = (IndexingEncoder::default(), Vec::new(), Vec::new());
        let client_stream_ids = (1..).step_by(2);
        for (((sent, seen), a, b, table_size, split_at), stream) in requests.into_iter().zip(client_stream_ids) {
            let pseudo = [(":method", &b"GET"[..]), (":scheme", b"http"), (":path", sent), (":authority", b"a")];
            let fields = pseudo.into_iter().chain([("x-a", &a[..]), ("x-b", &b[..])]);
            let fields: Vec<Field> = fields.map(|(name, value)| (name, value.to_vec())).collect();
            frames.extend(split_request_frames(stream, &encoder.encode(&fields, table_size), split_at));
            expected.push((seen.to_owned(), vec![a, b]));
        }
        prop_assert_eq!(accepted_by_h2(&frames, read_size, expected.len()), expected);
    }
}

#[test]
fn a_huffman_coded_target_is_encoded() {
    let request = |path: Vec<u8>| {
        request_frame(1, &[vec![INDEXED | METHOD_GET], path, vec![INDEXED | SCHEME_HTTP]].concat())
    };
    // `/?"` in four bytes: 011000, 1111111100, 1111111001 and padding (RFC 7541 Appendix B).
    let sent = request(vec![WITHOUT_INDEXING | PATH, HUFFMAN | 4, 0x63, 0xfc, 0xfe, 0x7f]);
    let expected = request(literal(WITHOUT_INDEXING, PATH, b"/?%22"));
    assert_eq!(http2_with_encoded_targets(&sent, sent.len()), expected);
}

#[test]
fn a_target_that_outgrows_its_frame_gets_a_continuation() {
    // 6,000 characters fit a frame of 16,384 bytes. Encoded, they take 18,000.
    let block = |text: &str| literal(WITHOUT_INDEXING, PATH, format!("/{}", text.repeat(6000)).as_bytes());
    let encoded = block("%3C");
    let (first, rest) = encoded.split_at(MAX_PAYLOAD);
    let expected = [frame(HEADERS, END_STREAM, 1, first), frame(CONTINUATION, END_HEADERS, 1, rest)].concat();
    let read_size = 1000; // the frame arrives in several reads
    assert_eq!(http2_with_encoded_targets(&request_frame(1, &block("<")), read_size), expected);
}

/// An invalid block is passed on for `h2` to reject. But once the client has indexed a target that was encoded, its
/// table differs from that of `h2`, so the output ends before the block.
#[test]
fn invalid_blocks_are_left_to_h2_unless_it_would_misread_them() {
    let (path, indexed_path) = (literal(WITHOUT_INDEXING, PATH, b"/<"), literal(WITH_INDEXING, PATH, b"/<"));
    let indexing_request = request_frame(1, &indexed_path);
    let rewritten = request_frame(1, &literal(WITHOUT_INDEXING, PATH, b"/%3C"));
    let unfinished_then = |next: Vec<u8>| [frame(HEADERS, NO_FLAGS, 3, &path), next].concat();
    let excess_padding = [vec![9], path.clone()].concat(); // only 4 bytes follow the pad length
    let truncated = [indexed_path, vec![WITH_INDEXING]].concat();
    let read_size = 5; // splits the frame headers
    for (name, invalid) in [
        ("interrupted", unfinished_then(frame(DATA, NO_FLAGS, 3, b""))),
        ("another stream", unfinished_then(frame(CONTINUATION, END_HEADERS, 5, b""))),
        ("too many frames", unfinished_then(frame(CONTINUATION, NO_FLAGS, 3, b"").repeat(MAX_BLOCK_FRAMES))),
        ("too much padding", frame(HEADERS, END_HEADERS | PADDED, 3, &excess_padding)),
        ("truncated field", frame(HEADERS, END_HEADERS, 3, &truncated)),
        ("oversized frame", frame(HEADERS, END_HEADERS, 3, &[INDEXED | METHOD_GET; MAX_PAYLOAD + 1])),
    ] {
        assert_eq!(http2_with_encoded_targets(&invalid, read_size), invalid, "{name}");
        let after_indexing = [&indexing_request[..], &invalid].concat();
        assert_eq!(http2_with_encoded_targets(&after_indexing, read_size), rewritten, "{name}");
    }
}

/// After an encoded target was indexed, references to newer entries are written out as literals. 100 references to
/// 3,000 bytes exceed the 128 KiB of `MAX_BLOCK_FRAMES`, so the output ends before the second request.
#[test]
fn references_cannot_expand_a_block_beyond_the_limit() {
    let fields = [literal(WITH_INDEXING, PATH, b"/<"), literal(WITH_INDEXING, USER_AGENT, &[b'a'; 3000])];
    let first = request_frame(1, &fields.concat());
    let both = [first.clone(), request_frame(3, &[INDEXED | NEWEST_DYNAMIC_ENTRY; 100])].concat();
    assert_eq!(
        http2_with_encoded_targets(&both, both.len()),
        http2_with_encoded_targets(&first, first.len())
    );
}
