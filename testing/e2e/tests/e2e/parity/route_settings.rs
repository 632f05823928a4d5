//! A site's everyday settings: the upload limit, the timeout for response headers, and error pages for browsers.
//!
//! Each case runs on both engines. The path selects what the backend does: see `backend.rs`.

use std::thread;

use portcullis_e2e::{Case, Engine, echo, manifests, ports, program};

use super::backend::{self, SILENCE};
use super::upgrades::{assert_echoes, extended_connect, offer, open};
use super::{ENGINES, Engines, TO_BACKEND, block_on, external_auth, http_listener};

/// An HTTPRoute with one annotation of ours.
fn annotated(name: &str, annotation: &str, rules: &str) -> String {
    let metadata = format!("metadata: {{name: {name}, annotations: {{portcullis.dev/{annotation}}}}}");
    manifests::route_with_rules(name, rules).replace(&format!("metadata: {{name: {name}}}"), &metadata)
}

fn rule(prefix: &str, fields: &str) -> String {
    format!("{{matches: [{{path: {{value: /{prefix}}}}}], {fields}}}")
}

fn traffic_policy(route: &str, settings: &str) -> String {
    manifests::policy("BackendTrafficPolicy", "HTTPRoute", route, settings)
}

#[test]
fn a_route_limits_uploads_while_they_stream_and_leaves_tunnels_alone() {
    let rules = format!("{{{TO_BACKEND}}}, {}", rule("echo", "backendRefs: [{name: echo, port: 80}]"));
    let yaml = [
        annotated("r", "max-body-size: '3'", &rules),
        annotated("invalid", "max-body-size: 10MB", &rule("invalid", TO_BACKEND)),
        backend::service("a"),
        echo::service("echo"),
    ];
    let Some(engines) = Engines::start(|port| http_listener(port) + &yaml.concat()) else { return };
    let upload = |name, body| Case::new(name, "POST", "/echo").body(body);
    engines.running.check(&[
        upload("at the limit", "123").backend_body("123"),
        upload("above it", "1234").status(413),
        Case::get("an invalid limit closes its route", "/invalid").status(500),
    ]);
    for engine in ENGINES {
        for (headers, last, status) in
            [("", "1\r\nc", 200), ("", "2\r\ncd", 413), ("upgrade: websocket\r\n", "2\r\ncd", 413)]
        {
            let mut connection =
                engines.send(engine, "POST /echo", &format!("{headers}transfer-encoding: chunked\r\n"));
            connection.send(format!("2\r\nab\r\n{last}\r\n0\r\n\r\n").as_bytes()).unwrap();
            assert_eq!(connection.receive("POST").unwrap().status, status, "{engine} {headers}");
        }
        let unfinished = engines.request(engine, "PUT /status/202", "content-length: 3\r\n");
        assert_eq!(unfinished.status, 202, "{engine}: the backend gets the head before the body");

        let mut disguised =
            engines.send(engine, "POST /echo", &(offer("websocket") + "content-length: 4\r\n"));
        disguised.send(b"1234").unwrap();
        assert_eq!(disguised.receive("POST").unwrap().status, 413, "{engine}: an upgrade with a body");

        assert_echoes(&mut open(&engines, engine, "GET", "websocket").0);
        assert_eq!(
            block_on(extended_connect(&engines, engine, "websocket")).as_deref(),
            Some(&b"ping"[..]),
            "{engine}"
        );
    }
}

