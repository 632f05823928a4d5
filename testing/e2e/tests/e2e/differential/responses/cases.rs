//! Backend responses, and what a client must receive for each.
//!
//! A case is `case(name, [raw response in two parts], expected)`. The expected summary reads `status | header | ...
//! | body`.

use ConnectionUse::{ClosedByBackend, NotReused, Reused};

/// The client gets 502.
pub(super) const REJECTED: &str = "rejected";
/// The client's connection or stream ends before the response is complete.
pub(super) const ABORTED: &str = "aborted";

const OK: &str = "HTTP/1.1 200 OK\r\n";
const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
const WITH_LENGTH: &str = "200 | content-length: 2 | hi";
const WITHOUT_LENGTH: &str = "200 | hi";

/// What happens to the backend connection after the response, with the native proxy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionUse {
    Reused,
    NotReused,
    ClosedByBackend,
}

pub(super) struct Case {
    pub(super) name: &'static str,
    pub(super) method: &'static str,
    pub(super) response: String,
    pub(super) connection: ConnectionUse,
    /// The summary of the client's response.
    pub(super) expected: &'static str,
    /// The same with Envoy, if it differs.
    pub(super) on_envoy: Option<&'static str>,
}

impl Case {
    fn on_envoy(self, expected: &'static str) -> Case {
        Case { on_envoy: Some(expected), ..self }
    }
}

fn case(name: &'static str, response: [&str; 2], expected: &'static str) -> Case {
    Case { name, method: "GET", response: response.concat(), connection: Reused, expected, on_envoy: None }
}

pub(super) fn all() -> Vec<Case> {
    let groups = [
        (valid(), Reused),
        (repaired(), NotReused),
        (wrongly_framed_without_body(), NotReused),
        (invalid(), NotReused),
        (ended_by_close(), ClosedByBackend),
    ];
    let with =
        |(cases, connection): (Vec<Case>, _)| cases.into_iter().map(move |case| Case { connection, ..case });
    groups.into_iter().flat_map(with).collect()
}

fn valid() -> Vec<Case> {
    let head = |case| Case { method: "HEAD", ..case };
    vec![
        case("Content-Length", [OK, "Content-Length: 2\r\n\r\nhi"], WITH_LENGTH),
        case("chunks", [CHUNKED, "1\r\nh\r\n01;a=b\r\ni\r\n0\r\n\r\n"], WITHOUT_LENGTH),
        case("trailers", [CHUNKED, "2\r\nhi\r\n0\r\nY: z\r\n\r\n"], WITHOUT_LENGTH),
        case("no reason phrase", ["HTTP/1.1 200\r\n", "Content-Length: 2\r\n\r\nhi"], WITH_LENGTH),
        case(
            "an unknown status",
            ["HTTP/1.1 599 X\r\n", "Content-Length: 0\r\n\r\n"],
            "599 | content-length: 0",
        ),
        case("early hints", ["HTTP/1.1 103 X\r\nX: y\r\n\r\n", "HTTP/1.1 204 X\r\n\r\n"], "204"),
        case(
            "a hop-by-hop header",
            [OK, "Keep-Alive: timeout=5\r\nContent-Length: 2\r\n\r\nhi"],
            WITH_LENGTH,
        ),
        case("a non-ASCII header value", ["HTTP/1.1 204 X\r\n", "X: é\r\n\r\n"], "204 | x: é"),
        case(
            "repeated Set-Cookie",
            ["HTTP/1.1 204 X\r\n", "Set-Cookie: b=1\r\nSet-Cookie: a=2\r\n\r\n"],
            "204 | set-cookie: b=1 | set-cookie: a=2",
        ),
        case("204 with a length of 0", ["HTTP/1.1 204 X\r\n", "Content-Length: 0\r\n\r\n"], "204"),
        case(
            "304 with a length",
            ["HTTP/1.1 304 X\r\n", "Content-Length: 5\r\n\r\n"],
            "304 | content-length: 5",
        ),
        case("chunked 304", ["HTTP/1.1 304 X\r\n", "Transfer-Encoding: chunked\r\n\r\n"], "304"),
        head(case("HEAD with a length", [OK, "Content-Length: 5\r\n\r\n"], "200 | content-length: 5")),
        head(case("chunked HEAD", [CHUNKED, ""], "200")),
    ]
}

