//! Paths: one canonical form for matching, authorization and forwarding, and path rewrites.

use portcullis_model::{
    Action, AuthProtocol, ExternalAuth, Filter, Forward, PathRewrite, Redirect, ReplacementPath, RewriteUrl,
};

use crate::support::model::{cluster_key, forward, origin, protocol_of};
use crate::support::{Backend, Gateway, Rules, TestProxy};

/// The path of a request line.
fn path(head: &str) -> String {
    head.split(' ').nth(1).unwrap().to_owned()
}

/// Rules, the authorization service and the backend all see the same path, so no alternative spelling bypasses a
/// rule or the service.
#[test]
fn one_canonical_path_is_matched_authorized_and_forwarded() {
    let (web, service) = (Backend::named("public"), Backend::named("yes"));
    let admin = Backend::named("admin");
    let auth = ExternalAuth {
        origin: origin("Service", "auth"),
        port: Some(80),
        cluster: cluster_key("auth", protocol_of("auth")),
        protocol: AuthProtocol::Http { path_prefix: "".into(), response_headers: Vec::new() },
        request_headers: Vec::new(),
        body_limit: 0,
        options: None,
    };
    let rules = Rules::new().to("/pub", "web").to("/adm", "admin").filters(vec![Filter::Auth(auth)]);
    let gateway = Gateway::new()
        .http("", rules)
        .backend("web", &[web.address])
        .backend("admin", &[admin.address])
        .backend("auth", &[service.address]);
    let running = TestProxy::start(&gateway);
    let mut client = running.client();
    for (request_path, response, forwarded) in [
        ("/pub/../adm", "admin", "/adm"),
        ("/pub/%2e%2e/adm", "admin", "/adm"),
        ("/pub/%2E./adm/x", "admin", "/adm/x"),
        ("/pub/./../adm", "admin", "/adm"),
        ("/%61dm", "admin", "/adm"),
        ("/../../adm", "admin", "/adm"),
        ("/adm/../pub", "public", "/pub"),
        // An escaped slash does not separate segments.
        ("/pub/..%2fother", "public", "/pub/..%2Fother"),
        ("/pub/%2e%2e%2Fother", "public", "/pub/..%2Fother"),
        ("/pub/..;/other", "public", "/pub/..;/other"),
        // Nor does a backslash, although some backends treat it as a slash.
        ("/pub/x\\..\\..\\other", "public", "/pub/x%5C..%5C..%5Cother"),
        ("/pub//adm", "public", "/pub//adm"),
    ] {
        assert_eq!(client.get("a", request_path).body, response, "{request_path}");
        let backend = if response == "admin" { &admin } else { &web };
        assert_eq!(path(&backend.head()), forwarded, "{request_path}");
        if response == "admin" {
            assert_eq!(path(&service.head()), forwarded, "{request_path}");
        }
    }
    for (request_path, status) in [
        // A backend may read these as the protected path.
        ("/pub/..%2fadm", 400),
        ("/pub/%2e%2e%2Fadm", 400),
        ("/pub/..;/adm", 400),
        ("/pub/x\\..\\..\\adm", 400),
        // No rule would forward these.
        ("//adm", 404),
        ("/adm;x", 404),
        ("\\adm", 400),
        ("/pub\\..\\adm", 404),
        ("/ADM", 404),
        ("/%2fadm", 404),
        ("/pub/%zz", 400),
        ("/adm%", 400),
        ("/adm%2", 400),
    ] {
        assert_eq!(running.client().get("a", request_path).status, status, "{request_path}");
    }
    assert!(web.no_more_heads() && admin.no_more_heads() && service.no_more_heads());
}