#[test]
fn the_timeout_of_each_try_covers_only_the_wait_for_response_headers() {
    let retry = "retry: {numRetries: 1, retryOn: {triggers: [connect-failure, refused-stream]}, perRetry: {timeout: 1s}}";
    let Some(engines) = Engines::with_rules(&format!("{{{TO_BACKEND}}}"), &traffic_policy("r", retry)) else {
        return;
    };
    let on_engine = |engine| {
        let (mut tunnel, _) = open(&engines, engine, "GET", "websocket");
        let mut upload = engines.send(engine, "PUT /", "content-length: 2\r\n");
        upload.send(b"a").unwrap();
        let mut hanging_handshake = engines.send(engine, "GET /hang", &offer("websocket"));
        let mut hanging = engines.send(engine, "GET /hang", "");
        let mut hanging_upload = engines.send(engine, "POST /hang", "content-length: 1\r\n");
        hanging_upload.send(b"a").unwrap();

        // The others are silent meanwhile.
        assert_eq!(
            engines.request(engine, "GET /pause", "").text(),
            "ab",
            "{engine}: a pause of {SILENCE:?}"
        );

        assert_eq!(hanging.receive("GET").unwrap().status, 504, "{engine}");
        assert_eq!(hanging_upload.receive("POST").unwrap().status, 504, "{engine}");
        assert_eq!(hanging_handshake.receive("GET").unwrap().status, 504, "{engine}");
        upload.send(b"b").unwrap();
        assert!(upload.receive("PUT").unwrap().text().ends_with("\r\n\r\nab"), "{engine}");
        assert_echoes(&mut tunnel);
    };
    thread::scope(|scope| {
        for engine in ENGINES {
            scope.spawn(move || on_engine(engine));
        }
    });
}

const BROWSER: &str = "text/html,application/xhtml+xml,*/*;q=0.8";

fn page(title: &str, message: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title>\n<h1>{title}</h1>\n<p>{message}\n"
    )
}

/// Routes that fail in every way, of which `/off` has no pages. Clients choose their request IDs.
fn failing_routes() -> Option<Engines> {
    let maintenance = "filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: f}}]";
    let down = "backendRefs: [{name: down, port: 80}]";
    let rules = [
        format!("{{{TO_BACKEND}}}"),
        rule("down", down),
        rule("zero", "backendRefs: [{name: a, port: 80, weight: 0}]"),
        rule("hang", &format!("timeouts: {{request: 50ms}}, {TO_BACKEND}")),
        rule("maintenance", maintenance),
        rule("denied", &format!("filters: [{}], {TO_BACKEND}", external_auth("/status/429", ""))),
    ];
    let on = "error-pages: 'true'";
    let yaml = [
        annotated("r", on, &rules.join(", ")),
        annotated("plain", "error-pages: 'false'", &rule("off", down)),
        annotated("limited", on, &rule("limited", TO_BACKEND)),
        traffic_policy("limited", "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}"),
        annotated("custom", on, &rule("custom", down)),
        traffic_policy(
            "custom",
            "responseOverride: [{match: {statusCodes: [{value: 503}]}, response: {body: {type: Inline, inline: mine}}}]",
        ),
        manifests::policy(
            "ClientTrafficPolicy",
            "Gateway",
            "web",
            "headers: {requestID: PreserveOrGenerate}",
        ),
        "---\n{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: HTTPRouteFilter, metadata: {name: f}, \
         spec: {directResponse: {statusCode: 503, body: {type: Inline, inline: soon}}}}\n"
            .to_owned(),
        backend::service("a"),
        manifests::service("down", ports::free()),
    ];
    Engines::start(|port| http_listener(port) + &yaml.concat())
}

