//! InferencePools: both engines call one endpoint picker, and must give the same results.

mod picker;
mod streams;

use std::collections::BTreeSet;
use std::io::Read;
use std::net::{Ipv6Addr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use portcullis_e2e::{Case, CertAndKey, Engine, Engines, TestCa, echo, manifests, ports};

use self::picker::{CallEvent, DESTINATION, Picker};

const FAIL_OPEN: &str = "FailOpen";
const FAIL_CLOSE: &str = "FailClose";
const H2C: &str = "appProtocol: kubernetes.io/h2c";

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// A pool with one pod on loopback, which has these ports.
fn pool(name: &str, ports: &[u16], picker: &str, failure_mode: &str) -> String {
    let ports: Vec<String> = ports.iter().map(|port| format!("{{number: {port}}}")).collect();
    format!(
        "---
apiVersion: v1
kind: Pod
metadata: {{name: {name}, labels: {{app: {name}}}}}
status: {{podIP: '127.0.0.1', conditions: [{{type: Ready, status: 'True'}}]}}
---
apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata: {{name: {name}}}
spec:
  selector: {{matchLabels: {{app: {name}}}}}
  targetPorts: [{}]
  endpointPickerRef: {{name: {picker}, port: {{number: 80}}, failureMode: {failure_mode}}}
",
        ports.join(", ")
    )
}

fn pool_reference(name: &str) -> String {
    format!("{{group: inference.networking.k8s.io, kind: InferencePool, name: {name}}}")
}

/// A route that sends the prefix `/name` to a pool. `fields` are further fields of its rule.
fn route(name: &str, pool: &str, fields: &str) -> String {
    manifests::route(name, fields).replace("{name: app, port: 80}", &pool_reference(pool))
}

/// A [`pool`] and its [`route`].
fn routed_pool(name: &str, ports: &[u16], picker: &str, failure_mode: &str) -> String {
    pool(name, ports, picker, failure_mode) + &route(name, name, "")
}

/// The Service of a picker without TLS.
fn picker_service(name: &str, port: u16) -> String {
    manifests::service(name, port).replace("{port: 80}", &format!("{{port: 80, {H2C}}}"))
}

/// Responds with the request, and with the status that `x-NAME` asks for.
fn respond(name: &str, request: &echo::Request) -> String {
    let status = request.header(&format!("x-{name}")).map_or(200, |status| status.parse().unwrap());
    let headers = format!("{}: {name}\r\n", echo::BACKEND_HEADER);
    echo::response(status, &headers, &format!("{}\r\n\r\n{}", request.head, request.body))
}

fn model_server(name: &'static str) -> u16 {
    echo::spawn(move |request| respond(name, request))
}

fn list(ports: &[u16]) -> String {
    ports.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
}

/// A request with a body, for which the picker lists these ports.
fn prompt(name: &str, target: &str, ports: &[u16]) -> Case {
    Case::new(name, "POST", target).header("x-pick", &list(ports)).body("prompt")
}

/// The reason codes that the native proxy has counted for pickers.
fn picker_reasons(engines: &Engines) -> String {
    let metrics = engines.process(Engine::Native).admin_get("/metrics").unwrap().text();
    let counted = metrics.lines().filter(|line| !line.ends_with(" 0"));
    let reasons: BTreeSet<&str> =
        counted.filter_map(|line| line.split('"').find(|value| value.starts_with("picker_"))).collect();
    Vec::from_iter(reasons).join(" ")
}

#[test]
fn the_picker_chooses_the_endpoint() {
    let [a, b, outside] = ["a", "b", "outside"].map(model_server);
    let yaml = [
        picker_service("picker", Picker::start("picker").port()),
        routed_pool("closed", &[a, b], "picker", FAIL_CLOSE),
        routed_pool("open", &[a], "picker", FAIL_OPEN),
        manifests::route("other", ""),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let closed = |name, ports: &[u16]| prompt(name, "/closed", ports);
    engines.eventually(&prompt("the picker is healthy", "/open", &[a]).backend_header("x-picker", "picker"));
    engines.check(&[
        closed("one endpoint", &[a])
            .backend("a")
            .backend_body("prompt")
            .response_header("x-served", &list(&[a])),
        closed("another", &[b]).backend("b").backend_header(DESTINATION, &list(&[b])),
        closed("the first of a list", &[b, a]).backend("b").response_header("x-served", &list(&[b])),
        closed("in the header alone", &[b]).header("x-do", "header").backend("b"),
        closed("in the metadata alone", &[b]).header("x-do", "metadata").backend("b"),
        Case::get("without a body", "/closed").header("x-pick", &list(&[b])).backend("b"),
        closed("an address outside the pool is skipped", &[outside, b]).backend("b"),
        closed("FailClose needs a listed endpoint", &[outside]).status(503),
        closed("and a list", &[]).status(503),
        prompt("FailOpen does not", "/open", &[outside])
            .backend("a")
            .response_header("x-served", &list(&[a])),
        prompt("nor a list", "/open", &[]).backend_header("x-picker", "picker").backend_body("prompt"),
        closed("a client's header is not the picker's", &[b])
            .header(DESTINATION, &list(&[a]))
            .header("x-do", "metadata")
            .backend("b")
            .backend_header("x-sent-destination", "[]")
            .backend_header(DESTINATION, &list(&[b])),
        closed("even if that lists nothing", &[]).header(DESTINATION, &list(&[a])).status(503),
        closed("an immediate response", &[a])
            .header("x-do", "request=shed")
            .status(429)
            .response_body("saturated"),
        closed("the picker cannot move the request", &[a])
            .header("x-do", ":path:=/other host:=b.test :authority:=b.test x-model:=large")
            .backend("a")
            .backend_target("/closed")
            .backend_header("host", "a.test")
            .backend_header("x-model", "large"),
    ]);
    assert_eq!(picker_reasons(&engines), "picker_no_endpoint picker_response");
}

#[test]
fn an_ipv6_endpoint_is_listed_in_brackets() {
    let ports = ["a", "b"].map(|name| {
        let listener = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                thread::spawn(move || echo::serve(socket, |request| respond(name, request)));
            }
        });
        port
    });
    let yaml = picker_service("picker", Picker::start("picker").port())
        + &routed_pool("pool", &ports, "picker", FAIL_CLOSE).replace("127.0.0.1", "::1");
    let Some(engines) = Engines::start(&yaml) else { return };
    let [a, b] = ports.map(|port| format!("[::1]:{port}"));
    let case = Case::get("the first", "/pool").header("x-pick", &format!("{b}, {a}"));
    engines.check(&[case.backend("b").response_header("x-served", &b)]);
}

