//! Error pages, rewritten response headers, redirects, and the limit on concurrent requests.

use std::sync::{Arc, Barrier};

use portcullis_e2e::Engine::{Envoy, Native};
use portcullis_e2e::manifests::{ingress, policy, route, service};
use portcullis_e2e::{Case, echo};

use super::{BASIC_AUTH, SNIPPETS, get, start};

#[test]
fn a_service_gives_the_error_pages_and_stands_in_for_a_missing_backend() {
    let pages = echo::spawn(|request| {
        let status = request.header("x-code").map_or(200, |code| code.parse().unwrap());
        echo::response(
            status,
            "content-type: text/html\r\n",
            &request.header("x-original-uri").unwrap_or_default(),
        )
    });
    let errors = [("custom-http-errors", "401, 404"), ("default-backend", "pages")];
    let objects = [
        service("pages", pages) + &service("failing", echo::spawn(|_| echo::response(404, "", "own"))),
        ingress(
            "a",
            &errors,
            &["Prefix a.test/a failing", "Prefix a.test/ok app", "Prefix a.test/missing absent"],
        ),
        ingress(
            "e",
            &[errors[0], errors[1], ("enable-cors", "true"), ("cors-allow-origin", "https://b.test")],
            &["Prefix a.test/cors failing"],
        ),
        service("down", portcullis_e2e::ports::free()),
        ingress("d", &[errors[0], ("default-backend", "down")], &["Prefix a.test/d failing"]),
        ingress("b", &[errors, BASIC_AUTH].concat(), &["Prefix a.test/b app"]),
        ingress(
            "c",
            &[errors[0], errors[1], ("disable-proxy-intercept-errors", "true")],
            &["Prefix a.test/c failing"],
        ),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("a backend's error", "a.test/a?q")
            .status(404)
            .response_body("/a?q")
            .response_header("content-type", "text/html"),
        Case::new("no body for HEAD", "HEAD", "/a").header("host", "a.test").status(404).response_body(""),
        get("a browser may read the page", "a.test/cors")
            .header("origin", "https://b.test")
            .status(404)
            .response_body("/cors")
            .response_header("access-control-allow-origin", "https://b.test"),
        get("the Service is down", "a.test/d").status(404).response_body("own"),
        get("a denial keeps its challenge", "a.test/b")
            .status(401)
            .response_body("/b")
            .response_header("www-authenticate", "Basic realm=\"Restricted b27e\""),
        get("not intercepted", "a.test/c").status(404).response_body("own"),
        get("no error", "a.test/ok").backend("app"),
        get("no Service", "a.test/missing").status(503).response_header("content-type", "text/html"),
    ]);
}

#[test]
fn locations_and_cookies_are_rewritten() {
    let headers = "location: http://inner/x\r\nrefresh: 3; url=http://inner/y\r\nset-cookie: path=/a; Path=/in/b; domain=.Inner\r\n";
    let rewrites = [
        ("proxy-redirect-from", "http://inner/"),
        ("proxy-redirect-to", "https://$host/out/"),
        ("proxy-cookie-path", "/in /out"),
        ("proxy-cookie-domain", "inner a.test"),
    ];
    let expressions = [
        ("proxy-redirect-from", "~*^HTTP://[^/]+/(.+)$"),
        ("proxy-redirect-to", "/out/$1.html"),
        ("proxy-cookie-path", "~^/in(/.*) $1"),
        ("proxy-cookie-domain", "~^(I.*)$ $1.test"),
    ];
    let snippet = [
        ("configuration-snippet", "more_set_headers 'X-Seen: $request_method $host$request_uri';"),
        ("upstream-vhost", "inner"),
    ];
    let objects = [
        service("inner", echo::spawn(move |_| echo::response(302, headers, ""))),
        ingress("a", &rewrites, &["Prefix a.test/a inner"]),
        ingress("regex", &expressions, &["Prefix a.test/regex inner"]),
        ingress("snippet", &snippet, &["Prefix a.test/snippet app"]),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("rewritten", "a.test/a")
            .status(302)
            .response_header("location", "https://a.test/out/x")
            .response_header("refresh", "3; url=https://a.test/out/y")
            .response_header("set-cookie", "path=/a; Path=/out/b; domain=a.test"),
        get("regular expressions", "a.test/regex")
            .only(Native)
            .status(302)
            .response_header("location", "/out/x.html")
            .response_header("set-cookie", "path=/a; Path=/b; domain=Inner.test"),
        get("variables in a snippet", "a.test/snippet").response_header("x-seen", "GET a.test/snippet"),
        get("not supported", "a.test/regex")
            .only(Envoy)
            .status(302)
            .response_header("location", "http://inner/x"),
    ]);
}

