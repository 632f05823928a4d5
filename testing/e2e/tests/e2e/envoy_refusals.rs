//! Configuration that passes admission but that Envoy rejects (NACK) affects only its own object, and shows in that
//! object's status.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use portcullis_e2e::files::{replace, wait_for_line};
use portcullis_e2e::{Backend, Portcullis, TestCa, http, manifests, ports};
use portcullis_testkit::wait_within;
use rustls::{ClientConnection, StreamOwned};
use tempfile::TempDir;

/// A generous timeout.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An EnvoyProxy that makes Envoy reject some valid configuration: it lowers the size limit of regular expressions
/// and disables the gRPC statistics filter.
const STRICT_ENVOY_PROXY: &str = "
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: strict}
spec:
  extraArgs: [--disable-extensions, envoy.filters.http/envoy.filters.http.grpc_stats]
  bootstrap:
    type: JSONPatch
    jsonPatches:
    - {op: replace, path: /layered_runtime/layers/0/static_layer/re2.max_program_size.error_level, value: 60}
---
";

/// A regular expression over that limit.
const OVERSIZED_REGEX: &str = "/large/(a|b){40}";

/// An Envoy that serves a directory of manifests, with one HTTP listener and one backend.
struct Fixture {
    folder: TempDir,
    backend: Backend,
    port: u16,
    log: PathBuf,
    program: Option<Portcullis>,
}

impl Fixture {
    /// `None` if Envoy is unavailable and the test may be skipped.
    fn start(files: &[(&str, String)]) -> Option<Fixture> {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let fixture =
            Fixture { backend: Backend::named("a"), port: ports::free(), folder, log, program: None };
        fs::create_dir(fixture.folder.path().join("served")).unwrap();
        fixture.write_gateway("", "");
        files.iter().for_each(|(name, text)| fixture.write(name, text));
        fixture.restart()
    }

    /// Writes the Gateway, its class, its EnvoyProxy and the backend Service. `proxy_settings` is added to the
    /// EnvoyProxy's spec. `listener_suffix` is inserted before the closing brace of the `http` listener, so it can
    /// add fields or further listeners.
    fn write_gateway(&self, proxy_settings: &str, listener_suffix: &str) {
        let listener = format!("{{name: http, protocol: HTTP, port: {}{listener_suffix}}}", self.port);
        let class = "controllerName: portcullis.dev/gateway-controller";
        let parameters_ref = ", parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: strict, namespace: default}";
        let gateway = manifests::gateway(&listener).replace(class, &format!("{class}{parameters_ref}"));
        let service = manifests::service("a", self.backend.address.port());
        let envoy_proxy = STRICT_ENVOY_PROXY.replace("spec:\n", &format!("spec:\n  {proxy_settings}\n"));
        self.write("gateway.yaml", &format!("{envoy_proxy}{gateway}{service}"));
    }

    /// Starts `portcullis run --envoy`, after stopping the previous process if there is one.
    fn restart(mut self) -> Option<Fixture> {
        let envoy = portcullis_envoy::for_test()?;
        self.program = None; // frees the port for the next process
        let served = self.folder.path().join("served");
        let arguments =
            ["run", served.to_str().unwrap(), "--bind", "127.0.0.1", "--envoy", envoy.to_str().unwrap()];
        let mut program = Portcullis::begin(&self.log, arguments);
        program.wait_until_ready();
        self.program = Some(program);
        Some(self)
    }

    fn write(&self, name: &str, text: &str) {
        replace(&self.folder.path().join("served").join(name), text);
    }

    /// The status of a GET request, or 0 if there is no response.
    fn status(&self, path: &str) -> u16 {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port));
        http::get(address, "any.test", path).map_or(0, |response| response.status)
    }

    /// Waits until all paths respond with these statuses at the same time.
    fn wait_for_statuses<const N: usize>(&self, expected: [(&str, u16); N]) {
        wait_within(TIMEOUT, &format!("statuses {expected:?}"), || {
            let statuses = expected.map(|(path, _)| (path, self.status(path)));
            if statuses == expected { Ok(()) } else { Err(format!("{statuses:?}")) }
        });
    }
}

