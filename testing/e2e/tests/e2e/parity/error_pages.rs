//! An error page replaces the body and its metadata, and keeps the rest.

use std::net::TcpStream;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{
    gateway, http_gateway, policy, route, route_with_rules, secret, secured_route, service,
};
use portcullis_e2e::{Case, Engine, Engines, TestCa, echo};
use rustls::{ClientConnection, StreamOwned};

const PAGE: &str = "response: {contentType: text/html, body: {type: Inline, inline: Sorry}}";
const TO_PAGE: &str = "path: {type: ReplaceFullPath, replaceFullPath: /page}";

/// The Service `app`, which has a page at `/page` and responds 503 elsewhere.
fn app() -> String {
    let headers = "retry-after: 7\r\nset-cookie: a=1\r\nset-cookie: b=2\r\nx-trace: t\r\netag: \"e\"\r\ncontent-encoding: br\r\n";
    let port = echo::spawn(move |request| match &*request.target {
        "/page" if request.header("if-none-match").is_some_and(|tag| !tag.is_empty()) => {
            echo::response(304, "", "")
        }
        "/page" => echo::response(200, "content-type: text/html\r\n", "Sorry"),
        "/away" => echo::response(302, "location: /login\r\n", ""),
        "/conflict" => echo::response(409, "location: /existing\r\n", ""),
        _ => echo::response(503, headers, "down"),
    });
    service("app", port)
}

fn overridden(route: &str, replacement: &str, further: &str) -> String {
    let matched = "match: {statusCodes: [{type: Range, range: {start: 400, end: 599}}]}";
    policy(
        "BackendTrafficPolicy",
        "HTTPRoute",
        route,
        &format!("responseOverride: [{{{matched}, {replacement}}}], {further}"),
    )
}

#[test]
fn both_kinds_of_error_page_keep_the_status_and_the_headers() {
    let modifier = "filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: x-added, value: once}]}}]";
    let limit = "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}";
    for (replacement, is_redirect) in [(PAGE.to_owned(), false), (format!("redirect: {{{TO_PAGE}}}"), true)] {
        let yaml = [
            app()
                + &route("page", "")
                + &secret("users", &[(".htpasswd", "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")]),
            route("down", modifier) + &overridden("down", &replacement, ""),
            secured_route("login", "basicAuth: {users: {name: users}}")
                + &overridden("login", &replacement, ""),
            route("limited", "") + &overridden("limited", &replacement, limit),
            route("moved", "")
                + &overridden("moved", &format!("redirect: {{{TO_PAGE}, statusCode: 301}}"), ""),
        ];
        let manifests = |_, port| http_gateway(port) + &yaml.concat();
        let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
        let page = |name: &str, path, status| {
            let case = Case::get(&format!("{name}, with {replacement}"), path).status(status);
            case.response_body("Sorry").response_header("content-type", "text/html")
        };
        let added = page("modifiers apply once", "/down", 503).response_header("x-added", "once");
        engines.check(&[
            page("a backend's headers", "/down", 503)
                .response_header("retry-after", "7")
                .response_header("set-cookie", "a=1,b=2"),
            page("not those of its body", "/down", 503)
                .no_response_header("etag")
                .no_response_header("content-encoding"),
            page("any other header", "/down", 503).only(Engine::Native).response_header("x-trace", "t"),
            page("only listed ones", "/down", 503).only(Engine::Envoy).no_response_header("x-trace"),
            if is_redirect { added.only(Engine::Native) } else { added },
            page("a conditional request", "/down", 503).header("if-none-match", "\"e\""),
            page("a challenge", "/login", 401)
                .response_header("www-authenticate", "Basic realm=\"Restricted b27e\""),
            page("a client adds none", "/login", 401)
                .header("x-portcullis-set-cookie-0", "c=3")
                .no_response_header("set-cookie"),
            page("a status other than the default", "/moved", 301),
            page("the only token", "/limited", 503),
        ]);
        for engine in Engine::ALL {
            let response = engines.send(engine, &Case::get("over the limit", "/limited"));
            let minutes =
                response.header("retry-after").map(|seconds| seconds.parse::<u32>().unwrap().div_ceil(60));
            assert_eq!((response.status, minutes, &*response.text()), (429, Some(60), "Sorry"), "{engine:?}");
        }
    }
}

#[test]
fn a_redirect_reaches_another_hostname_of_an_https_listener() {
    let ca = TestCa::default();
    let pages = route_with_rules("pages", "{backendRefs: [{name: app, port: 80}]}")
        .replace("rules:", "hostnames: [errors.test], rules:");
    let redirect = overridden("down", &format!("redirect: {{hostname: errors.test, {TO_PAGE}}}"), "");
    let yaml =
        [app() + "---\n", ca.issue(&["a.test"]).secret("cert"), pages, route("down", ""), redirect].concat();
    let listener = |port| {
        format!("{{name: https, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: cert}}]}}}}")
    };
    let Some(engines) =
        Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| gateway(&listener(port)) + &yaml)
    else {
        return;
    };
    for engine in Engine::ALL {
        let tls = ClientConnection::new(ca.client(&[]), "a.test".try_into().unwrap()).unwrap();
        let stream = StreamOwned::new(tls, TcpStream::connect(engines.address(engine)).unwrap());
        let response = Connection::over(stream).get("a.test", "/down").unwrap();
        assert_eq!((response.status, &*response.text()), (503, "Sorry"), "{engine:?}");
    }
}

#[test]
fn a_target_with_the_same_policy_may_redirect_the_client_and_cookies_are_sent_once() {
    let redirect = format!("redirect: {{{}}}", TO_PAGE.replace("/page", "/away"));
    let yaml = app()
        + &route_with_rules("all", "{backendRefs: [{name: app, port: 80}]}")
        + &overridden("all", &redirect, "");
    let Some(engines) =
        Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| http_gateway(port) + &yaml)
    else {
        return;
    };
    engines.check(&[Case::get("redirected", "/")
        .status(302)
        .response_header("location", "/login")
        .response_header("set-cookie", "a=1,b=2")]);
}

#[test]
fn a_client_cannot_mark_its_request_as_one_for_an_error_page() {
    let redirect = overridden("down", &format!("redirect: {{{TO_PAGE}}}"), "");
    let yaml = app() + &route("conflict", "") + &route("down", "") + &redirect;
    let Some(engines) =
        Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| http_gateway(port) + &yaml)
    else {
        return;
    };
    engines.check(&[Case::get("marked", "/conflict").header("x-portcullis-page", "true").status(409)]);
}
