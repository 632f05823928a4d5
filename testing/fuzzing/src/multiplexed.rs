//! HTTP/2 and HTTP/3 heads: an accepted head serialises to exactly one HTTP/1.1 message, on which our parser and
//! httparse agree, so that no request can be smuggled to an HTTP/1.1 backend.
//!
//! The first byte of the input selects the pseudo-headers and whether a body follows. The rest is length-prefixed
//! values: the pseudo-headers, then alternating header names and values.

use portcullis_http1::{
    ConnectionField, Exchange, Framing, HeadError, HeadLimits, Method, PseudoFields, RequestHead,
    RequestParser, ResponseHead, ResponseParser, TargetForm, Version, write_request, write_response,
};

/// The flags in the first byte. Bits 3 to 5 say whether `:scheme`, `:authority` and `:path` are present.
struct Flags(u8);

impl Flags {
    /// Whether the stream ends with the head, so that no body follows.
    fn ended(&self) -> bool {
        self.0 & 1 != 0
    }

    /// Whether the request is an extended CONNECT (RFC 8441).
    fn is_tunnel(&self) -> bool {
        self.0 & 2 != 0
    }

    fn is_response(&self) -> bool {
        self.0 & 4 != 0
    }

    /// Whether a pseudo-header is present: 0 is `:scheme`, 1 is `:authority`, 2 is `:path`.
    fn has(&self, pseudo: u8) -> bool {
        self.0 & (8 << pseudo) != 0
    }
}

/// Length-prefixed values.
struct Values<'a>(&'a [u8]);

impl<'a> Iterator for Values<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_first()?;
        let (value, rest) = rest.split_at(usize::from(*length).min(rest.len()));
        self.0 = rest;
        Some(value)
    }
}

pub(crate) fn run(input: &[u8]) {
    let Some((flags, values)) = input.split_first() else { return };
    let (flags, mut values) = (Flags(*flags), Values(values));
    if flags.is_response() {
        response(&flags, values);
    } else if let Ok(head) = request(&flags, &mut values) {
        assert_serializes_to_one_request(flags.ended(), head);
    }
}

/// Builds and validates a request head from the input. An error means that the head is rejected.
fn request(flags: &Flags, values: &mut Values<'_>) -> Result<RequestHead, HeadError> {
    let mut value = || values.next().unwrap_or_default();
    let method = value();
    let (scheme, authority, path) = (value(), value(), value());
    let pseudo = PseudoFields {
        method,
        scheme: flags.has(0).then_some(scheme),
        authority: flags.has(1).then_some(authority),
        path: flags.has(2).then_some(path),
    };
    let mut head = RequestHead::new();
    if flags.is_tunnel() {
        head.start_extended_connect(Version::Http2, pseudo, b"websocket")?;
    } else {
        head.start_multiplexed(Version::Http2, pseudo)?;
    }
    while let Some(name) = values.next() {
        head.fields.push(name, values.next().unwrap_or_default());
    }
    head.finish_multiplexed(HeadLimits::default(), flags.ended())?;
    Ok(head)
}

/// Checks an accepted request. `ended` means that no body follows the head.
pub(crate) fn assert_serializes_to_one_request(ended: bool, mut head: RequestHead) {
    assert!(!ended || head.framing() == Framing::None, "a body after the end");
    head.strip_hop_by_hop();
    let connection =
        if head.upgrade().is_some() { ConnectionField::Upgrade } else { ConnectionField::Absent };
    let mut out = Vec::new();
    write_request(&mut out, &head, head.framing(), connection, b"");
    let mut reparsed = RequestHead::new();
    let limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let parsed = RequestParser::new(limits).parse(&out, &mut reparsed);
    assert_eq!(parsed, Ok(Some(out.len())), "{}", out.escape_ascii());
    assert_eq!(reparsed.method_name(), head.method_name());
    assert_eq!((reparsed.authority(), reparsed.form()), (head.authority(), head.form()));
    assert_eq!((reparsed.path(), reparsed.query()), (head.path(), head.query()));
    let implies_body = matches!(head.method(), Method::Post | Method::Put | Method::Patch)
        || head.fields.get(b"content-length").is_some();
    let framing = if ended && implies_body { Framing::Length(0) } else { head.framing() };
    assert_eq!((reparsed.framing(), reparsed.upgrade()), (framing, head.upgrade()));
    for (name, value, _) in head.fields.iter().filter(|(name, ..)| *name != b"content-length") {
        assert!(reparsed.fields.get_all(name).any(|found| found == value), "{}", name.escape_ascii());
    }
    assert_httparse_agrees(&out, &head);
}

fn assert_httparse_agrees(out: &[u8], head: &RequestHead) {
    let mut fields = [httparse::EMPTY_HEADER; 300];
    let mut reference = httparse::Request::new(&mut fields);
    assert_eq!(reference.parse(out), Ok(httparse::Status::Complete(out.len())), "{}", out.escape_ascii());
    assert_eq!(reference.method.map(str::as_bytes), Some(head.method_name()));
    let lengths = reference.headers.iter().filter(|field| field.name.eq_ignore_ascii_case("content-length"));
    assert!(lengths.count() <= 1);
    if head.form() == TargetForm::Origin {
        let target = reference.path.unwrap_or_default().as_bytes();
        assert!(target.starts_with(head.path()), "{}", out.escape_ascii());
    }
}

/// Checks a backend response. The first two bytes of the first value give the status. Only headers that the HTTP/2 codec
/// accepts are added.
fn response(flags: &Flags, mut values: Values<'_>) {
    let Some([high, low, ..]) = values.next() else { return };
    let status = 100 + u16::from_be_bytes([*high, *low]) % 900;
    if status == 101 {
        return; // HTTP/2 has no 101 (RFC 9113 §8.6)
    }
    // For a response, the tunnel flag says that the request was HEAD.
    let method = if flags.is_tunnel() { Method::Head } else { Method::Get };
    let mut head = ResponseHead::new();
    head.start(Version::Http2, status);
    while let Some(name) = values.next() {
        let value = values.next().unwrap_or_default();
        if is_h2_field(name, value) {
            head.fields.push(name, value);
        }
    }
    if head.finish_multiplexed(flags.ended(), method).is_ok() {
        assert_serializes_to_one_response(head, method);
    }
}

/// RFC 9113 §8.2.1 and §8.2.2.
fn is_h2_field(name: &[u8], value: &[u8]) -> bool {
    const CONNECTION: [&[u8]; 5] =
        [b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade"];
    let token =
        |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(byte);
    let content = |byte: &u8| *byte == b'\t' || (*byte >= b' ' && *byte != 0x7f);
    !name.is_empty() && name.iter().all(token) && value.iter().all(content) && !CONNECTION.contains(&name)
}

fn assert_serializes_to_one_response(mut head: ResponseHead, method: Method) {
    head.strip_hop_by_hop();
    let mut out = Vec::new();
    write_response(&mut out, &head, head.framing(), ConnectionField::Absent, b"");
    let mut reparsed = ResponseHead::new();
    let exchange = Exchange { method, ..Exchange::default() };
    let limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let parsed = ResponseParser::new(limits).parse(&out, exchange, &mut reparsed);
    assert_eq!(parsed, Ok(Some(out.len())), "{}", out.escape_ascii());
    assert_eq!(
        (reparsed.status(), reparsed.framing()),
        (head.status(), head.framing()),
        "{}",
        out.escape_ascii()
    );
}
