//! Malformed messages with only one interpretation are accepted, and written in valid form.

use portcullis_http1::{
    BodyDecoder, BodyError, ChunkLimits, ConnectionField, Exchange, Framing, HeadError, HeadLimits, Piece,
    PseudoFields, RequestHead, RequestParser, ResponseHead, ResponseParser, Version, write_last_chunk,
    write_request, write_response,
};

fn forwarded(head: &RequestHead) -> String {
    let mut out = Vec::new();
    write_request(&mut out, head, head.framing(), ConnectionField::Absent, b"");
    String::from_utf8(out).unwrap()
}

/// An HTTP/2 request that ends with its head.
fn multiplexed(method: &str, target: &[u8], length: Option<&[u8]>) -> RequestHead {
    let (scheme, authority) = (Some(&b"http"[..]), Some(&b"a"[..]));
    let pseudo = PseudoFields { method: method.as_bytes(), scheme, authority, path: Some(target) };
    let mut head = RequestHead::new();
    head.start_multiplexed(Version::Http2, pseudo).unwrap();
    if let Some(length) = length {
        head.fields.push(b"content-length", length);
    }
    head.finish_multiplexed(HeadLimits::default(), true).unwrap();
    head
}

#[test]
fn non_ascii_bytes_of_a_target_are_percent_encoded_in_every_version() {
    let parse = |target: &[u8]| {
        let (input, mut head) =
            ([b"GET ", target, b" HTTP/1.1\r\nHost: a\r\n\r\n"].concat(), RequestHead::new());
        RequestParser::default().parse(&input, &mut head).map(|_| forwarded(&head))
    };
    let expected = "GET /%C3%A9%80?q=%FF\"%41 HTTP/1.1\r\nHost: a\r\n\r\n";
    assert_eq!(parse(b"/\xc3\xa9\x80?q=\xff\"%41").as_deref(), Ok(expected));
    assert_eq!(parse(b"http://a/\xc3\xa9\x80?q=\xff\"%41").as_deref(), Ok(expected));
    assert_eq!(forwarded(&multiplexed("GET", b"/\xc3\xa9\x80?q=\xff\"%41", None)), expected);
    assert_eq!(parse(b"/\xe9\x7f"), Err(HeadError::TargetCharacter));
    assert_eq!(parse(b"/\xe9#"), Err(HeadError::TargetCharacter));
    assert_eq!(parse(b"http://\xe9/"), Err(HeadError::Host));
}

#[test]
fn rfc_9110_8_6_an_empty_http2_body_has_a_length_in_http1() {
    for (method, length, expected) in [
        ("POST", Some(&b"0"[..]), "Content-Length: 0\r\n"),
        ("DELETE", Some(b"0"), "Content-Length: 0\r\n"),
        ("PUT", None, "Content-Length: 0\r\n"),
        ("DELETE", None, ""),
        ("GET", None, ""),
    ] {
        let expected = format!("{method} / HTTP/1.1\r\nHost: a\r\n{expected}\r\n");
        assert_eq!(forwarded(&multiplexed(method, b"/", length)), expected);
    }
}

/// The final head as it is forwarded, and whether its connection is reused. Input arrives byte by byte.
fn response(input: &str) -> (String, bool) {
    let (mut parser, mut head, mut start) = (ResponseParser::default(), ResponseHead::new(), 0);
    for end in 1..=input.len() {
        let parsed = parser.parse(&input.as_bytes()[start..end], Exchange::default(), &mut head);
        start += parsed.unwrap().unwrap_or(0);
    }
    assert_eq!(start, input.len(), "{input:?}");
    let mut out = Vec::new();
    write_response(&mut out, &head, head.framing(), ConnectionField::Absent, b"");
    (String::from_utf8(out).unwrap(), head.keep_alive())
}

