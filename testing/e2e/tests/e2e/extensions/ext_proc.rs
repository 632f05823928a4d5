//! EnvoyExtensionPolicy's `extProc`: both engines call one gRPC processor, and must give the same results.

mod processor;
mod rate_limits;

use std::sync::mpsc;
use std::time::Duration;

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Case, Engine, Engines, echo, manifests, ports};

const HEADERS: &str = "processingMode: {request: {}, response: {}}";
/// Several times the buffer limit of the tests with bodies.
const LARGE: usize = 200_000;

/// An item of `extProc`, whose timeout a loaded machine does not reach.
fn item(service: &str, settings: &str) -> String {
    let timeout = if settings.contains("messageTimeout") { "" } else { "messageTimeout: 10s, " };
    format!("{{backendRefs: [{{name: {service}, port: 80}}], {timeout}{settings}}}")
}

fn policy(route: &str, items: &[String]) -> String {
    manifests::policy("EnvoyExtensionPolicy", "HTTPRoute", route, &format!("extProc: [{}]", items.join(", ")))
}

/// A route to the echo backend, with the processor `a`.
fn processed(route: &str, settings: &str) -> String {
    manifests::route(route, "") + &policy(route, &[item("a", settings)])
}

/// A route to another backend.
fn route_to(route: &str, service: &str) -> String {
    manifests::route(route, "").replace("name: app", &format!("name: {service}"))
}

/// A backend that sends as many `x` as `x-length` asks for. With `x-chunked` it adds a trailer, or an invalid chunk.
fn download_service() -> String {
    let port = echo::spawn(|request| {
        let body = "x".repeat(request.header("x-length").map_or(3, |length| length.parse().unwrap()));
        let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
        match request.header("x-chunked").as_deref() {
            None => echo::response(200, "", &body),
            Some("invalid") => format!("{head}1\r\nx\r\n?\r\n"),
            Some(_) => format!("{head}{}", chunked(&body)),
        }
    });
    manifests::service("download", port)
}

fn chunked(body: &str) -> String {
    format!("{:x}\r\n{body}\r\n0\r\nx-sum: 7\r\n\r\n", body.len())
}

/// A GET request with instructions for the processor.
fn get(name: &str, target: &str, instructions: &str) -> Case {
    Case::get(name, target).header("x-do", instructions)
}

fn post(name: &str, target: &str, instructions: &str, body: &str) -> Case {
    Case::new(name, "POST", target).header("x-do", instructions).body(body)
}

