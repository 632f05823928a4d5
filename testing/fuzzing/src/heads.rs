//! HTTP/1 message heads: splitting the input does not change the result, httparse agrees, and serialising
//! round-trips.
//!
//! The first byte of the input gives the split position.

use portcullis_http1::{
    ConnectionField, Exchange, HeadError, RequestHead, RequestParser, ResponseHead, ResponseParser,
    write_request, write_response,
};

type Parsed = Result<Option<usize>, HeadError>;

pub(crate) fn run(input: &[u8]) {
    let Some((cut, input)) = input.split_first() else { return };
    let cut = usize::from(*cut).min(input.len());
    check_request(cut, input);
    check_response(cut, input);
}

fn request(input: &[u8]) -> (Parsed, RequestHead) {
    let mut head = RequestHead::new();
    (RequestParser::default().parse(input, &mut head), head)
}

fn serialize(head: &RequestHead) -> Vec<u8> {
    let mut out = Vec::new();
    write_request(&mut out, head, head.framing(), ConnectionField::Absent, b"");
    out
}

fn check_request(cut: usize, input: &[u8]) {
    let (whole, mut head) = request(input);
    let (mut parser, mut split_head) = (RequestParser::default(), RequestHead::new());
    let parsed = match parser.parse(&input[..cut], &mut split_head) {
        Ok(None) => parser.parse(input, &mut split_head),
        done => done,
    };
    assert_eq!(parsed, whole);
    let Ok(Some(used)) = whole else { return };
    assert_eq!(serialize(&split_head), serialize(&head));
    assert_httparse_agrees(input, used, &head);

    head.strip_hop_by_hop();
    let serialized = serialize(&head);
    let (parsed, reparsed) = request(&serialized);
    assert_eq!(parsed, Ok(Some(serialized.len())));
    assert_eq!((reparsed.framing(), reparsed.authority()), (head.framing(), head.authority()));
    assert_eq!((reparsed.path(), reparsed.query()), (head.path(), head.query()));
}

fn assert_httparse_agrees(input: &[u8], used: usize, head: &RequestHead) {
    // httparse accepts only UTF-8 in a target.
    let is_utf8 =
        input.split(|byte| *byte == b' ').nth(1).is_some_and(|target| str::from_utf8(target).is_ok());
    if !is_utf8 {
        return;
    }
    let mut fields = [httparse::EMPTY_HEADER; 300];
    let mut reference = httparse::Request::new(&mut fields);
    assert_eq!(reference.parse(input), Ok(httparse::Status::Complete(used)));
    assert_eq!(reference.method.map(str::as_bytes), Some(head.method_name()));
    // The authority in the request target replaces Host.
    if head.scheme().is_none() && head.method_name() != b"CONNECT" {
        let httparse_fields = reference.headers.iter().map(|field| (field.name.as_bytes(), field.value));
        assert!(httparse_fields.eq(head.fields.iter().map(|(name, value, _)| (name, value))));
    }
}

fn check_response(cut: usize, input: &[u8]) {
    let exchange = Exchange { upgrade: Some(b"websocket"), ..Exchange::default() };
    let mut head = ResponseHead::new();
    let whole = ResponseParser::default().parse(input, exchange, &mut head);
    let (mut parser, mut split_head) = (ResponseParser::default(), ResponseHead::new());
    let parsed = match parser.parse(&input[..cut], exchange, &mut split_head) {
        Ok(None) => parser.parse(input, exchange, &mut split_head),
        done => done,
    };
    assert_eq!(parsed, whole);
    if !matches!(whole, Ok(Some(_))) {
        return;
    }
    head.strip_hop_by_hop();
    let mut out = Vec::new();
    write_response(&mut out, &head, head.framing(), ConnectionField::Upgrade, b"");
    let mut reparsed = ResponseHead::new();
    assert_eq!(ResponseParser::default().parse(&out, exchange, &mut reparsed), Ok(Some(out.len())));
    assert_eq!((reparsed.status(), reparsed.framing()), (head.status(), head.framing()));
}