#[test]
fn a_repaired_response_head_is_written_cleanly_and_ends_its_connection() {
    let clean = "HTTP/1.1 200 OK\r\nX: y\r\nContent-Length: 2\r\n\r\n";
    assert_eq!(response(clean), (clean.to_owned(), true));
    for input in [
        "HTTP/1.1 200 OK\nX: y\nContent-Length: 2\n\n",
        "HTTP/1.1 200 OK\r\nX: y\nContent-Length: 2\r\n\r\n",
        "HTTP/1.1 200 OK\r\nX: y\r\nContent-Length: 2\r\n\n",
        "HTTP/1.1   200 OK\r\nX: y\r\nContent-Length: 2\r\n\r\n",
        &format!("HTTP/1.1 100 Continue\n\nHTTP/1.1 103 X\r\n\r\n{clean}"),
        &format!("HTTP/1.1 103 X\r\nContent-Length: 2\r\n\r\n{clean}"),
    ] {
        assert_eq!(response(input), (clean.to_owned(), false), "{input:?}");
    }
}

#[test]
fn rfc_9112_6_3_framing_fields_do_not_give_204_or_304_a_body() {
    for status in ["204 No Content", "304 Not Modified"] {
        for fields in ["Content-Length: 2\r\nTransfer-Encoding: chunked", "Content-Length: -1"] {
            let expected = (format!("HTTP/1.1 {status}\r\n\r\n"), false);
            assert_eq!(response(&format!("HTTP/1.1 {status}\r\n{fields}\r\n\r\n")), expected);
        }
    }
}

/// The body followed by its last chunk as it is forwarded, and whether it was repaired.
fn decode(decoder: &mut BodyDecoder, input: &str) -> Result<(String, bool), BodyError> {
    decoder.start(Framing::Chunked);
    let (mut rest, mut body) = (input.as_bytes(), Vec::new());
    while !rest.is_empty() {
        let (used, piece) = decoder.decode(rest)?;
        assert_ne!(used, 0, "{input:?} ended early");
        if let Piece::Data(data) = piece {
            body.extend_from_slice(data);
        }
        rest = &rest[used..];
    }
    decoder.close()?;
    write_last_chunk(&mut body, decoder.trailers());
    Ok((String::from_utf8(body).unwrap(), decoder.was_repaired()))
}

#[test]
fn padded_chunk_sizes_and_bare_lf_are_repaired_only_in_responses() {
    let (mut responses, mut requests) =
        (BodyDecoder::for_responses(ChunkLimits::default()), BodyDecoder::default());
    let expected = |was_repaired| Ok(("hi0\r\nX: y\r\n\r\n".to_owned(), was_repaired));
    for input in [
        "2  \r\nhi\r\n0\r\nX: y\r\n\r\n",
        "2\r\nhi\r\n0\t\r\nX: y\r\n\r\n",
        "2 \nhi\r\n0\r\nX: y\r\n\r\n",
        "2\nhi\r\n0\r\nX: y\r\n\r\n",
        "2\r\nhi\n0\r\nX: y\r\n\r\n",
        "2\r\nhi\r\n0\r\nX: y\n\r\n",
        "2\r\nhi\r\n0\r\nX: y\r\n\n",
    ] {
        assert_eq!(decode(&mut responses, input), expected(true), "{input:?}");
        assert_eq!(
            decode(&mut responses, "2\r\nhi\r\n0\r\nX: y\r\n\r\n"),
            expected(false),
            "after {input:?}"
        );
        assert!(decode(&mut requests, input).is_err(), "{input:?}");
    }
    let many = "1   \r\na\r\n".repeat(10_000) + "0\r\n\r\n";
    assert_eq!(decode(&mut responses, &many), Ok(("a".repeat(10_000) + "0\r\n\r\n", true)));
}

#[test]
fn ambiguous_chunks_are_rejected_in_responses_too() {
    let mut responses = BodyDecoder::for_responses(ChunkLimits::default());
    for (input, error) in [
        ("2;a\nhi\r\n0\r\n\r\n", BodyError::ChunkExtension),
        ("2 2\r\nhi\r\n0\r\n\r\n", BodyError::ChunkSize),
        (" 2\r\nhi\r\n0\r\n\r\n", BodyError::ChunkSize),
        ("\n", BodyError::ChunkSize),
        ("2\rhi\r\n0\r\n\r\n", BodyError::ChunkEnd),
        ("1\r\nhi\r\n0\r\n\r\n", BodyError::ChunkEnd),
        (&format!("2{}", " ".repeat(1000)), BodyError::ChunkExtensionsTooLarge),
    ] {
        assert_eq!(decode(&mut responses, input), Err(error), "{input:?}");
    }
}
