//! Response compression, for clients of HTTP/1.1, HTTP/2 and HTTP/3.

use std::io::{Read, Write};
use std::sync::Mutex;

use http::{HeaderMap, HeaderName, Response};
use portcullis_model::ContentCoding::{Brotli, Gzip, Zstd};
use portcullis_model::{Action, Compression, Compressor, CustomResponse, Filter, ResponseBody};

use crate::support::http2::{Http2, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::http3::{Http3, request};
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Client, Gateway, Rules, TestProxy};

/// Exactly the minimum length.
const TEXT: &str = "thirty bytes of text, exactly.";

pub(crate) fn compression() -> Filter {
    Filter::Compression(Compression::new(&[Gzip, Brotli, Zstd], Compression::DEFAULT_MIN_LENGTH))
}

#[derive(Clone, Copy, Debug)]
enum Protocol {
    Http1,
    Http2,
    Http3,
}

const PROTOCOLS: [Protocol; 3] = [Protocol::Http1, Protocol::Http2, Protocol::Http3];

struct Setup {
    running: TestProxy,
    ca: Ca,
}

struct ReceivedResponse {
    headers: HeaderMap,
    body: Vec<u8>,
    trailers: HeaderMap,
}

impl Setup {
    /// The backend's name selects its protocol.
    fn new(backend: &str, address: std::net::SocketAddr) -> Setup {
        let (ca, rules) = (Ca::new(), Rules::new().to("/", backend).filters(vec![compression()]));
        let gateway = Gateway::new()
            .http("a.test", rules.clone())
            .listener("a.test", http3(ca.https(&["a.test"])), rules)
            .backend(backend, &[address]);
        Setup { running: TestProxy::start(&gateway), ca }
    }

    fn fetch(&self, protocol: Protocol, method: &str, accept_encoding: &str) -> ReceivedResponse {
        let mut request = request(method, "a.test", "/");
        request.headers_mut().insert("accept-encoding", accept_encoding.parse().unwrap());
        match protocol {
            Protocol::Http1 => self.fetch_http1(method, accept_encoding),
            Protocol::Http2 => {
                let mut response = None;
                run(async {
                    let mut client = Http2::over_tls(self.running.address(), "a.test", &self.ca).await;
                    response = client.send(request).await.ok();
                });
                let response = response.unwrap();
                let (headers, trailers) =
                    (response.head.headers().clone(), response.trailers.unwrap_or_default());
                ReceivedResponse { headers, body: response.body.into(), trailers }
            }
            Protocol::Http3 => {
                let client = Http3::connect(self.running.quic(), "a.test", self.ca.client(&["h3"])).unwrap();
                let response = client.exchange(request, b"", None).unwrap();
                ReceivedResponse {
                    headers: response.head,
                    body: response.body,
                    trailers: response.trailers.unwrap_or_default(),
                }
            }
        }
    }

    fn fetch_http1(&self, method: &str, accept_encoding: &str) -> ReceivedResponse {
        let mut client = self.running.client();
        client.send(format!(
            "{method} / HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: {accept_encoding}\r\n\r\n"
        ));
        let head = client.head();
        let pair =
            |name: &str, value: &str| (name.parse::<HeaderName>().unwrap(), value.trim().parse().unwrap());
        let headers = head.headers.iter().map(|(name, value)| pair(name, value)).collect();
        let (mut body, mut trailers) = (Vec::new(), HeaderMap::new());
        if head.header("transfer-encoding") == Some("chunked") {
            body = std::iter::from_fn(|| next_chunk(&mut client)).flatten().collect();
            while let Some((name, value)) = client.read_until("\r\n").split_once(':') {
                trailers.extend([pair(name, value)]);
            }
        } else if method != "HEAD" && head.status != 304 {
            body =
                client.read_bytes(head.header("content-length").map_or(0, |length| length.parse().unwrap()));
        }
        ReceivedResponse { headers, body, trailers }
    }
}

impl ReceivedResponse {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    fn text(&self) -> String {
        let (mut text, body) = (String::new(), self.body.as_slice());
        let mut decoder: Box<dyn Read> = match self.header("content-encoding") {
            Some("gzip") => Box::new(flate2::read::GzDecoder::new(body)),
            Some("br") => Box::new(brotli::Decompressor::new(body, 4096)),
            Some("zstd") => Box::new(zstd::Decoder::new(body).unwrap()),
            _ => Box::new(body),
        };
        decoder.read_to_string(&mut text).unwrap();
        text
    }
}

/// The next chunk of an HTTP/1.1 body, or `None` at its end.
fn next_chunk(client: &mut Client) -> Option<Vec<u8>> {
    let length = usize::from_str_radix(client.read_until("\r\n").trim_end(), 16).unwrap();
    (length > 0).then(|| {
        let data = client.read_bytes(length);
        assert_eq!(client.read_until("\r\n"), "\r\n");
        data
    })
}

