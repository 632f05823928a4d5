//! `EnvoyExtensionPolicy.spec.dynamicModule`. `testing/kit` says what the module does.

use std::fs;

use portcullis_e2e::manifests::{self, policy, route};
use portcullis_e2e::{Case, Engine, Engines, echo, program};
use portcullis_testkit::file_server::{FileServer, sha256};
use portcullis_testkit::modules::build_dynamic_module;

use super::wasm::start;

/// The route `/name`, with a policy that has this filter.
fn with_filter(name: &str, fields: &str) -> String {
    route(name, "")
        + &policy("EnvoyExtensionPolicy", "HTTPRoute", name, &format!("dynamicModule: [{{{fields}}}]"))
}

/// The Gateway, and its EnvoyProxy with these modules.
fn gateway(port: u16, modules: &str) -> String {
    gateway_with_parameters(port, &format!("dynamicModules: [{modules}]"))
}

/// The Gateway, and its EnvoyProxy with these fields.
pub(super) fn gateway_with_parameters(port: u16, fields: &str) -> String {
    let parameters = "{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: modules}";
    format!(
        "{}  infrastructure: {{parametersRef: {parameters}}}\n---\napiVersion: gateway.envoyproxy.io/v1alpha1\n\
         kind: EnvoyProxy\nmetadata: {{name: modules}}\nspec: {{{fields}}}\n",
        manifests::http_gateway(port)
    )
}

#[test]
fn registered_modules_run_and_others_close_their_rules() {
    let (folder, server) = (tempfile::tempdir().unwrap(), FileServer::start());
    let library = build_dynamic_module(folder.path());
    let remote = |name: &str, code: &[u8]| {
        let url = server.file(&format!("/{name}.so"), code);
        format!(
            "{{name: {name}, source: {{type: Remote, remote: {{url: '{url}', sha256: '{}'}}}}}}",
            sha256(code)
        )
    };
    // Envoy caches a remote module in TMPDIR by its digest, so each run has one of its own.
    let unique = [fs::read(&library).unwrap(), library.to_string_lossy().as_bytes().to_vec()].concat();
    let modules = [
        format!("{{name: local, doNotClose: true, source: {{local: {{path: '{}'}}}}}}", library.display()),
        format!("{{name: absent, source: {{local: {{path: '{}/absent.so'}}}}}}", folder.path().display()),
        remote("remote", &unique),
        remote("text", b"text"),
    ];
    let routes = [
        with_filter("local", "name: local, filterName: first, config: {a: 1}"),
        with_filter("remote", "name: remote, filterName: second, config: 2"),
        with_filter("unregistered", "name: other"),
        with_filter("absent", "name: absent"),
        with_filter("text", "name: text"),
        with_filter("unknown", "name: local, filterName: unknown"),
        route("plain", ""),
        echo::service("app"),
    ];
    let yaml = |_, port| gateway(port, &modules.join(",")) + &routes.concat();
    let Some(envoy) = Engines::start_each(&[Engine::Envoy], |_| Vec::new(), yaml) else { return };
    envoy.eventually(
        &Case::get("a remote module is downloaded", "/remote").response_header("x-module", "second 2"),
    );
    envoy.eventually(
        &Case::get("a local one is loaded", "/local").response_header("x-module", r#"first {"a":1}"#),
    );
    envoy.check(&[
        Case::get("other rules have no module", "/plain").no_response_header("x-module"),
        Case::get("the EnvoyProxy must register it", "/unregistered").status(500),
        Case::get("its file must exist", "/absent").status(500),
        Case::get("and be a library", "/text").status(500),
        Case::get("which accepts the filter", "/unknown").status(500),
    ]);
    envoy.wait_for_log(Engine::Envoy, "the Gateway's EnvoyProxy has no module other in dynamicModules");
    let _ =
        fs::remove_file(std::env::temp_dir().join(format!("envoy_dynamic_module_{}.so", sha256(&unique))));
}

/// The lines of Envoy's configuration for these manifests, without indentation.
fn translated(yaml: &str) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("manifests.yaml");
    fs::write(&file, yaml.to_owned() + &manifests::service("app", 8080)).unwrap();
    let output = program::output(["translate", "--to", "xds", file.to_str().unwrap()]);
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.trim().to_owned()).collect()
}

#[test]
fn each_flag_of_a_dynamic_module_reaches_envoy() {
    let flags = ["do_not_close: true", "load_globally: true", "terminal_filter: true"];
    for (of_module, of_filter, expected) in [
        ("", "", [false, false, false]),
        ("doNotClose: true", "", [true, false, false]),
        ("loadGlobally: true", "", [false, true, false]),
        ("", "terminalFilter: true", [false, false, true]),
    ] {
        let module = format!("{{name: m, source: {{local: {{path: /m.so}}}}, {of_module}}}");
        let lines = translated(&(gateway(80, &module) + &with_filter("a", &format!("name: m, {of_filter}"))));
        let has = |text: &str| lines.iter().any(|line| line == text);
        assert_eq!((has("filename: /m.so"), flags.map(has)), (true, expected), "{of_module}{of_filter}");
    }
}

/// The rule `/a` has a module that responds. `x-backend: auth`, from its authorization service, moves a request to an open rule.
#[test]
fn a_request_that_is_denied_or_leaves_a_rule_does_not_reach_its_module() {
    let folder = tempfile::tempdir().unwrap();
    let library = build_dynamic_module(folder.path());
    let module = format!("{{name: m, source: {{local: {{path: '{}'}}}}}}", library.display());
    let auth = "extAuth: {recomputeRoute: true, http: {backendRefs: [{name: auth, port: 80}], headersToBackend: [x-backend]}}";
    let matches = "[{path: {value: /a/moved}, headers: [{name: x-backend, value: auth}]}]";
    let yaml = [
        with_filter("a", "name: m, filterName: terminal, terminalFilter: true"),
        policy("SecurityPolicy", "HTTPRoute", "a", auth),
        with_filter("denied", "name: m, filterName: terminal, terminalFilter: true"),
        policy("SecurityPolicy", "HTTPRoute", "denied", "authorization: {defaultAction: Deny}"),
        manifests::route_with_rules(
            "open",
            &format!("{{matches: {matches}, backendRefs: [{{name: app, port: 80}}]}}"),
        ),
        echo::service("app") + &echo::service("auth"),
    ];
    let manifests = |_, port| gateway(port, &module) + &yaml.concat();
    let Some(envoy) = Engines::start_each(&[Engine::Envoy], |_| Vec::new(), manifests) else { return };
    envoy.eventually(&Case::get("a request that stays", "/a").status(201));
    envoy.check(&[
        Case::get("one that is moved", "/a/moved").status(403),
        Case::get("authorization precedes a module that responds", "/denied").status(403),
    ]);
}

#[test]
fn the_native_engine_fails_closed() {
    let native = start(Engine::Native, &with_filter("local", "name: local")).unwrap();
    native.check(&[Case::get("the rule is closed", "/local").status(500)]);
    native.wait_for_log(Engine::Native, "spec.dynamicModule[0]: only the Envoy engine loads dynamic modules");
}