/// A route with a rule for each of these lists of matches.
fn route<const N: usize>(name: &str, rules: [&str; N]) -> String {
    let rules: String = rules
        .iter()
        .map(|matches| format!("  - {{matches: [{matches}], backendRefs: [{{name: a, port: 80}}]}}\n"))
        .collect();
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\nspec:\n  \
         parentRefs: [{{name: web}}]\n  rules:\n{rules}"
    )
}

fn prefix_match(path: &str) -> String {
    format!("{{path: {{value: {path}}}}}")
}

fn regex_match(path: &str) -> String {
    format!("{{path: {{type: RegularExpression, value: '{path}'}}}}")
}

/// A route with one good rule, and one rule whose second match Envoy rejects.
fn route_with_oversized_regex() -> String {
    route(
        "poisoned",
        [
            &prefix_match("/good-rule"),
            &format!("{}, {}", prefix_match("/plain"), regex_match(OVERSIZED_REGEX)),
        ],
    )
}

fn fixed_route() -> String {
    route(
        "poisoned",
        [&prefix_match("/good-rule"), &format!("{}, {}", prefix_match("/plain"), regex_match("/large/a+"))],
    )
}

/// If Envoy rejects a rule's regular expression, the rule's requests get 500, as far as they can be identified. The
/// rest of the route table keeps updating, also after a restart, and the rule serves again once it is fixed.
#[test]
fn a_rejected_rule_is_dropped_alone() {
    let Some(fixture) = Fixture::start(&[("other.yaml", route("other", [&prefix_match("/one")]))]) else {
        return;
    };
    fixture.wait_for_statuses([("/one", 200), ("/good-rule", 404)]);
    fixture.write("poisoned.yaml", &route_with_oversized_regex());
    let statuses_while_dropped = [("/good-rule", 200), ("/plain", 500), ("/large/abab", 500)];
    fixture.wait_for_statuses(statuses_while_dropped);
    fixture.write("other.yaml", &route("other", [&prefix_match("/two"), &regex_match("/small/[0-9]")]));
    fixture.wait_for_statuses([("/one", 404), ("/two", 200), ("/small/7", 200)]);
    fixture.wait_for_statuses(statuses_while_dropped);
    wait_for_line(
        &fixture.log,
        &["HTTPRoute/default/poisoned", "rule 1", "max program size", OVERSIZED_REGEX],
    );

    let fixture = fixture.restart().unwrap();
    fixture.wait_for_statuses(statuses_while_dropped);
    fixture.wait_for_statuses([("/two", 200), ("/small/7", 200)]);
    fixture.write("poisoned.yaml", &fixed_route());
    fixture.wait_for_statuses([("/good-rule", 200), ("/plain", 200), ("/large/aa", 200), ("/two", 200)]);
}

/// A filter that this Envoy rejects, because its translation contains a large regular expression.
const REJECTED_AUTH_FILTER: &str =
    "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: a, port: 80}, http: {}}}";

/// The requests of a dropped rule get 500 instead of reaching a broader route. If blocking a rejected match would
/// block the whole host, an unprotected rule skips that match, while a protected rule blocks the host.
#[test]
fn a_dropped_rule_does_not_fall_through() {
    let Some(fixture) = Fixture::start(&[("open.yaml", route("open", [&prefix_match("/")]))]) else { return };
    let matches_any_prefix = regex_match(".*(a|b){40}");
    fixture.write(
        "dropped.yaml",
        &route("dropped", [&format!("{}, {matches_any_prefix}", regex_match(OVERSIZED_REGEX))]),
    );
    fixture.wait_for_statuses([("/large/ab", 500), ("/largest", 200), ("/", 200)]);
    let protected = route("dropped", [&matches_any_prefix])
        .replace("backendRefs", &format!("filters: [{REJECTED_AUTH_FILTER}], backendRefs"));
    fixture.write("dropped.yaml", &protected);
    fixture.wait_for_statuses([("/large/ab", 500), ("/largest", 500), ("/", 500)]);
}

