//! Rewrites by regular expression and from a header.

use portcullis_model::{DynamicRewrite, Filter, HostSource, Substitution};

use super::{filtered, name, request};
use crate::support::{Backend, TestProxy, header_values};

pub(super) fn rewriting(
    path: Option<Substitution>,
    host: Option<HostSource>,
    append_forwarded_host: bool,
) -> Vec<Filter> {
    vec![Filter::DynamicRewrite(Box::new(DynamicRewrite { path, host, append_forwarded_host }))]
}

fn substitution(pattern: &str, replacement: &str) -> Substitution {
    Substitution::new(pattern, replacement).unwrap()
}

#[test]
fn a_rewritten_path_is_a_valid_target_and_keeps_the_query() {
    let web = Backend::named("web");
    for (pattern, replacement, sent, expected) in [
        ("^/service/([^/]+)(/.*)$", r"\2/instance/\1", "/service/foo/v1/api?q", "/v1/api/instance/foo?q"),
        ("a", "b", "/a/a?a", "/b/b?a"),
        ("^/api/?", "", "/api", "/"),
        ("^/item/(.*)", r"/show?id=\1", "/item/7?q", "/show?id=7&q"),
        ("x", "a b#", "/x", "/a%20b%23"),
    ] {
        let running = TestProxy::start(&filtered(
            rewriting(Some(substitution(pattern, replacement)), None, true),
            &web,
        ));
        request(&running, &format!("GET {sent}"), "");
        assert_eq!(web.head().lines().next().unwrap(), format!("GET {expected} HTTP/1.1"));
    }
}

#[test]
fn a_rewritten_path_with_a_dot_segment_gets_400() {
    let web = Backend::named("web");
    let path = substitution("^/public(.*)", r"/files/\1");
    let running = TestProxy::start(&filtered(rewriting(Some(path), None, true), &web));
    for (path, expected) in [
        ("/public../secret", 400),
        ("/public.", 400),
        ("/public..%2Fsecret", 400),
        ("/public/a%2f..%5csecret", 400),
        ("/public..;x/secret", 400),
        ("/public..%3Bx/secret", 400),
        ("/public/a..b/.../.c%2Fd", 200),
        ("/public/a?/../", 200),
    ] {
        assert_eq!(request(&running, &format!("GET {path}"), "").status, expected, "{path}");
    }
    // Removing the 0 of each `%20` leaves `%2e%2e`.
    let running = TestProxy::start(&filtered(rewriting(Some(substitution("0", "")), None, true), &web));
    assert_eq!(request(&running, "GET /files/%20e%20e/secret", "").status, 400);
}

#[test]
fn the_host_comes_from_a_header_or_the_path_if_that_yields_one() {
    let web = Backend::named("web");
    let header = || HostSource::Header(name("x-host"));
    let from_path = HostSource::Path(substitution("^/([^/]+)/.*$", r"\1.internal"));
    for (source, headers, expected) in [
        (header(), "X-Host: custom:81\r\n", "custom:81"),
        (header(), "", "a.test"),
        (header(), "X-Host: not a/host\r\n", "a.test"),
        (from_path, "", "tenant.internal"),
    ] {
        let filters = rewriting(Some(substitution("tenant", "other")), Some(source), true);
        request(&TestProxy::start(&filtered(filters, &web)), "GET /tenant/page", headers);
        let head = web.head();
        assert_eq!(
            [header_values(&head, "host"), header_values(&head, "x-forwarded-host")],
            [[expected], ["a.test"]]
        );
    }
}

#[test]
fn the_replaced_host_is_appended_to_the_forwarded_hosts_on_request() {
    let web = Backend::named("web");
    for (append, expected) in [(true, "edge.test,a.test"), (false, "edge.test")] {
        let mut filters = rewriting(None, Some(HostSource::Header(name("x-host"))), append);
        filters.push(Filter::RequestHeaders(super::setting("x-forwarded-host", "edge.test")));
        request(&TestProxy::start(&filtered(filters, &web)), "GET /", "X-Host: custom\r\n");
        assert_eq!(header_values(&web.head(), "x-forwarded-host"), [expected]);
    }
}