#[test]
fn redirects_and_session_cookies_follow_their_annotations() {
    let session = [
        ("affinity", "cookie"),
        ("session-cookie-domain", "a.test"),
        ("session-cookie-samesite", "none"),
        ("session-cookie-secure", "true"),
    ];
    let objects = [
        ingress("b", &session, &["Prefix a.test/b app"]),
        ingress(
            "c",
            &[("rewrite-target", "https://new.test/$1"), ("from-to-www-redirect", "true")],
            &["Prefix www.c.test/old/(.*) app"],
        ),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[get("groups in a URL", "www.c.test/old/x")
        .only(Native)
        .status(302)
        .response_header("location", "https://new.test/x")]);
    for engine in [Native, Envoy] {
        let location = format!("http://www.c.test:{}/p?q", engines.address(engine).port());
        engines.check(&[get("without www", "c.test/p?q")
            .only(engine)
            .status(308)
            .response_header("location", &location)]);
        let response = engines.send(engine, &get("a session", "a.test/b"));
        let (_, attributes) = response.header("set-cookie").unwrap().split_once(';').unwrap();
        assert_eq!(attributes, " Path=/b; HttpOnly; Domain=a.test; SameSite=None; Secure", "{engine:?}");
    }
}

#[test]
fn a_client_has_only_so_many_requests_at_once() {
    let barrier = Arc::new(Barrier::new(2));
    let of_backend = Arc::clone(&barrier);
    let slow = echo::spawn(move |_| {
        (0..2).for_each(|_| _ = of_backend.wait());
        echo::response(200, "", "")
    });
    let objects = [
        service("slow", slow),
        ingress("a", &[("limit-connections", "1")], &["Prefix a.test/slow slow", "Prefix a.test/ app"]),
    ];
    let Some(engines) = start(&[("limit-conn-status-code", "429")], &objects) else { return };
    let address = engines.address(Native);
    let first =
        std::thread::spawn(move || portcullis_e2e::http::get(address, "a.test", "/slow").unwrap().status);
    barrier.wait();
    engines.check(&[
        get("a second", "a.test/").only(Native).status(429),
        get("not supported", "a.test/").only(Envoy).status(500),
    ]);
    barrier.wait();
    assert_eq!(first.join().unwrap(), 200);
    engines.eventually(&get("after the first", "a.test/").only(Native).backend("app"));
}

#[test]
fn the_realm_is_the_annotation_or_else_the_same_for_all_paths() {
    let named = [BASIC_AUTH[0], BASIC_AUTH[1], ("auth-realm", r#"Staff "100%" \"#)];
    let objects = [
        ingress("a", &named, &["Prefix a.test/ app"]),
        ingress("b", &BASIC_AUTH, &["Prefix a.test/b app"]),
        policy("BackendTrafficPolicy", "Gateway", "web", "timeout: {http: {requestTimeout: 9s}}"),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    let cases = [
        ("a.test/", r#"Basic realm="Staff \"100%\" \\""#),
        ("a.test/b/1", r#"Basic realm="Restricted b27e""#),
        ("a.test/b/2?q", r#"Basic realm="Restricted b27e""#),
    ];
    engines.check(&cases.map(|(url, challenge)| {
        get("no password", url).status(401).response_header("www-authenticate", challenge)
    }));
}

#[test]
fn compression_keeps_accept_encoding_where_asked_unless_a_filter_reads_the_response() {
    let annotation = "metadata: {annotations: {portcullis.dev/keep-accept-encoding: 'true'}, ";
    let typed = echo::spawn(|request| {
        let media_type = request.header("x-type").unwrap();
        echo::response(200, &format!("content-type: {media_type}\r\n"), &"a,b\n".repeat(100))
    });
    let objects = [
        route("bare", ""),
        route("kept", "").replace("metadata: {", annotation),
        service("typed", typed),
        ingress("b", &[], &["Prefix b.test/ app", "Prefix b.test/typed typed"]),
        ingress("c", &[("configuration-snippet", "sub_filter one two;")], &["Prefix c.test/ app"]),
        policy(
            "BackendTrafficPolicy",
            "Gateway",
            "web",
            "compressor: [{type: Brotli, brotli: {}}, {type: Gzip, gzip: {}}]",
        ),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    let request = |rule, url| get(rule, url).header("accept-encoding", "identity");
    engines.check(&[
        request("a bare policy", "a.test/bare").no_backend_header("accept-encoding"),
        request("the annotation", "a.test/kept").backend_header("accept-encoding", "identity"),
        request("an Ingress", "b.test/").backend_header("accept-encoding", "identity"),
        request("a filter of the body", "c.test/").only(Native).no_backend_header("accept-encoding"),
    ]);
    engines.check(&["text/csv; charset=utf-8", "application/wasm", "Text/HTML"].map(|media_type| {
        let request = get(media_type, "b.test/typed").header("x-type", media_type);
        request.header("accept-encoding", "gzip").response_header("content-encoding", "gzip")
    }));
}
