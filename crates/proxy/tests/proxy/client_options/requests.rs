//! What a listener does to headers and paths before route matching, and its HTTP/1 options.

use portcullis_model::{
    EscapedSlashes, Filter, Hostname, PathOptions, RequestIdMode, StringMatch, UnderscoreAction,
};

use super::{SHORT, forwarded, start};
use crate::auth::auth;
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};

#[test]
fn request_ids_are_kept_or_generated() {
    for (mode, given, absent) in [
        (RequestIdMode::PreserveOrGenerate, "mine", "generated"),
        (RequestIdMode::Preserve, "mine", ""),
        (RequestIdMode::Generate, "generated", "generated"),
        (RequestIdMode::Disable, "mine", ""),
    ] {
        let (running, backend) = start(|options| options.headers.request_id = Some(mode));
        let id = |headers| {
            let id = header_values(&forwarded(&running, &backend, headers), "x-request-id").concat();
            if id.len() == 36 { "generated".to_owned() } else { id }
        };
        assert_eq!([id("X-Request-ID: mine\r\n"), id("")], [given, absent], "{mode:?}");
    }
}

#[test]
fn headers_with_underscores_are_forwarded_dropped_or_rejected() {
    for (action, expected) in [(UnderscoreAction::Allow, &["1"][..]), (UnderscoreAction::DropHeader, &[])] {
        let (running, backend) = start(|options| options.headers.underscores = action);
        assert_eq!(header_values(&forwarded(&running, &backend, "a_b: 1\r\n"), "a_b"), expected);
    }
    let (running, backend) = start(|options| options.headers.underscores = UnderscoreAction::RejectRequest);
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\na_b: 1\r\n\r\n").status, 400);
    assert_eq!(header_values(&forwarded(&running, &backend, "a-b: c_d\r\n"), "a-b"), ["c_d"]);
}

#[test]
fn the_host_loses_its_trailing_dot_or_gets_a_default() {
    let (running, backend) = start(|options| {
        options.headers.strip_trailing_host_dot = true;
        options.http1.default_host = Hostname::new("default.test");
    });
    for (request, host) in [
        ("GET / HTTP/1.1\r\nHost: a.test.\r\n\r\n", "a.test"),
        ("GET / HTTP/1.1\r\nHost: a.test.:8080\r\n\r\n", "a.test:8080"),
        ("GET / HTTP/1.0\r\nHost: a.test\r\n\r\n", "a.test"),
        ("GET / HTTP/1.0\r\n\r\n", "default.test"),
    ] {
        assert_eq!(running.send(request).status, 200);
        assert_eq!(header_values(&backend.head(), "host"), [host]);
    }
}

#[test]
fn ignored_upgrades_are_removed_from_the_offer() {
    let (running, backend) =
        start(|options| options.http1.ignored_upgrades = vec![StringMatch::Prefix("spdy".into())]);
    for (offer, expected) in [("spdy/3", &[][..]), ("spdy/3, other", &["other"]), ("other", &["other"])] {
        let head = forwarded(&running, &backend, &format!("Connection: upgrade\r\nUpgrade: {offer}\r\n"));
        assert_eq!(header_values(&head, "upgrade"), expected);
    }
}

#[test]
fn trailers_can_be_dropped_in_both_directions() {
    for (trailers, body, returned) in
        [(true, "0\r\nup: 1\r\n\r\n", &["down: 1"][..]), (false, "0\r\n\r\n", &[])]
    {
        let backend = Backend::scripted(|connection| {
            connection.request();
            let body = connection.read_until("\r\n\r\n");
            let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
            connection.write(format!("{head}{:x}\r\n{body}\r\n0\r\ndown: 1\r\n\r\n", body.len()));
        });
        let gateway =
            Gateway::to(backend.address).client_options(|options| options.http1.trailers = Some(trailers));
        let response = TestProxy::start(&gateway)
            .send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nup: 1\r\n\r\n");
        assert_eq!(response.body, body);
        assert_eq!(response.trailers, returned);
    }
}

