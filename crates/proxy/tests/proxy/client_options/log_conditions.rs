//! Access logs with CEL conditions.

use super::{LogFile, forwarded};
use crate::support::{Backend, Gateway, TestProxy};

#[test]
fn only_requests_that_meet_a_condition_are_logged() {
    let (backend, log) = (Backend::named("web"), LogFile::new());
    let all_attributes = format!(
        "request.url_path == '/shop' && request.query == 'a=1' && request.host == 'a' && request.size == 0 \
         && request.protocol == 'HTTP/1.1' && request.duration < duration('1h') && response.code == 200 \
         && source.address.startsWith('127.0.0.1:') && destination.address.startsWith('127.0.0.1:') \
         && destination.port != source.port && connection.requested_server_name == '' \
         && upstream.port == {} && upstream.request_attempt_count == 1 && has(xds.route_name)",
        backend.address.port()
    );
    let conditions = ["'x-logged' in request.headers", &all_attributes];
    let gateway = Gateway::to(backend.address).access_log(&log.path(), "%REQ(X-NAME)%");
    let running = TestProxy::start(&gateway.log_conditions(&conditions));
    forwarded(&running, &backend, "X-Name: neither\r\n");
    forwarded(&running, &backend, "X-Name: first\r\nX-Logged: 1\r\n");
    assert_eq!(log.line(0), "first");
    assert_eq!(running.send("GET /shop?a=1 HTTP/1.1\r\nHost: a\r\nX-Name: second\r\n\r\n").status, 200);
    assert_eq!(log.line(1), "second");
}

#[test]
fn a_condition_that_does_not_compile_loses_no_line() {
    let (backend, log) = (Backend::named("web"), LogFile::new());
    let gateway = Gateway::to(backend.address).access_log(&log.path(), "%RESPONSE_CODE%");
    let running = TestProxy::start(&gateway.log_conditions(&["connection.mtls"]));
    forwarded(&running, &backend, "");
    assert_eq!(log.line(0), "200");
}
