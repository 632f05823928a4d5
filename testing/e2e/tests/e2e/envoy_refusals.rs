//! Configuration that passes admission but that Envoy rejects (NACK) affects only its own object, and shows in that
//! object's status.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use portcullis_e2e::files::replace;
use portcullis_e2e::{Backend, Portcullis, TestCa, http, manifests, ports};
use portcullis_testkit::wait_within;
use rustls::{ClientConnection, StreamOwned};
use tempfile::TempDir;

/// A generous timeout.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An Envoy with a low limit on the size of regular expressions.
const STRICT: &str = "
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
const LARGE: &str = "/large/(a|b){40}";

struct World {
    folder: TempDir,
    backend: Backend,
    port: u16,
    log: PathBuf,
    program: Option<Portcullis>,
}

impl World {
    /// `None` if Envoy is unavailable and the test may be skipped.
    fn start(files: &[(&str, String)]) -> Option<World> {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let world = World { backend: Backend::named("a"), port: ports::free(), folder, log, program: None };
        fs::create_dir(world.folder.path().join("served")).unwrap();
        world.write_gateway("", "");
        files.iter().for_each(|(name, text)| world.write(name, text));
        world.run()
    }

    /// With more `settings` of the EnvoyProxy, and `more` in the list of listeners, directly after the fields of the first.
    fn write_gateway(&self, settings: &str, more: &str) {
        let listener = format!("{{name: http, protocol: HTTP, port: {}{more}}}", self.port);
        let class = "controllerName: portcullis.dev/gateway-controller";
        let named = ", parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: strict, namespace: default}";
        let gateway = manifests::gateway(&listener).replace(class, &format!("{class}{named}"));
        let service = manifests::service("a", self.backend.address.port());
        let strict = STRICT.replace("spec:\n", &format!("spec:\n  {settings}\n"));
        self.write("gateway.yaml", &format!("{strict}{gateway}{service}"));
    }