/// A proxy whose backend always sends this response. HEAD requests get its head.
fn serving(response: String) -> (Backend, Setup) {
    let backend = Backend::scripted(move |connection| {
        while let Some(head) = connection.request() {
            let end = if head.starts_with("HEAD") {
                response.find("\r\n\r\n").unwrap() + 4
            } else {
                response.len()
            };
            connection.write(&response[..end]);
        }
    });
    let setup = Setup::new("web", backend.address);
    (backend, setup)
}

fn response(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} Status\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// Text that compresses poorly, so that the result still spans several flow-control windows.
fn large_text() -> String {
    (0..20_000u64)
        .map(|n| format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(n as u32)))
        .collect()
}

#[test]
fn each_coding_round_trips_over_each_protocol() {
    let text = large_text();
    let (_backend, setup) = serving(response(200, "Content-Type: Text/HTML; charset=utf-8\r\n", &text));
    for protocol in PROTOCOLS {
        for coding in ["gzip", "br", "zstd"] {
            let received = setup.fetch(protocol, "GET", coding);
            let headers = ["content-encoding", "vary", "content-length"].map(|name| received.header(name));
            assert_eq!(headers, [Some(coding), Some("Accept-Encoding"), None], "{protocol:?}");
            assert!(received.body.len() < text.len() && received.text() == text, "{protocol:?} {coding}");
        }
    }
}

#[test]
fn a_body_that_arrives_in_one_piece_is_compressed_in_steps_without_loss() {
    let text = large_text();
    let body = Some(ResponseBody::Binary(text.clone().into()));
    let page = CustomResponse { status: None, content_type: None, headers: Default::default(), body };
    let rules = Rules::new().rule("/", Action::Respond(Box::new(page))).filters(vec![compression()]);
    let setup = Setup { running: TestProxy::start(&Gateway::new().http("a.test", rules)), ca: Ca::new() };
    for coding in ["gzip", "br", "zstd"] {
        let received = setup.fetch(Protocol::Http1, "GET", coding);
        assert_eq!(received.header("content-encoding"), Some(coding));
        assert!(received.text() == text, "{coding}");
    }
}

#[test]
fn q_values_select_the_coding_and_vary_is_always_set() {
    let (_backend, setup) = serving(response(200, "Vary: Cookie\r\n", TEXT));
    for protocol in PROTOCOLS {
        for (accepted, coding) in
            [("zstd, br, gzip", Some("gzip")), ("gzip;q=0.5, zstd", Some("zstd")), ("gzip;q=0", None)]
        {
            let received = setup.fetch(protocol, "GET", accepted);
            assert_eq!(received.header("content-encoding"), coding, "{protocol:?} {accepted}");
            assert_eq!(received.header("content-length"), coding.is_none().then_some("30"));
            assert_eq!((received.header("vary"), &*received.text()), (Some("Cookie, Accept-Encoding"), TEXT));
        }
    }
}

#[test]
fn ineligible_responses_pass_unchanged() {
    for (status, headers, body) in [
        (200, "", &TEXT[1..]),
        (200, "Content-Type: image/png\r\n", TEXT),
        (200, "Content-Type: text/event-stream\r\n", TEXT),
        (200, "Cache-Control: max-age=1, No-Transform\r\n", TEXT),
        (200, "Content-Encoding: custom\r\n", TEXT),
        (206, "Content-Range: bytes 0-29/99\r\n", TEXT),
    ] {
        let (_backend, setup) = serving(response(status, &format!("ETag: \"1\"\r\n{headers}"), body));
        for protocol in PROTOCOLS {
            let received = setup.fetch(protocol, "GET", "gzip");
            assert_eq!(received.body, body.as_bytes(), "{protocol:?} {headers}");
            assert_eq!(
                (received.header("etag"), received.header("vary")),
                (Some("\"1\""), None),
                "{headers}"
            );
        }
    }
}

#[test]
fn a_response_without_a_body_gets_no_content_encoding() {
    for (method, sent, length) in [
        ("HEAD", response(200, "", TEXT), Some("30")),
        ("GET", "HTTP/1.1 204 No Content\r\n\r\n".to_owned(), None),
        ("GET", "HTTP/1.1 304 Not Modified\r\n\r\n".to_owned(), None),
    ] {
        let (_backend, setup) = serving(sent);
        for protocol in PROTOCOLS {
            let received = setup.fetch(protocol, method, "gzip");
            let headers = ["content-encoding", "content-length", "vary"].map(|name| received.header(name));
            assert_eq!(
                (headers, received.body.len()),
                ([None, length, Some("Accept-Encoding")], 0),
                "{protocol:?}"
            );
        }
    }
}

#[test]
fn a_strong_etag_is_weakened_and_a_weak_one_is_kept() {
    for (etag, kept) in [("\"1\"", Some("W/\"1\"")), ("W/\"1\"", Some("W/\"1\""))] {
        let (_backend, setup) =
            serving(response(200, &format!("ETag: {etag}\r\nVary: accept-encoding\r\n"), TEXT));
        let received = setup.fetch(Protocol::Http1, "GET", "gzip");
        assert_eq!((received.header("etag"), received.header("vary")), (kept, Some("accept-encoding")));
        assert_eq!(setup.fetch(Protocol::Http1, "GET", "identity").header("etag"), Some(etag));
    }
}