#[test]
fn browsers_get_a_page_for_the_proxys_own_errors_on_routes_that_ask_for_it() {
    let Some(engines) = failing_routes() else { return };
    let with_id = |name: &str, path: &str, id: &str| {
        Case::get(name, path).header("accept", BROWSER).header("x-request-id", id)
    };
    let browser = |name: &str, path: &str| with_id(name, path, "id-1");
    let has_page = |path, status, page: &str| {
        let case =
            browser(path, path).status(status).response_header("content-type", "text/html; charset=utf-8");
        case.response_body(&format!("{page}<p>Request ID: id-1"))
    };
    let unavailable = page("503 Service Unavailable", "The site is not available. Please try again later.");
    engines.running.check(&[
        has_page(
            "/close",
            502,
            &page("502 Bad Gateway", "The site did not respond properly. Please try again later."),
        ),
        has_page("/down", 503, &unavailable),
        has_page("/zero", 503, &unavailable),
        has_page(
            "/hang",
            504,
            &page("504 Gateway Timeout", "The site took too long to respond. Please try again later."),
        ),
        browser("within the limit", "/limited"),
        has_page("/limited", 429, &page("429 Too Many Requests", "Please wait a moment, then try again.")),
        with_id("markup is left out", "/down", "<script>").status(503).response_body(&unavailable),
        with_id("so is a long ID", "/down", &"a".repeat(129)).status(503).response_body(&unavailable),
        Case::new("HEAD", "HEAD", "/down")
            .header("accept", "TEXT/HTML")
            .status(503)
            .response_header("content-type", "text/html; charset=utf-8"),
        browser("a backend's error", "/status/503").status(503).response_body(""),
        browser("an authorizer's denial", "/denied").status(429).response_body(""),
        browser("a direct response", "/maintenance").status(503).response_body("soon"),
        browser("an override", "/custom").status(503).response_body("mine"),
    ]);
    for engine in Engine::ALL {
        let send = |case: Case| engines.running.send(engine, &case);
        let without_pages = send(browser("off", "/off"));
        assert!(!without_pages.text().contains("html"), "{engine:?}");
        for other in [Case::get("curl", "/down").header("accept", "*/*"), Case::get("no Accept", "/down")] {
            let response = send(other);
            assert_eq!(
                (response.status, response.header("content-type")),
                (503, without_pages.header("content-type")),
                "{engine:?}"
            );
        }
        let call = send(
            Case::new("gRPC", "POST", "/down")
                .header("accept", BROWSER)
                .header("content-type", "application/grpc")
                .body(""),
        );
        assert_eq!(
            (call.header("grpc-status"), call.head.contains("html")),
            (Some("14"), false),
            "{engine:?}"
        );
        let has_retry_after = |case| send(case).header("retry-after").is_some();
        assert_eq!(
            has_retry_after(browser("page", "/limited")),
            has_retry_after(Case::get("no page", "/limited")),
            "{engine:?}"
        );
    }
}

#[test]
fn a_redirect_keeps_the_port_offset_unless_its_host_is_foreign() {
    let offset = ports::free_offset(&[80]);
    let (http, https) = (80 + offset, 443 + offset);
    let cases = [
        ("hostname: own.test", format!("http://own.test:{http}")),
        ("hostname: own.test, scheme: https", format!("https://own.test:{https}")),
        ("hostname: own.test, scheme: https, port: 443", format!("https://own.test:{https}")),
        ("hostname: x.wild.test, scheme: https", format!("https://x.wild.test:{https}")),
        ("hostname: foreign.test", "http://foreign.test".to_owned()),
        ("hostname: foreign.test, scheme: https", "https://foreign.test".to_owned()),
        ("hostname: foreign.test, port: 81", "http://foreign.test:81".to_owned()),
    ];
    let redirect = |(index, (fields, _)): (usize, &(&str, String))| {
        rule(
            &index.to_string(),
            &format!("filters: [{{type: RequestRedirect, requestRedirect: {{{fields}}}}}]"),
        )
    };
    let with_hosts = |name, hosts: &str, rules: &str| {
        manifests::route_with_rules(name, rules).replace("rules:", &format!("hostnames: [{hosts}], rules:"))
    };
    let yaml = [
        http_listener(80),
        with_hosts("www", "a.test", &Vec::from_iter(cases.iter().enumerate().map(redirect)).join(", ")),
        with_hosts("site", "own.test, '*.wild.test'", &format!("{{{TO_BACKEND}}}")),
        backend::service("a"),
    ];
    let offset = offset.to_string();
    let options = |_| vec!["--port-offset", &offset];
    let Some(mut engines) = portcullis_e2e::Engines::start_each(&Engine::ALL, options, |_, _| yaml.concat())
    else {
        return;
    };
    engines.port = http;
    let file = engines.file(Engine::Native);
    for (index, (fields, origin)) in cases.iter().enumerate() {
        let location = format!("{origin}/{index}");
        engines.check(&[Case::get(fields, &format!("/{index}"))
            .status(302)
            .response_header("location", &location)]);
        let url = format!("http://a.test:{http}/{index}");
        let explained = program::output([
            "explain",
            &url,
            "--from",
            file.to_str().unwrap(),
            "--port-offset",
            &offset,
            "-o",
            "json",
        ]);
        let explained: serde_json::Value = serde_json::from_slice(&explained.stdout).unwrap();
        assert_eq!(explained["location"], location, "{fields}");
    }
}