/// RFC 9112 §3.2.4: the asterisk form is forwarded unchanged, regardless of path rewrites.
#[test]
fn an_asterisk_is_forwarded_as_one() {
    let (web, moved) = (Backend::named("web"), Backend::named("moved"));
    let change = PathRewrite::Prefix(ReplacementPath::new("/xyz").unwrap());
    let rewrite = Filter::Rewrite(RewriteUrl { hostname: None, path: Some(change) });
    let gateway = Gateway::new()
        .http("a.test", Rules::new().to("/", "web"))
        .http("b.test", Rules::new().to("/", "moved").filters(vec![rewrite]))
        .backend("web", &[web.address])
        .backend("moved", &[moved.address]);
    let running = TestProxy::start(&gateway);
    for (host, backend) in [("a.test", &web), ("b.test", &moved)] {
        let response = running.send(&format!("OPTIONS * HTTP/1.1\r\nHost: {host}\r\n\r\n"));
        assert_eq!(response.status, 200, "{host}");
        assert!(backend.head().starts_with("OPTIONS * HTTP/1.1\r\n"), "{host}");
    }
}

/// HTTPPathModifier.replacePrefixMatch: the specification's table, then trailing slashes and the query. Rule
/// rewrites, backend rewrites and redirects behave alike.
#[test]
fn replacing_a_prefix_neither_drops_nor_doubles_a_slash() {
    for (prefix, replacement, request_path, expected) in [
        ("/foo", "/xyz", "/foo/bar", "/xyz/bar"),
        ("/foo", "/xyz/", "/foo/bar", "/xyz/bar"),
        ("/foo/", "/xyz", "/foo/bar", "/xyz/bar"),
        ("/foo/", "/xyz/", "/foo/bar", "/xyz/bar"),
        ("/foo", "/xyz", "/foo", "/xyz"),
        ("/foo/", "/xyz", "/foo", "/xyz"),
        ("/foo", "/xyz", "/foo/", "/xyz/"),
        ("/foo", "", "/foo/bar", "/bar"),
        ("/foo", "", "/foo/", "/"),
        ("/foo", "", "/foo", "/"),
        ("/foo", "/", "/foo/", "/"),
        ("/foo", "/", "/foo", "/"),
        ("/service/", "/api/service/", "/service/version", "/api/service/version"),
        ("/strip-prefix", "/", "/strip-prefix", "/"),
        ("/strip-prefix", "/", "/strip-prefix?a=/b", "/?a=/b"),
        ("/prefix/one", "/one", "/prefix/one/two", "/one/two"),
        ("/", "/xyz", "/a//b", "/xyz/a//b"),
        ("/foo", "/xyz", "/foo//bar", "/xyz//bar"),
        ("/foo", "/xyz", "/foo/a%2Fb?c=%20", "/xyz/a%2Fb?c=%20"),
    ] {
        let backend = Backend::named("web");
        let change = PathRewrite::Prefix(ReplacementPath::new(replacement).unwrap());
        let rewrite = || Filter::Rewrite(RewriteUrl { hostname: None, path: Some(change.clone()) });
        let Action::Forward(Forward { mut backends }) = forward(&[("web", 1)]) else { unreachable!() };
        backends[0].filters = vec![rewrite()];
        let redirect =
            Redirect { scheme: None, hostname: None, port: None, path: Some(change.clone()), status: 302 };
        let gateway = Gateway::new()
            .http("rule.test", Rules::new().to(prefix, "web").filters(vec![rewrite()]))
            .http("backend.test", Rules::new().rule(prefix, Action::Forward(Forward { backends })))
            .http("redirect.test", Rules::new().rule(prefix, Action::Redirect(redirect)))
            .backend("web", &[backend.address]);
        let running = TestProxy::start(&gateway);
        let mut client = running.client();
        for host in ["rule.test", "backend.test"] {
            assert_eq!(client.get(host, request_path).status, 200);
            assert_eq!(
                path(&backend.head()),
                expected,
                "{prefix} by {replacement} in {request_path} at {host}"
            );
        }
        let response = client.get("redirect.test", request_path);
        let expected = format!("http://redirect.test{expected}");
        assert_eq!(
            response.header("location"),
            Some(&*expected),
            "{prefix} by {replacement} in {request_path}"
        );
    }
}