/// Malformed, but with only one interpretation. nginx serves them all.
fn repaired() -> Vec<Case> {
    let with_header = "200 | x: y | content-length: 2 | hi";
    vec![
        case(
            "bare LF throughout the head",
            ["HTTP/1.1 200 OK\n", "X: y\nContent-Length: 2\n\nhi"],
            with_header,
        ),
        case("one bare LF in the head", [OK, "X: y\nContent-Length: 2\r\n\r\nhi"], with_header),
        case(
            "two spaces before the status",
            ["HTTP/1.1  200 OK\r\n", "Content-Length: 2\r\n\r\nhi"],
            WITH_LENGTH,
        ),
        case("padded chunk sizes", [CHUNKED, "2  \r\nhi\r\n0\t\r\n\r\n"], WITHOUT_LENGTH),
        case("bare LF in trailers", [CHUNKED, "2\r\nhi\r\n0\r\nY: z\n\n"], WITHOUT_LENGTH),
        case("bare LF in chunks", [CHUNKED, "2\nhi\n0\n\n"], WITHOUT_LENGTH).on_envoy(ABORTED),
    ]
}

/// Envoy's codecs reject these, and have no option to accept them.
fn wrongly_framed_without_body() -> Vec<Case> {
    let (no_content, both) =
        ("HTTP/1.1 204 X\r\n", "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n");
    let cases = [
        case("204 with a length", [no_content, "Content-Length: 5\r\n\r\n"], "204"),
        case("204 with a body", [no_content, "Content-Length: 2\r\n\r\nhi"], "204"),
        case("chunked 204", [no_content, "Transfer-Encoding: chunked\r\n\r\n"], "204"),
        case("chunked 204 with a length", [no_content, both], "204"),
        case("chunked 304 with a length", ["HTTP/1.1 304 X\r\n", both], "304"),
        case(
            "103 with a length",
            ["HTTP/1.1 103 X\r\nContent-Length: 5\r\n\r\n", "HTTP/1.1 204 X\r\n\r\n"],
            "204",
        ),
    ];
    cases.map(|case| case.on_envoy(REJECTED)).into()
}

fn invalid() -> Vec<Case> {
    let chunks = "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n";
    vec![
        case("two lengths", [OK, "Content-Length: 2\r\nContent-Length: 3\r\n\r\nhi"], REJECTED),
        case("a length and chunks", ["HTTP/1.1 200 OK\r\nContent-Length: 2\r\n", chunks], REJECTED),
        case("a space before the colon", [OK, "Content-Length : 2\r\n\r\nhi"], REJECTED),
        case("a NUL before a bare LF", [OK, "X: \0\nContent-Length: 2\r\n\r\nhi"], REJECTED),
        case("line folding", ["HTTP/1.1 204 X\r\n", "X: y\r\n z\r\n\r\n"], REJECTED).on_envoy("204 | x: y z"),
        case("chunks in HTTP/1.0", ["HTTP/1.0 200 OK\r\n", chunks], REJECTED).on_envoy(WITHOUT_LENGTH),
        case("a chunk that is longer than its size", [CHUNKED, "1\r\nhi\r\n0\r\n\r\n"], ABORTED),
        case("a space before a chunk size", [CHUNKED, " 2\r\nhi\r\n0\r\n\r\n"], ABORTED),
        case("a bare LF in a chunk extension", [CHUNKED, "2;a\nhi\r\n0\r\n\r\n"], ABORTED),
    ]
}

fn ended_by_close() -> Vec<Case> {
    vec![
        case("no length, as from Python's http.server", ["HTTP/1.0 200 OK\r\n", "\r\nhi"], WITHOUT_LENGTH),
        case(
            "a complete body with a length",
            [OK, "Connection: close\r\nContent-Length: 2\r\n\r\nhi"],
            WITH_LENGTH,
        ),
        case("a truncated body with a length", [OK, "Content-Length: 5\r\n\r\nhi"], ABORTED),
        case("a truncated chunk", [CHUNKED, "5\r\nhi"], ABORTED),
        case("no last chunk", [CHUNKED, "2\r\nhi\r\n"], ABORTED),
    ]
}