#[test]
fn a_processor_sees_and_changes_headers() {
    let details = "processingMode: {\
        request: {attributes: [request.path, request.method, request.referer, request.size, response.code]}, \
        response: {attributes: [request.url_path, response.code, upstream.request_attempt_count]}}, \
        metadata: {accessibleNamespaces: [open, read-only], writableNamespaces: [open, write-only]}";
    let yaml = [
        processor::service("a", None) + &processor::service("b", None),
        processed("headers", HEADERS) + &processed("nothing", "") + &processed("details", details),
        processed("response", "processingMode: {response: {}}"),
        manifests::route("two", "") + &policy("two", &[item("b", HEADERS), item("a", HEADERS)]),
        route_to("down", "down")
            + &manifests::service("down", ports::free())
            + &policy("down", &[item("a", HEADERS)]),
        processed("aborted", HEADERS),
        manifests::policy(
            "BackendTrafficPolicy",
            "HTTPRoute",
            "aborted",
            "faultInjection: {abort: {httpStatus: 418}}",
        ),
        processed("envoy-only", "processingMode: {request: {attributes: [connection.id]}}"),
        processed("no-attribute", "processingMode: {request: {attributes: [request.in]}}"),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    engines.check(&header_cases());
    engines.check(&[
        get("without a mode nothing is sent", "/nothing", "request_headers=deny")
            .no_response_header("x-seen"),
        Case::get("the response alone", "/response").response_header("x-seen", "response_headers"),
        Case::get("processors run in order, and in reverse for the response", "/two")
            .backend_header("x-processors", "b,a")
            .response_header("x-processors", "a,b"),
        Case::get("a local reply is processed", "/down")
            .status(503)
            .response_header("x-pseudo-headers", "503"),
        Case::get("an attribute that is no expression closes only its route", "/no-attribute").status(500),
        Case::get("the reply of an earlier filter is processed", "/aborted")
            .status(418)
            .response_header("x-seen", "response_headers"),
        post("attributes with a value are sent", "/details?q", "", "abc")
            .backend_header(
                "x-attributes",
                r#"request.method="POST" request.path="/details?q" request.size=3"#,
            )
            .response_header(
                "x-attributes",
                r#"request.url_path="/details" response.code=200 upstream.request_attempt_count=1"#,
            ),
        get("metadata is limited by namespace", "/details", "open/a#1 read-only/b#2 write-only/c#3")
            .response_header("x-metadata", "a=1"),
    ]);
    let is_warned = |engine| engines.log(engine).contains("the native proxy has no value for connection.id");
    assert_eq!(Engine::ALL.map(is_warned), [true, false]);
}

/// A listener's filter may change the rule, so Envoy has every rule's processor in the chain of every request.
#[test]
fn behind_a_listener_filter_only_the_processor_of_the_rule_runs() {
    let yaml = [
        echo::service("app") + &processor::service("a", None) + &processor::service("b", None),
        processed("a", HEADERS) + &manifests::route("plain", ""),
        manifests::route("b", "") + &policy("b", &[item("b", HEADERS)]),
    ];
    let auth =
        "{protocol: HTTP, backendRef: {name: app, port: 80}, http: {allowedResponseHeaders: [x-none]}}";
    let filters = format!("filters: {{requests: [{{type: ExternalAuth, externalAuth: {auth}}}]}}");
    let gateway =
        |port| manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}, {filters}}}"));
    let Some(engines) =
        Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| gateway(port) + &yaml.concat())
    else {
        return;
    };
    engines.check(&[
        Case::get("the first", "/a").backend_header("x-processors", "a").response_header("x-processors", "a"),
        Case::get("the second", "/b")
            .backend_header("x-processors", "b")
            .response_header("x-processors", "b"),
        Case::get("none", "/plain").no_backend_header("x-processors").no_response_header("x-processors"),
    ]);
}

fn header_cases() -> Vec<Case> {
    let changes =
        "request_headers+set=1 request_headers,append=1 request_headers-gone response_headers-x-backend";
    let forbidden = "request_headers+host=b.test request_headers-host request_headers+:method=PUT \
        request_headers+x-envoy-a=1 request_headers+x-portcullis-a=1 request_headers+te=gzip \
        request_headers+content-length=1";
    vec![
        Case::get("both heads are sent", "/headers?q")
            .backend_header("x-pseudo-headers", "GET http a.test /headers?q")
            .response_header("x-pseudo-headers", "200")
            .response_header("x-seen", "request_headers response_headers"),
        get("request headers change", "/headers", changes.rsplit_once(' ').unwrap().0)
            .header("set", "0")
            .header("append", "0")
            .header("gone", "0")
            .backend_header("set", "1")
            .backend_header("append", "0,1")
            .no_backend_header("gone"),
        get("response headers change", "/headers", changes).no_response_header("x-backend"),
        get("the status changes", "/headers", "response_headers+:status=201").status(201),
        get("the path changes, but not the rule", "/headers", "request_headers+:path=/down?a")
            .backend_target("/down?a"),
        post("forbidden changes are ignored", "/headers", forbidden, "abc")
            .backend_header("host", "a.test")
            .no_backend_header("x-envoy-a")
            .no_backend_header("x-portcullis-a")
            .no_backend_header("te")
            .backend_body("abc"),
        post("a reply to headers replaces the body", "/headers", "request_headers>new", "old body")
            .backend_body("new"),
        get("or adds one", "/headers", "request_headers>new").backend_body("new"),
        get("or replaces the response's", "/headers", "response_headers>new").response_body("new"),
        get("an immediate response", "/headers", "request_headers=deny")
            .status(403)
            .response_header("x-why", "policy")
            .response_header("content-type", "text/plain")
            .no_response_header("x-seen")
            .response_body("denied"),
        get("replaces the backend's", "/headers", "response_headers=deny")
            .status(403)
            .no_response_header("x-backend"),
        post("and is trailers-only for gRPC", "/headers", "request_headers=deny", "")
            .header("content-type", "application/grpc")
            .response_header("grpc-status", "7")
            .response_header("grpc-message", "denied"),
        post("a mode override must be allowed", "/headers", "buffer", "abc").backend_body("abc"),
    ]
}