/// Envoy rejects the listener's auth filter, so no single rule is at fault. It would otherwise keep serving its
/// previous route table, which has no authorization.
#[test]
fn a_rejected_table_that_adds_a_protection_closes_its_listener() {
    let Some(fixture) = Fixture::start(&[("open.yaml", route("open", [&prefix_match("/")]))]) else { return };
    fixture.wait_for_statuses([("/", 200)]);
    fixture.write_gateway("", &format!(", filters: {{requests: [{REJECTED_AUTH_FILTER}]}}"));
    fixture.wait_for_statuses([("/", 500)]);
    wait_for_line(&fixture.log, &["Gateway/default/web", "max program size"]);
    fixture.write_gateway("", "");
    fixture.wait_for_statuses([("/", 200)]);
}

/// Envoy rejects the new listener because it uses the disabled gRPC statistics filter, and would otherwise keep the
/// previous one, which accepts TLS 1.2. The port's other hostname is still served.
#[test]
fn a_rejected_listener_that_raises_the_minimum_tls_version_closes_that_hostname() {
    let (ca, port) = (TestCa::default(), ports::free());
    let secret = ca.issue(&["a.test", "b.test"]).secret("c");
    let files = [("open.yaml", route("open", [&prefix_match("/")])), ("secret.yaml", secret)];
    let Some(fixture) = Fixture::start(&files) else { return };
    let listeners = |min_version: &str| {
        let https = format!("protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: c}}]");
        let options = format!("options: {{portcullis.dev/minimumVersion: '{min_version}'}}");
        format!(
            "}}, {{name: a, hostname: a.test, {https}, {options}}}}}, {{name: b, hostname: b.test, {https}}}"
        )
    };
    let status = |name: &'static str| {
        let tls = ClientConnection::new(ca.client(&[]), name.try_into().unwrap()).unwrap();
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()?;
        Some(http::Connection::over(StreamOwned::new(tls, stream)).get(name, "/").ok()?.status)
    };
    let wait_for_statuses = |expected: [Option<u16>; 2]| {
        wait_within(TIMEOUT, &format!("statuses {expected:?}"), || {
            if ["a.test", "b.test"].map(status) == expected {
                Ok(())
            } else {
                Err(fs::read_to_string(&fixture.log).unwrap())
            }
        });
    };
    fixture.write_gateway("", &listeners("TLSv1_2"));
    wait_for_statuses([Some(200), Some(200)]);
    fixture.write_gateway("telemetry: {metrics: {enableGRPCStats: true}}", &listeners("TLSv1_3"));
    wait_for_statuses([None, Some(200)]);
    fixture.write_gateway("", &listeners("TLSv1_3"));
    wait_for_statuses([Some(200), Some(200)]);
}

/// An access log file that cannot be opened is omitted, also at startup. A CEL condition that does not parse
/// disables all access logs.
#[test]
fn an_access_log_that_envoy_rejects_closes_no_port() {
    let Some(fixture) = Fixture::start(&[("open.yaml", route("open", [&prefix_match("/")]))]) else { return };
    let writable_log = fixture.folder.path().join("access.log");
    let access_log_settings = |paths: &[&str], matches: &str| {
        let sinks: Vec<_> =
            paths.iter().map(|path| format!("{{type: File, file: {{path: {path}}}}}")).collect();
        let setting =
            format!("format: {{type: Text, text: 'T %REQ(:PATH)%'}}, sinks: [{}]", sinks.join(", "));
        format!("telemetry: {{accessLog: {{settings: [{{{setting}, matches: [{matches}]}}]}}}}")
    };
    fixture.write_gateway(
        &access_log_settings(&["/nonexistent/one", writable_log.to_str().unwrap(), "/nonexistent/two"], ""),
        "",
    );
    let fixture = fixture.restart().unwrap();
    fixture.wait_for_statuses([("/", 200)]);
    wait_for_line(
        &fixture.log,
        &["Refused=True", "rejected an access log", "/nonexistent/one", "/nonexistent/two"],
    );
    assert!(writable_log.exists());
    fixture.write_gateway(&access_log_settings(&[writable_log.to_str().unwrap()], "'a ++ ('"), "");
    let fixture = fixture.restart().unwrap();
    fixture.wait_for_statuses([("/", 200)]);
    wait_for_line(&fixture.log, &["Refused=True", "rejected an access log", "a ++ ("]);
}