    fn run(mut self) -> Option<World> {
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

    /// 0 without a response.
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

    /// Waits for a log line that contains all these parts.
    fn logged(&self, parts: &[&str]) {
        wait_within(TIMEOUT, &format!("a log line with {parts:?}"), || {
            let log = fs::read_to_string(&self.log).unwrap();
            if log.lines().any(|line| parts.iter().all(|part| line.contains(part))) {
                Ok(())
            } else {
                Err(log)
            }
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

fn prefix(path: &str) -> String {
    format!("{{path: {{value: {path}}}}}")
}

fn expression(path: &str) -> String {
    format!("{{path: {{type: RegularExpression, value: '{path}'}}}}")
}

/// A route with one good rule, and one rule whose second match Envoy rejects.
fn poisoned() -> String {
    route("poisoned", [&prefix("/beside"), &format!("{}, {}", prefix("/plain"), expression(LARGE))])
}

fn fixed() -> String {
    route("poisoned", [&prefix("/beside"), &format!("{}, {}", prefix("/plain"), expression("/large/a+"))])
}

/// A rule whose expression Envoy rejects fails its own requests, as far as they can be identified. The rest of the
/// table keeps updating, also after a restart, and the rule serves again once it is fixed.
#[test]
fn a_rejected_rule_is_dropped_alone() {
    let Some(world) = World::start(&[("other.yaml", route("other", [&prefix("/one")]))]) else { return };
    world.wait_for_statuses([("/one", 200), ("/beside", 404)]);
    world.write("poisoned.yaml", &poisoned());
    let dropped = [("/beside", 200), ("/plain", 500), ("/large/abab", 500)];
    world.wait_for_statuses(dropped);
    world.write("other.yaml", &route("other", [&prefix("/two"), &expression("/small/[0-9]")]));
    world.wait_for_statuses([("/one", 404), ("/two", 200), ("/small/7", 200)]);
    world.wait_for_statuses(dropped);
    world.logged(&["HTTPRoute/default/poisoned", "rule 1", "max program size", LARGE]);

    let world = world.run().unwrap();
    world.wait_for_statuses(dropped);
    world.wait_for_statuses([("/two", 200), ("/small/7", 200)]);
    world.write("poisoned.yaml", &fixed());
    world.wait_for_statuses([("/beside", 200), ("/plain", 200), ("/large/aa", 200), ("/two", 200)]);
}

/// A filter that this Envoy rejects, because its translation contains a large regular expression.
const AUTH: &str =
    "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: a, port: 80}, http: {}}}";

/// The requests of a dropped rule reach no broader route. Only one that protects nothing may give up a match that would
/// otherwise close the whole host.
#[test]
fn a_dropped_rule_does_not_fall_through() {
    let Some(world) = World::start(&[("open.yaml", route("open", [&prefix("/")]))]) else { return };
    let anywhere = expression(".*(a|b){40}");
    world.write("dropped.yaml", &route("dropped", [&format!("{}, {anywhere}", expression(LARGE))]));
    world.wait_for_statuses([("/large/ab", 500), ("/largest", 200), ("/", 200)]);
    let protected =
        route("dropped", [&anywhere]).replace("backendRefs", &format!("filters: [{AUTH}], backendRefs"));
    world.write("dropped.yaml", &protected);
    world.wait_for_statuses([("/large/ab", 500), ("/largest", 500), ("/", 500)]);
}

/// No single rule is at fault, so Envoy would keep its previous table, which has no authorization.
#[test]
fn a_rejected_table_that_adds_a_protection_closes_its_listener() {
    let Some(world) = World::start(&[("open.yaml", route("open", [&prefix("/")]))]) else { return };
    world.wait_for_statuses([("/", 200)]);
    world.write_gateway("", &format!(", filters: {{requests: [{AUTH}]}}"));
    world.wait_for_statuses([("/", 500)]);
    world.logged(&["Gateway/default/web", "max program size"]);
    world.write_gateway("", "");
    world.wait_for_statuses([("/", 200)]);
}

/// Envoy would keep its previous listener, which accepts TLS 1.2. The port's other hostname is still served.
#[test]
fn a_rejected_listener_that_raises_the_minimum_tls_version_closes_that_hostname() {
    let (authority, port) = (TestCa::default(), ports::free());
    let secret = authority.issue(&["a.test", "b.test"]).secret("c");
    let files = [("open.yaml", route("open", [&prefix("/")])), ("secret.yaml", secret)];
    let Some(world) = World::start(&files) else { return };
    let listeners = |floor: &str| {
        let https = format!("protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: c}}]");
        let options = format!("options: {{portcullis.dev/minimumVersion: '{floor}'}}");
        format!(
            "}}, {{name: a, hostname: a.test, {https}, {options}}}}}, {{name: b, hostname: b.test, {https}}}"
        )
    };
    let status = |name: &'static str| {
        let tls = ClientConnection::new(authority.client(&[]), name.try_into().unwrap()).unwrap();
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()?;
        Some(http::Connection::over(StreamOwned::new(tls, stream)).get(name, "/").ok()?.status)
    };
    let wait_for_statuses = |expected: [Option<u16>; 2]| {
        wait_within(TIMEOUT, &format!("statuses {expected:?}"), || {
            if ["a.test", "b.test"].map(status) == expected {
                Ok(())
            } else {
                Err(fs::read_to_string(&world.log).unwrap())
            }
        });
    };
    world.write_gateway("", &listeners("TLSv1_2"));
    wait_for_statuses([Some(200), Some(200)]);
    world.write_gateway("telemetry: {metrics: {enableGRPCStats: true}}", &listeners("TLSv1_3"));
    wait_for_statuses([None, Some(200)]);
    world.write_gateway("", &listeners("TLSv1_3"));
    wait_for_statuses([Some(200), Some(200)]);
}

/// Each file that cannot be opened is omitted, also at startup. A condition that does not parse disables all access
/// logs.
#[test]
fn an_access_log_that_envoy_rejects_closes_no_port() {
    let Some(world) = World::start(&[("open.yaml", route("open", [&prefix("/")]))]) else { return };
    let good = world.folder.path().join("access.log");
    let logging = |paths: &[&str], matches: &str| {
        let sinks: Vec<_> =
            paths.iter().map(|path| format!("{{type: File, file: {{path: {path}}}}}")).collect();
        let setting =
            format!("format: {{type: Text, text: 'T %REQ(:PATH)%'}}, sinks: [{}]", sinks.join(", "));
        format!("telemetry: {{accessLog: {{settings: [{{{setting}, matches: [{matches}]}}]}}}}")
    };
    world.write_gateway(&logging(&["/nonexistent/one", good.to_str().unwrap(), "/nonexistent/two"], ""), "");
    let world = world.run().unwrap();
    world.wait_for_statuses([("/", 200)]);
    world.logged(&["Refused=True", "rejected an access log", "/nonexistent/one", "/nonexistent/two"]);
    assert!(good.exists());
    world.write_gateway(&logging(&[good.to_str().unwrap()], "'a ++ ('"), "");
    let world = world.run().unwrap();
    world.wait_for_statuses([("/", 200)]);
    world.logged(&["Refused=True", "rejected an access log", "a ++ ("]);
}