#[test]
fn a_failing_processor_fails_the_request_unless_the_policy_fails_open() {
    let (open, quick) = (format!("failOpen: true, {HEADERS}"), format!("messageTimeout: 100ms, {HEADERS}"));
    let (sender, observed) = mpsc::channel();
    let shadow = "shadowMode: true, processingMode: {request: {body: Streamed}, response: {}}";
    let unreachable =
        |route: &str, settings: &str| manifests::route(route, "") + &policy(route, &[item("down", settings)]);
    let yaml = [
        processor::service("a", Some(sender)) + &manifests::service("down", ports::free()),
        processed("closed", HEADERS) + &processed("open", &open) + &processed("shadow", shadow),
        processed("status", &format!("statusOnError: 422, {HEADERS}")),
        processed("quick", &quick) + &processed("quick-open", &format!("failOpen: true, {quick}")),
        processed("open-body", "failOpen: true, processingMode: {request: {body: Buffered}}"),
        unreachable("down", HEADERS) + &unreachable("down-open", &open) + &unreachable("down-shadow", shadow),
        manifests::route("missing", "") + &policy("missing", &[item("missing", HEADERS)]),
        manifests::route("missing-open", "") + &policy("missing-open", &[item("missing", &open)]),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    engines.check(&[
        get("an error", "/closed", "request_headers=fail").status(500),
        get("an error about the response", "/closed", "response_headers=fail").status(500),
        get("a reply to something else", "/closed", "request_headers=confuse").status(500),
        get("the end of the call is no error", "/closed", "request_headers=end").no_response_header("x-seen"),
        get("statusOnError", "/status", "request_headers=fail").status(422),
        get("a timeout", "/quick", "request_headers=hang").status(504),
        Case::get("an unreachable processor", "/down").status(500),
        Case::get("a Service that does not exist", "/missing").status(500),
        get("failOpen after an error", "/open", "request_headers=fail")
            .backend("app")
            .no_response_header("x-seen"),
        get("failOpen after a wrong reply", "/open", "request_headers=confuse").backend("app"),
        get("failOpen after a timeout", "/quick-open", "request_headers=hang").backend("app"),
        Case::get("failOpen if unreachable", "/down-open").backend("app"),
        Case::get("failOpen without the Service", "/missing-open").backend("app"),
        post("failOpen keeps a buffered body", "/open-body", "request_body=fail", "abc").backend_body("abc"),
        get("an invalid header never passes", "/open", r"request_headers+a=1\n2").status(500),
        post("an unreachable observer is harmless", "/down-shadow", "", "abc").backend_body("abc"),
        post("an observer's replies are ignored", "/shadow", "", "abc").backend_body("abc"),
    ]);
    for _ in Engine::ALL {
        let report = observed.recv_timeout(Duration::from_secs(10));
        assert_eq!(report.as_deref(), Ok("request_headers request_body response_headers: abc"));
    }
}

#[test]
fn a_processor_sees_and_changes_bodies() {
    let mut yaml = processor::service("a", None) + &processor::service("b", None) + &download_service();
    yaml += &manifests::policy("ClientTrafficPolicy", "Gateway", "web", "connection: {bufferLimit: 32Ki}");
    let mode = |direction, mode| format!("processingMode: {{{direction}: {{body: {mode}}}}}");
    for body in ["Buffered", "BufferedPartial", "Streamed", "FullDuplexStreamed"] {
        let (up, down) = (format!("up-{}", body.to_lowercase()), format!("down-{}", body.to_lowercase()));
        yaml += &(processed(&up, &mode("request", body)) + &route_to(&down, "download"));
        yaml += &policy(
            &down,
            &[item("a", &format!("processingMode: {{request: {{}}, response: {{body: {body}}}}}"))],
        );
    }
    let two = [item("a", &mode("request", "FullDuplexStreamed")), item("b", &mode("request", "Buffered"))];
    yaml += &(manifests::route("two", "") + &policy("two", &two));
    let overridable = "processingMode: {request: {}, response: {}, allowModeOverride: true}";
    yaml += &(processed("override", overridable) + &route_to("trailers", "download"));
    yaml += &policy("trailers", &[item("a", overridable)]);
    yaml += &manifests::service("body", echo::spawn(|request| echo::response(200, "", &request.body)));
    yaml += &route_to("mixed", "body");
    yaml += &policy("mixed", &[item("a", "processingMode: {request: {}, response: {body: Buffered}}")]);
    let Some(engines) = Engines::start(&yaml) else { return };
    engines.check(&request_body_cases());
    engines.check(&response_body_cases());
    engines.check(&false_length_cases());
    for engine in Engine::ALL {
        check_partial_bodies(&engines, engine);
        check_trailers(&engines, engine);
    }
}

fn request_body_cases() -> Vec<Case> {
    let (large, upper) = ("x".repeat(LARGE), "X".repeat(LARGE));
    let mut cases = vec![
        post(
            "Buffered, with a new length",
            "/up-buffered",
            "request_body>longer request_body+content-length=6",
            "abc",
        )
        .backend_body("longer"),
        post("Buffered beyond the limit", "/up-buffered", "", &large).status(413),
        post("BufferedPartial, with a new length", "/up-bufferedpartial", "request_body>longer", "abc")
            .backend_body("longer"),
        post("Streamed beyond the limit", "/up-streamed", "", &large).backend_body(&upper),
        post("Streamed, denied after the head has left", "/up-streamed", "request_body=deny", &large)
            .status(403),
        post("Streamed, with a failure", "/up-streamed", "request_body=fail", &large).status(500),
        post("FullDuplexStreamed", "/up-fullduplexstreamed", "", "abc").backend_body("ABC!"),
        post("FullDuplexStreamed beyond the limit", "/up-fullduplexstreamed", "", &large)
            .backend_body(&(upper + "!")),
        Case::get("FullDuplexStreamed without a body", "/up-fullduplexstreamed")
            .backend_header("x-processors", "a"),
        post("FullDuplexStreamed, denied", "/up-fullduplexstreamed", "request_body=deny", "abc").status(403),
        // Envoy forwards the request without its body.
        post("FullDuplexStreamed, cut short", "/up-fullduplexstreamed", "request_body=end", "abc")
            .only(Engine::Native)
            .status(500),
        post("a processor buffers what another streams", "/two", "", "abc").backend_body("ABC!"),
        post("a mode override", "/override", "buffer", "abc").backend_body("ABC"),
    ];
    for target in ["/up-buffered", "/up-bufferedpartial", "/up-streamed"] {
        cases.extend([
            post(&format!("{target} changes the body"), target, "", "abc").backend_body("ABC"),
            post(&format!("{target} is denied"), target, "request_body=deny", "abc").status(403),
            post(&format!("{target} skips an empty body"), target, "request_body=deny", "").backend_body(""),
        ]);
    }
    cases.push(
        post("the head waits for a buffered body", "/up-buffered", "request_body+a=1", "abc")
            .backend_header("a", "1"),
    );
    cases
}

fn response_body_cases() -> Vec<Case> {
    let large = |name, target| Case::get(name, target).header("x-length", &LARGE.to_string());
    let upper = "X".repeat(LARGE);
    let mut cases = vec![
        get(
            "Buffered, with a new length",
            "/down-buffered",
            "response_body>longer response_body+content-length=6",
        )
        .response_header("content-length", "6")
        .response_body("longer"),
        get("the head waits for a buffered body", "/down-buffered", "response_body+:status=201").status(201),
        get("a buffered response is replaced", "/down-buffered", "response_body=deny")
            .status(403)
            .response_body("denied"),
        get("or fails", "/down-buffered", "response_body=fail").status(500),
        Case::get("an error replaces a held response", "/down-buffered")
            .header("x-chunked", "invalid")
            .status(502),
        large("Buffered beyond the limit", "/down-buffered").status(500),
        large("Streamed beyond the limit", "/down-streamed").response_body(&upper),
        Case::get("FullDuplexStreamed", "/down-fullduplexstreamed").response_body("XXX!"),
        large("FullDuplexStreamed beyond the limit", "/down-fullduplexstreamed")
            .response_body(&(upper + "!")),
    ];
    for target in ["/down-buffered", "/down-bufferedpartial", "/down-streamed"] {
        cases.extend([
            Case::get(&format!("{target} changes the body"), target).response_body("XXX"),
            Case::get(&format!("{target} changes a chunked body"), target)
                .header("x-chunked", "1")
                .response_body("XXX"),
            get(&format!("{target} skips an empty body"), target, "response_body=deny")
                .header("x-length", "0"),
        ]);
    }
    cases
}

/// The backend would take the rest of a body for another request, and the client for another response.
fn false_length_cases() -> Vec<Case> {
    let (request, response) = ("request_headers+content-length=1", "response_headers+content-length=1");
    vec![
        post("a false length of a request, if the response is buffered", "/mixed", request, "abc")
            .response_body("ABC"),
        post("or the mode may be overridden", "/override", request, "abc").backend_body("abc"),
        get("of a request without a body", "/override", request).backend_body(""),
        get("of a response", "/trailers", response)
            .response_header("content-length", "3")
            .response_body("xxx"),
    ]
}

/// At least the buffer limit is processed, and the rest passes unchanged. Where it starts depends on the reads.
fn check_partial_bodies(engines: &Engines, engine: Engine) {
    const LENGTH: usize = 3 << 20; // more than Envoy reads from a backend at once
    let upload = engines.send(engine, &post("upload", "/up-bufferedpartial", "", &"x".repeat(LENGTH)));
    let download = Case::get("download", "/down-bufferedpartial").header("x-length", &LENGTH.to_string());
    for body in [echo::received(&upload).unwrap().body, engines.send(engine, &download).text()] {
        let processed = body.find('x').unwrap_or(LENGTH);
        assert!((32 << 10..LENGTH).contains(&processed), "{engine:?}: {processed} bytes were processed");
        assert!(body == "X".repeat(processed) + &"x".repeat(LENGTH - processed), "{engine:?}");
    }
}

fn check_trailers(engines: &Engines, engine: Engine) {
    // The target, the parts that are seen until the response's head, and the response's last trailer.
    for (target, seen, trailer) in [
        ("/trailers", "request_headers request_trailers response_headers", "x-saw: 7"),
        ("/down-fullduplexstreamed", "request_headers response_headers", "x-saw: 7"),
        ("/down-buffered", "request_headers response_headers", "x-sum: 7"),
        ("/down-streamed", "request_headers response_headers", "x-sum: 7"),
    ] {
        let headers = "host: a.test\r\nconnection: close\r\nx-do: trailers\r\nx-chunked: 1\r\ntransfer-encoding: chunked";
        let mut connection = Connection::open(engines.address(engine)).unwrap();
        connection
            .send(format!("POST {target} HTTP/1.1\r\n{headers}\r\n\r\n{}", chunked("abc")).as_bytes())
            .unwrap();
        let response = String::from_utf8(connection.rest().unwrap()).unwrap();
        assert!(response.contains(&format!("x-seen: {seen}\r\n")), "{engine:?}: {response}");
        assert!(response.ends_with(&format!("{trailer}\r\n\r\n")), "{engine:?}: {response}");
    }
}