/// A body of unknown length is compressed however short it is.
#[test]
fn trailers_follow_the_compressed_body_from_either_kind_of_backend() {
    let (_backend, over_http1) = serving(
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nx-sum: 1\r\n\r\n".to_owned(),
    );
    let backend =
        Http2Backend::handling(&h2::server::Builder::new(), |mut call: IncomingRequest| async move {
            let mut stream = call.respond.send_response(Response::new(()), false).unwrap();
            stream.send_data("hi".into(), false).unwrap();
            stream
                .send_trailers(HeaderMap::from_iter([(HeaderName::from_static("x-sum"), 1.into())]))
                .unwrap();
        });
    for setup in [over_http1, Setup::new("web-h2c", backend.address)] {
        for protocol in PROTOCOLS {
            let received = setup.fetch(protocol, "GET", "br");
            assert_eq!((received.header("content-encoding"), &*received.text()), (Some("br"), "hi"));
            assert_eq!(received.trailers["x-sum"], "1", "{protocol:?}");
        }
    }
}

#[test]
fn each_chunk_can_be_decoded_before_the_next_is_sent() {
    for coding in ["gzip", "br", "zstd"] {
        let (proceed, wait) = std::sync::mpsc::channel::<()>();
        let wait = Mutex::new(wait);
        let backend = Backend::scripted(move |connection| {
            connection.request();
            connection.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n");
            wait.lock().unwrap().recv().unwrap();
            connection.write("0\r\n\r\n");
        });
        let setup = Setup::new("web", backend.address);
        let mut client = setup.running.client();
        client.send(format!("GET / HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: {coding}\r\n\r\n"));
        assert_eq!(client.head().header("content-encoding"), Some(coding));
        let mut decoded = Vec::new();
        let mut decoder: Box<dyn Write> = match coding {
            "gzip" => Box::new(flate2::write::GzDecoder::new(&mut decoded)),
            "br" => Box::new(brotli::DecompressorWriter::new(&mut decoded, 4096)),
            _ => Box::new(zstd::stream::write::Decoder::new(&mut decoded).unwrap()),
        };
        decoder.write_all(&next_chunk(&mut client).unwrap()).unwrap();
        decoder.flush().unwrap();
        drop(decoder);
        assert_eq!(decoded, b"first", "{coding}");
        proceed.send(()).unwrap();
    }
}

#[test]
fn chunks_that_arrive_together_are_compressed_as_one() {
    let chunks = "5\r\nfirst\r\n".repeat(100);
    let (_backend, setup) =
        serving(format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{chunks}0\r\n\r\n"));
    let (_backend, whole) = serving(response(200, "", &"first".repeat(100)));
    for coding in ["gzip", "br", "zstd"] {
        let [joined, whole] = [&setup, &whole].map(|setup| setup.fetch(Protocol::Http1, "GET", coding));
        assert_eq!((joined.text(), joined.body), ("first".repeat(100), whole.body), "{coding}");
    }
}

#[test]
fn an_event_stream_is_not_compressed_and_each_event_is_forwarded_at_once() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\ndata: first\n\n");
        connection.read_rest();
    });
    let setup = Setup::new("web", backend.address);
    let mut client = setup.running.client();
    client.send("GET / HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: gzip\r\n\r\n");
    assert_eq!(client.head().header("content-encoding"), None);
    assert_eq!(next_chunk(&mut client).unwrap(), b"data: first\n\n");
}

#[test]
fn the_backend_is_not_asked_to_compress() {
    let backend = Backend::scripted(|connection| {
        let is_asked =
            connection.request().is_some_and(|head| head.to_lowercase().contains("accept-encoding"));
        connection
            .write(format!("HTTP/1.1 {} OK\r\nContent-Length: 0\r\n\r\n", if is_asked { 400 } else { 200 }));
    });
    let setup = Setup::new("web", backend.address);
    let response = setup.running.send("GET / HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: gzip\r\n\r\n");
    assert_eq!(response.status, 200);
}

#[test]
fn each_coding_has_its_own_minimum_length() {
    let backend = Backend::named("forty bytes of text, no more and no less");
    let compressors =
        [(Gzip, 40), (Brotli, 41)].map(|(coding, min_length)| Compressor::new(coding, min_length));
    let rules = Rules::new()
        .to("/", "web")
        .filters(vec![Filter::Compression(Compression::from(Vec::from(compressors)))]);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
    for (accepted, expected) in [("gzip", Some("gzip")), ("br", None)] {
        let mut client = running.client();
        client.send(format!("GET / HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: {accepted}\r\n\r\n"));
        assert_eq!(client.head().header("content-encoding"), expected);
    }
}

#[test]
fn a_truncated_body_is_not_ended_as_if_it_were_complete() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write(format!("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{TEXT}"));
        connection.half_close();
    });
    let setup = Setup::new("web", backend.address);
    let mut client = setup.running.client();
    client.send("GET / HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: gzip\r\n\r\n");
    assert!(!client.read_rest().ends_with("0\r\n\r\n"));
}
