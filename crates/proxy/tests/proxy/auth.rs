//! ExternalAuth over HTTP: no request passes without the service's approval.

use std::time::Duration;

use portcullis_model::{
    AuthProtocol, Cors, ExternalAuth, Filter, HeaderName, ListOrWildcard, Mirror, MirrorShare, Origins,
};

use crate::support::backend::{Connection, closed_port, header_values};
use crate::support::model::{cluster_key, origin, protocol_of};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

pub(crate) fn names(names: &[&str]) -> Vec<HeaderName> {
    names.iter().map(|name| HeaderName::new(name).unwrap()).collect()
}

pub(crate) fn http_protocol(path_prefix: &str, response_headers: &[&str]) -> AuthProtocol {
    AuthProtocol::Http { path_prefix: path_prefix.into(), response_headers: names(response_headers) }
}

/// An ExternalAuth filter that sends HTTP check requests to the backend `auth`.
pub(crate) fn auth() -> ExternalAuth {
    ExternalAuth {
        origin: origin("Service", "auth"),
        port: Some(80),
        cluster: cluster_key("auth", protocol_of("auth")),
        protocol: http_protocol("", &[]),
        request_headers: Vec::new(),
        body_limit: 0,
        options: None,
    }
}

/// A backend that echoes the request's head and body.
pub(crate) fn echo_backend() -> Backend {
    Backend::scripted(|connection: &mut Connection| {
        while let Some(head) = connection.request() {
            let body = match header_values(&head, "content-length").first() {
                Some(length) => connection.read_exactly(length.parse().unwrap()),
                None if header_values(&head, "transfer-encoding").is_empty() => String::new(),
                None => connection.read_until("0\r\n\r\n"),
            };
            connection.respond(&format!("{head}{body}"));
        }
    })
}

/// An authorization service that reads a check request and sends this response.
pub(crate) fn responding(response: &'static str) -> Backend {
    Backend::scripted(move |connection: &mut Connection| {
        while let Some(head) = connection.request() {
            let length =
                header_values(&head, "content-length").first().map_or(0, |length| length.parse().unwrap());
            connection.read_exactly(length);
            connection.write(response);
        }
    })
}

fn gateway_with(filters: Vec<Filter>, web: &Backend, auth: std::net::SocketAddr) -> Gateway {
    let rules = Rules::new().to("/", "web").filters(filters);
    Gateway::new().http("", rules).backend("web", &[web.address]).backend("auth", &[auth])
}

fn start(auth: ExternalAuth, service: &Backend) -> (Backend, TestProxy) {
    let web = echo_backend();
    let running = TestProxy::start(&gateway_with(vec![Filter::Auth(auth)], &web, service.address));
    (web, running)
}

const ALLOW: &str = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nContent-Type: text/yes\r\nX-User: ann\r\nx-role: a\r\n\
                   x-role: b\r\nHost: evil.test\r\nConnection: x-hop\r\nx-hop: 1\r\n\r\nyes";

/// HTTPAuthConfig.allowedHeaders: the check request has the method, host, path, Content-Length, Authorization and
/// the listed headers. The body goes only to the backend.
#[test]
fn the_check_request_has_only_the_allowed_headers() {
    let service = responding(ALLOW);
    let listed = ExternalAuth {
        protocol: http_protocol("/check", &[]),
        request_headers: names(&["cookie", "host", "content-length", "connection"]),
        ..auth()
    };
    let (_web, running) = start(listed, &service);
    let response = running.send(
        "POST /a/../b?c=d HTTP/1.1\r\nHost: x.test\r\nAuthorization: me\r\nCookie: k=v\r\nX-Other: 1\r\n\
         Content-Length: 5\r\n\r\nhello",
    );
    assert_eq!(response.status, 200);
    assert!(response.body.ends_with("\r\n\r\nhello"), "{}", response.body);
    let check_request = service.head();
    assert!(check_request.starts_with("POST /check/b?c=d HTTP/1.1\r\n"), "{check_request}");
    let names = check_request.lines().skip(1).filter_map(|line| line.split_once(": "));
    let mut names: Vec<_> = names.map(|(name, value)| format!("{}={value}", name.to_lowercase())).collect();
    names.sort();
    assert_eq!(names, ["authorization=me", "content-length=0", "cookie=k=v", "host=x.test"]);
}