#[test]
fn retries_go_down_the_list() {
    let [a, b, c] = ["a", "b", "c"].map(model_server);
    let down = ports::free();
    let retry = "retry: {attempts: 2, codes: [500], backoff: 1ms}";
    let yaml = [
        picker_service("picker", Picker::start("picker").port()),
        routed_pool("pool", &[a, b, c, down], "picker", FAIL_CLOSE) + &route("retried", "pool", retry),
        pool("open", &[a, b], "picker", FAIL_OPEN) + &route("open", "open", retry),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    engines.eventually(&prompt("the picker is healthy", "/open", &[a]).backend_header("x-picker", "picker"));
    engines.check(&[
        prompt("after a refused connection", "/pool", &[down, c, a])
            .backend("c")
            .backend_body("prompt")
            .response_header("x-served", &list(&[c])),
        prompt("after statuses", "/retried", &[c, a, b])
            .header("x-c", "500")
            .header("x-a", "500")
            .backend("b")
            .backend_body("prompt")
            .response_header("x-served", &list(&[b])),
        prompt("FailClose stays within the list", "/retried", &[b])
            .header("x-b", "500")
            .status(500)
            .backend("b"),
        prompt("FailOpen leaves it", "/open", &[b]).header("x-b", "500").backend("a"),
    ]);
}

/// Envoy does not consider the health of an endpoint that a request names.
#[test]
fn the_native_proxy_skips_an_unhealthy_endpoint() {
    let sick = echo::spawn(|_| echo::response(500, "", ""));
    let a = model_server("a");
    let check = "healthCheck: {panicThreshold: 0, active: {type: HTTP, http: {path: /}, interval: 100ms, \
                 unhealthyThreshold: 1}}";
    let yaml = [
        picker_service("picker", Picker::start("picker").port()),
        routed_pool("pool", &[sick, a], "picker", FAIL_CLOSE),
        manifests::policy("BackendTrafficPolicy", "HTTPRoute", "pool", check),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let case = |name| prompt(name, "/pool", &[sick, a]);
    engines.eventually(&case("the next is used").only(Engine::Native).backend("a"));
    engines.check(&[case("the first is used").only(Engine::Envoy).status(500)]);
}

#[test]
fn the_failure_mode_decides_when_the_picker_fails() {
    let [a, b] = ["a", "b"].map(model_server);
    let yaml = [
        picker_service("picker", Picker::start("picker").port()) + &picker_service("down", ports::free()),
        routed_pool("closed", &[a], "picker", FAIL_CLOSE) + &routed_pool("open", &[a], "picker", FAIL_OPEN),
        routed_pool("down-closed", &[a], "down", FAIL_CLOSE),
        routed_pool("down-open", &[a, b], "down", FAIL_OPEN),
        route("limited", "closed", "timeouts: {request: 200ms}"),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let large = "0123456789".repeat(100_000);
    let failing = |name, target, instruction| {
        Case::new(name, "POST", target).header("x-pick", &list(&[a])).header("x-do", instruction).body(&large)
    };
    engines.eventually(&prompt("the picker is healthy", "/open", &[a]).backend_header("x-picker", "picker"));
    engines.check(&[
        prompt("FailClose, unreachable", "/down-closed", &[a]).status(503),
        failing("FailClose, an error", "/closed", "request=fail").status(503),
        failing("FailClose, no reply", "/closed", "request=end").status(503),
        prompt("FailClose, an error for the response", "/closed", &[a])
            .header("x-do", "response=fail")
            .status(503),
        prompt("silence", "/limited", &[a]).header("x-do", "request=hang").status(504),
        prompt("a picker may ignore the response", "/closed", &[a])
            .header("x-do", "response=end")
            .only(Engine::Native)
            .backend_body("prompt"),
        prompt("FailOpen, unreachable", "/down-open", &[a]).backend_body("prompt"),
        Case::get("FailOpen, an error without a body", "/open").header("x-do", "request=fail").backend("a"),
    ]);
    for instruction in ["request=fail", "request=end", "response=fail", "token=fail"] {
        engines
            .check(&[failing(instruction, "/open", instruction).only(Engine::Native).backend_body(&large)]);
    }
    for instruction in ["request=fail", "request=end"] {
        engines.check(&[failing(instruction, "/open", instruction).only(Engine::Envoy).status(503)]);
    }
    let forged = prompt("a client's header", "/down-open", &[]).header(DESTINATION, &list(&[b]));
    engines.eventually(&forged.backend("a").no_backend_header(DESTINATION));
    assert_eq!(picker_reasons(&engines), "picker_failed picker_skipped picker_timeout");
}

#[test]
fn the_picker_is_called_over_tls_unless_its_port_is_h2c() {
    let (a, picker, ca) = (model_server("a"), Picker::start("picker"), TestCa::default());
    let self_signed = picker.tls_port(&CertAndKey::self_signed(&["picker.test"]));
    let issued = picker.tls_port(&ca.issue(&["picker.test"]));
    let services = [
        manifests::service("unverified", self_signed),
        manifests::tls_service("verified", issued, "picker.test", &ca),
        manifests::tls_service("forged", self_signed, "picker.test", &ca),
    ];
    let pools = ["unverified", "verified", "forged"].map(|name| routed_pool(name, &[a], name, FAIL_CLOSE));
    let Some(engines) = Engines::start(&(services.concat() + &pools.concat())) else { return };
    engines.check(&[
        prompt("any certificate by default", "/unverified", &[a]).backend("a"),
        prompt("that of a BackendTLSPolicy", "/verified", &[a]).backend("a"),
        prompt("and then no other", "/forged", &[a]).status(503),
    ]);
}

/// Behind a listener's filter, Envoy has the pickers' filters in the chain of every request.
#[test]
fn only_the_picker_of_the_chosen_backend_is_called() {
    let auth =
        "{protocol: HTTP, backendRef: {name: app, port: 80}, http: {allowedResponseHeaders: [x-none]}}";
    let listener_filter = format!("filters: {{requests: [{{type: ExternalAuth, externalAuth: {auth}}}]}}");
    for filters in ["", &listener_filter] {
        let [a, b] = ["a", "b"].map(model_server);
        let [first, second, guarded] = ["first", "second", "guarded"].map(Picker::start);
        let references = format!("{}, {}, {{name: app, port: 80}}", pool_reference("a"), pool_reference("b"));
        let yaml = [
            echo::service("app") + &picker_service("guarded", guarded.port()),
            picker_service("first", first.port()) + &picker_service("second", second.port()),
            pool("a", &[a], "first", FAIL_CLOSE) + &pool("b", &[b], "second", FAIL_CLOSE),
            manifests::route("split", "").replace("{name: app, port: 80}", &references),
            routed_pool("denied", &[a], "guarded", FAIL_CLOSE),
            manifests::policy(
                "SecurityPolicy",
                "HTTPRoute",
                "denied",
                "authorization: {defaultAction: Deny}",
            ),
        ];
        let gateway =
            |port| manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}, {filters}}}"));
        let started =
            Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| gateway(port) + &yaml.concat());
        let Some(engines) = started else { return };
        engines.check(&[prompt("a denied request", "/denied", &[a]).status(403)]);
        for engine in Engine::ALL {
            let outcome = |_| {
                let response = engines.send(engine, &prompt("a split", "/split", &[a, b]));
                let picker = echo::received(&response).unwrap().header("x-picker").unwrap_or_default();
                format!("{}:{picker}", response.header(echo::BACKEND_HEADER).unwrap())
            };
            let outcomes: BTreeSet<String> = (0..60).map(outcome).collect();
            assert_eq!(Vec::from_iter(outcomes), ["a:first", "app:", "b:second"], "{engine:?}");
        }
        assert_eq!(guarded.events.try_recv().ok(), None::<CallEvent>);
    }
}

