//! The exact responses and diagnostics of the commonest mistakes, on both engines.

use std::path::Path;

use portcullis_e2e::{Backend, manifests, ports, program};
use portcullis_testkit::wait_for;

use crate::fail_closed::engines::RunningGateway;
use crate::fail_closed::world::Probe;

const ROUTE: &str = "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: NAME}
spec:
  parentRefs: [{name: site}]
  rules: [{matches: [{path: {value: /NAME}}], backendRefs: [{name: app, port: 80}], FILTERS}]
";
const POLICY: &str = "---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: nobody}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: NAME}]
  authorization: {defaultAction: Deny}
";
const AUTH: &str =
    "[{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: app, port: 80}, http: HTTP_}}]";

/// A Gateway `site` whose open route takes every path.
fn site(port: u16, backend: &Backend) -> String {
    let gateway = manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}"));
    let gateway = gateway.replace("{name: web}", "{name: site}").replace("portcullis}", "site}");
    let open = route("open", "filters: []").replace("/open", "/") + &route("existing", "filters: []");
    let service = manifests::service("app", backend.address.port());
    format!("---\n{}{open}{service}", gateway.replace("ClassName: portcullis", "ClassName: site"))
}

fn route(name: &str, filters: &str) -> String {
    ROUTE.replace("NAME", name).replace("FILTERS", filters)
}

/// Each case is a path, manifests that try to protect it but have a mistake, and the code that `check` reports.
fn mistakes() -> [(&'static str, String, &'static str); 8] {
    let under_policy =
        |name| route(name, "filters: []") + &POLICY.replace("NAME", name).replace("nobody", name);
    let invalid = AUTH.replace("HTTP_", "{allowedHeaders: [x y]}");
    let protected = |name| route(name, &format!("filters: {}", AUTH.replace("HTTP_", "{}")));
    [
        ("/indented", under_policy("indented").replace("  authorization", "authorization"), "PC0254"),
        ("/policy", under_policy("policy") + "  basicAuth: {users: {name: absent}}\n", "PC0510"),
        ("/kind", under_policy("kind").replace("SecurityPolicy", "SecurityPolcy"), "PC0247"),
        ("/invalid", route("invalid", &format!("filters: {invalid}")), "PC0410"),
        ("/misspelt", route("misspelt", &format!("filter: {}", AUTH.replace("HTTP_", "{}"))), "PC0254"),
        ("/parent", protected("parent").replace("parentRefs", "parentRef"), "PC0254"),
        ("/existing", POLICY.replace("NAME", "existing") + "  authorization: {}\n", "PC0104"),
        ("/existing", POLICY.replace("NAME", "existing") + "---\nbroken: [\n", "PC0104"),
    ]
}

/// Adds and removes each mistake: its path must get 500 rather than reach the open route, which keeps working.
fn added_by_a_reload(envoy: Option<&Path>) {
    let (mut running, backend, port) = (RunningGateway::start(envoy), Backend::named("app"), ports::free());
    running.serve(&site(port, &backend));
    let status = |path| {
        let probe = Probe { port, is_tls: false, host: "a.test", path, needs_backend_tls13: false };
        running.send(&probe).map(|response| response.status).ok()
    };
    wait_for("the open route", || status("/") == Some(200));
    for (path, text, _) in mistakes() {
        running.write("added.yaml", &text);
        wait_for(path, || status(path) == Some(500));
        assert_eq!(status("/"), Some(200), "{path}");
        running.write("added.yaml", "");
        wait_for(path, || status(path) == Some(200));
    }
}

#[test]
fn a_protected_route_with_a_mistake_responds_with_500_natively() {
    added_by_a_reload(None);
}

#[test]
fn a_protected_route_with_a_mistake_responds_with_500_on_envoy() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    added_by_a_reload(Some(&envoy));
}

#[test]
fn check_fails_with_the_code_of_each_mistake() {
    let (folder, backend) = (tempfile::tempdir().unwrap(), Backend::named("app"));
    std::fs::write(folder.path().join("site.yaml"), site(80, &backend)).unwrap();
    for (path, text, code) in mistakes() {
        std::fs::write(folder.path().join("added.yaml"), text).unwrap();
        let output = program::output(["check", "-o", "json", folder.path().to_str().unwrap()]);
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let errors =
            report["diagnostics"].as_array().unwrap().iter().filter(|found| found["severity"] == "error");
        let codes: Vec<&str> = errors.map(|found| found["code"].as_str().unwrap()).collect();
        assert_eq!((output.status.code(), codes), (Some(1), vec![code]), "{path}");
    }
}