/// HTTPAuthConfig.allowedResponseHeaders: the service's headers replace the client's, and a client's header with a
/// listed name is always removed. Host and the response's own framing headers are never copied.
#[test]
fn the_backend_sees_what_the_service_adds() {
    let service = responding(ALLOW);
    let request = "GET / HTTP/1.1\r\nHost: x.test\r\nX-User: root\r\nX-Role: root\r\n\r\n";
    let listed = ExternalAuth { protocol: http_protocol("", &["x-user", "x-role", "x-hop"]), ..auth() };
    let (_web, running) = start(listed, &service);
    let head = running.send(request).body;
    assert_eq!(
        (header_values(&head, "x-user"), header_values(&head, "x-role")),
        (vec!["ann".into()], vec!["a".into(), "b".into()])
    );
    assert_eq!(header_values(&head, "host"), ["x.test"]);
    for gone in ["content-type", "content-length", "x-hop", "connection"] {
        assert_eq!(header_values(&head, gone), [""; 0], "{gone}");
    }
    let (_web, running) =
        start(ExternalAuth { protocol: http_protocol("", &["x-user", "host"]), ..auth() }, &service);
    let head = running.send(request).body;
    assert_eq!(
        (header_values(&head, "x-user"), header_values(&head, "x-role")),
        (vec!["ann".into()], vec!["root".into()])
    );
    assert_eq!(header_values(&head, "host"), ["x.test"]);
    let silent = responding("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    let listed = ExternalAuth { protocol: http_protocol("", &["x-user", "host"]), ..auth() };
    let (_web, running) = start(listed, &silent);
    let head = running.send(request).body;
    assert_eq!(
        (header_values(&head, "x-user"), header_values(&head, "x-role")),
        (vec![], vec!["root".to_owned()])
    );
    assert_eq!(header_values(&head, "host"), ["x.test"]);
}

/// HTTPAuthConfig.allowedResponseHeaders: an empty list copies nothing, and the client cannot supply what the service returns.
#[test]
fn an_empty_list_copies_nothing_and_removes_the_returned_names() {
    let service = responding(ALLOW);
    let (_web, running) = start(auth(), &service);
    let request = "GET / HTTP/1.1\r\nHost: x.test\r\nX-User: root\r\nX-Other: 1\r\nContent-Type: a/b\r\n\r\n";
    let head = running.send(request).body;
    for (name, values) in [
        ("x-user", &[][..]),
        ("x-role", &[]),
        ("x-other", &["1"]),
        ("content-type", &["a/b"]),
        ("host", &["x.test"]),
    ] {
        assert_eq!(header_values(&head, name), values, "{name}");
    }
}

/// Any status but 200 is a denial and is returned to the client, except that another 2xx is not passed on.
#[test]
fn a_denial_is_returned_to_the_client() {
    let denial = "HTTP/1.1 401 No\r\nWWW-Authenticate: Basic\r\nContent-Length: 5\r\nConnection: x-hop\r\nx-hop: 1\r\n\r\nlogin";
    let service = responding(denial);
    let (web, running) = start(auth(), &service);
    let mut client = running.client();
    for _ in 0..2 {
        let response = client.get("a", "/");
        assert_eq!((response.status, response.body.as_str()), (401, "login"));
        assert_eq!((response.header("www-authenticate"), response.header("x-hop")), (Some("Basic"), None));
    }
    for (auth_status, status) in [("204", 403), ("201", 403), ("302", 302), ("500", 500)] {
        let text: &'static str =
            format!("HTTP/1.1 {auth_status} S\r\nLocation: /in\r\nContent-Length: 0\r\n\r\n").leak();
        let text = if auth_status == "204" { "HTTP/1.1 204 S\r\n\r\n" } else { text };
        let service = responding(text);
        let (other, running) = start(auth(), &service);
        assert_eq!(running.client().get("a", "/").status, status, "{auth_status}");
        assert!(other.no_more_heads());
    }
    assert!(web.no_more_heads());
}

#[test]
fn nothing_passes_if_the_service_does_not_respond() {
    let web = echo_backend();
    let closing = Backend::scripted(|connection| {
        connection.request();
    });
    let silent = Backend::silent();
    let short = Duration::from_millis(200);
    let long = Duration::from_secs(3600);
    for (service, timeout, status) in
        [(closed_port(), long, 503), (closing.address, long, 502), (silent.address, short, 504)]
    {
        let gateway = gateway_with(vec![Filter::Auth(auth())], &web, service);
        let running = TestProxy::with_limits(&gateway, |limits| limits.auth_timeout = timeout);
        assert_eq!(running.client().get("a", "/").status, status);
        eventually(|| running.metrics().contains("reason=\"auth_failed\"} 1").then_some(()));
    }
    let endless = responding("HTTP/1.1 403 No\r\nContent-Length: 100000\r\n\r\n");
    let running =
        TestProxy::with_limits(&gateway_with(vec![Filter::Auth(auth())], &web, endless.address), |limits| {
            limits.auth_timeout = short;
        });
    assert_eq!(running.client().get("a", "/").status, 504);
    assert!(web.no_more_heads());
}

/// HTTPExternalAuthFilter.forwardBody: the service sees the body, a longer one is refused, and the backend gets it too.
#[test]
fn a_forwarded_body_also_reaches_the_backend() {
    let service = echo_backend();
    let web = echo_backend();
    let with_body = ExternalAuth { body_limit: 5, request_headers: names(&["x-a"]), ..auth() };
    let cluster = cluster_key("copy", protocol_of("copy"));
    let copy = Mirror {
        host: None,
        origin: origin("Service", "copy"),
        port: None,
        cluster,
        share: MirrorShare::ALL,
    };
    let copied = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        assert_eq!(header_values(&head, "content-length"), ["5"]);
        assert_eq!(connection.read_exactly(5), "hello");
        connection.respond("");
        connection.request(); // sent only if the body was correct
    });
    let gateway = gateway_with(vec![Filter::Auth(with_body), Filter::Mirror(copy)], &web, service.address);
    let running = TestProxy::start(&gateway.backend("copy", &[copied.address]));
    let mut client = running.client();
    client.send("POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n");
    assert_eq!(client.head().status, 100);
    client.send("hello");
    let response = client.read_response();
    assert!(response.body.ends_with("\r\n\r\nhello"), "{}", response.body);
    assert_eq!(header_values(&response.body, "content-length"), ["5"]);
    assert_eq!(header_values(&service.head(), "content-length"), ["5"]);
    assert!(copied.head().starts_with("POST / "));
    client.send(
        "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n",
    );
    let response = client.read_response();
    assert!(
        response.body.contains("transfer-encoding: chunked")
            || response.body.contains("Transfer-Encoding: chunked")
    );
    assert!(
        response.body.replace("2\r\nhe\r\n3\r\nllo", "5\r\nhello").ends_with("5\r\nhello\r\n0\r\n\r\n"),
        "{}",
        response.body
    );
    assert_eq!(header_values(&service.head(), "content-length"), ["5"]);
    let seen = (web.head(), web.head());
    assert!(seen.0.starts_with("POST") && seen.1.starts_with("POST"));
    assert_eq!(running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nhello!").status, 413);
    let chunked = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nhello!\r\n0\r\n\r\n";
    assert_eq!(running.send(chunked).status, 413);
    assert!(web.no_more_heads() && service.no_more_heads());
}

/// Browsers send no credentials with preflight requests, so CORS responds before authorization.
#[test]
fn a_preflight_request_skips_authorization() {
    let service = responding("HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n");
    let web = echo_backend();
    let cors = Cors {
        origins: Origins::Any,
        credentials: false,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: Some(5),
    };
    let filters = vec![Filter::Auth(auth()), Filter::Cors(cors)];
    let running = TestProxy::start(&gateway_with(filters, &web, service.address));
    let preflight =
        "OPTIONS / HTTP/1.1\r\nHost: a\r\nOrigin: https://b\r\nAccess-Control-Request-Method: GET\r\n\r\n";
    assert_eq!(running.send(preflight).status, 200);
    assert!(service.no_more_heads());
    let response = running.send("GET / HTTP/1.1\r\nHost: a\r\nOrigin: https://b\r\n\r\n");
    assert_eq!((response.status, response.header("access-control-allow-origin")), (401, Some("*")));
}