#[test]
fn the_pickers_only_choice_is_used_although_it_is_ejected() {
    let is_broken = Arc::new(AtomicBool::new(true));
    let closes = Arc::clone(&is_broken);
    let flaky = portcullis_testkit::backend::spawn(move |mut socket| {
        if closes.load(Ordering::Relaxed) {
            let _ = socket.read(&mut [0]);
        } else {
            echo::serve(socket, |request| respond("flaky", request));
        }
    })
    .port();
    let yaml = picker_service("picker", Picker::start("picker").port())
        + &routed_pool("pool", &[flaky, model_server("b")], "picker", FAIL_CLOSE);
    let Some(engines) = Engines::start(&yaml) else { return };
    for _ in 0..5 {
        engines.check(&[prompt("a failure", "/pool", &[flaky]).status(502)]);
    }
    engines.wait_for_log(Engine::Native, "ejected an endpoint");
    is_broken.store(false, Ordering::Relaxed);
    engines.check(&[prompt("it has recovered", "/pool", &[flaky]).backend("flaky")]);
}

#[test]
fn an_annotation_gives_tls_to_a_picker_whose_service_says_h2c() {
    let server = model_server("a");
    let picker = Picker::start("picker");
    let with_tls = |name, picker| {
        let annotated = "InferencePool\nmetadata: {annotations: {portcullis.dev/picker-tls: 'true'}, ";
        routed_pool(name, &[server], picker, FAIL_CLOSE).replace("InferencePool\nmetadata: {", annotated)
    };
    let yaml = [
        picker_service("tls", picker.tls_port(&CertAndKey::self_signed(&["picker.test"]))),
        picker_service("plaintext", picker.port()),
        with_tls("right", "tls"),
        with_tls("wrong", "plaintext"),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    engines.check(&[
        prompt("over TLS", "/right", &[server]).backend_header("x-picker", "picker"),
        prompt("never in plaintext", "/wrong", &[server]).status(503),
    ]);
}