#[test]
fn paths_are_normalized_as_the_listener_says() {
    use EscapedSlashes::{KeepUnchanged, RejectRequest, UnescapeAndForward, UnescapeAndRedirect};
    for (merge_slashes, escaped_slashes, path, status, result) in [
        (false, KeepUnchanged, "//a%2fb", 200, "//a%2Fb"),
        (true, KeepUnchanged, "//a///b%2F/?c//d", 200, "/a/b%2F/?c//d"),
        (false, RejectRequest, "/a%5cb", 400, ""),
        (false, RejectRequest, "/a%252Fb?%2F", 200, "/a%252Fb?%2F"),
        (false, UnescapeAndForward, "/a%2F..%2Fb%5Cc", 200, "/b/c"),
        (true, UnescapeAndForward, "/a/%2Fb", 200, "/a/b"),
        (false, UnescapeAndRedirect, "/a%2Fb?c", 307, "/a/b?c"),
        (false, UnescapeAndRedirect, "/%2Fother.test", 307, "/other.test"),
    ] {
        let (running, backend) =
            start(|options| options.path = PathOptions { merge_slashes, escaped_slashes });
        let response = running.client().get("a", path);
        let found = match response.status {
            200 => backend.head().split(' ').nth(1).unwrap().to_owned(),
            _ => response.header("location").unwrap_or_default().to_owned(),
        };
        assert_eq!((response.status, found.as_str()), (status, result), "{path}");
    }
}

#[test]
fn a_grpc_call_is_rejected_instead_of_redirected() {
    let (running, _backend) =
        start(|options| options.path.escaped_slashes = EscapedSlashes::UnescapeAndRedirect);
    let response = running.send("POST /a%2Fb HTTP/1.1\r\nHost: a\r\nContent-Type: application/grpc\r\n\r\n");
    assert_eq!((response.header("grpc-message"), response.header("location")), (Some("bad_request"), None));
}

/// A gateway that asks `service` about requests for `/admin`.
fn with_protected_rule(service: &Backend, web: &Backend) -> Gateway {
    let rules = Rules::new().to("/admin", "web").filters(vec![Filter::Auth(auth())]).to("/", "web");
    Gateway::new().http("", rules).backend("web", &[web.address]).backend("auth", &[service.address])
}

#[test]
fn a_normalized_path_meets_its_rules_protection_and_the_rest_stays_ambiguous() {
    let service = crate::auth::responding("HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n");
    let web = Backend::named("web");
    let path = PathOptions { merge_slashes: true, escaped_slashes: EscapedSlashes::UnescapeAndForward };
    let running =
        TestProxy::start(&with_protected_rule(&service, &web).client_options(|options| options.path = path));
    for (path, status) in
        [("//admin", 401), ("/a%2F..%2Fadmin", 401), ("//admin;x", 400), ("/a\\..\\admin", 400)]
    {
        assert_eq!(running.client().get("a", path).status, status, "{path}");
    }
    assert!(web.no_more_heads());
}

/// As in Envoy, the timeout includes the request filters.
#[test]
fn a_request_that_is_not_received_in_time_gets_408_or_504() {
    let (service, web) = (Backend::silent(), Backend::silent());
    let gateway = with_protected_rule(&service, &web);
    let running =
        TestProxy::start(&gateway.client_options(|options| options.timeouts.request_received = Some(SHORT)));
    for (request, status) in [
        ("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nx", 408),
        ("POST /admin HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nx", 408),
        ("GET /admin HTTP/1.1\r\nHost: a\r\n\r\n", 504),
    ] {
        assert_eq!(running.send(request).status, status, "{request}");
    }
}

#[test]
fn the_health_check_path_gets_200_until_the_proxy_drains() {
    let (running, backend) = start(|options| options.health_check_path = Some("/ready".into()));
    let mut client = running.client();
    for (path, body) in [("/ready", ""), ("/ready/", "web"), ("/ready?x", "web")] {
        let response = client.get("a", path);
        assert_eq!((response.status, response.body.as_str()), (200, body), "{path}");
    }
    assert!(backend.head().starts_with("GET /ready/ "));
    let drain = portcullis_proxy::Drain { delay: SHORT * 10, timeout: SHORT };
    std::thread::scope(|scope| {
        scope.spawn(move || running.proxy.drain(drain));
        eventually(|| (client.get("a", "/ready").status == 503).then_some(()));
    });
}
