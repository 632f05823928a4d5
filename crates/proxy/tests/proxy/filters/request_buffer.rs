//! The request buffer.

use portcullis_model::{Filter, RequestBuffer};

use super::filtered;
use crate::auth::echo_backend;
use crate::support::{Backend, TestProxy, header_values};

const POST: &str = "POST / HTTP/1.1\r\nHost: a.test\r\n";

fn buffering(web: &Backend) -> TestProxy {
    TestProxy::start(&filtered(vec![Filter::RequestBuffer(RequestBuffer { limit: 6 })], web))
}

#[test]
fn a_body_is_forwarded_with_its_length_once_it_is_complete() {
    let web = echo_backend();
    let running = buffering(&web);
    let mut client = running.client();
    client.send(format!("{POST}Expect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"));
    assert_eq!((client.head().status, web.connections()), (100, 0));
    client.send("3\r\ndef\r\n0\r\n\r\n");
    assert!(client.read_response().body.ends_with("\r\n\r\nabcdef"));
    assert_eq!(header_values(&web.head(), "content-length"), ["6"]);
}

#[test]
fn a_larger_body_gets_413_and_never_reaches_the_backend() {
    let web = echo_backend();
    let running = buffering(&web);
    for rest in ["Content-Length: 7\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n4\r\nabcd\r\n3\r\nefg\r\n"] {
        assert_eq!(running.send(&format!("{POST}{rest}")).status, 413, "{rest}");
    }
    assert_eq!(web.connections(), 0);
}
