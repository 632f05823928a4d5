//! `EnvoyExtensionPolicy.spec.wasm`, with modules from a mock server. `testing/kit` says what the module does.

use portcullis_e2e::manifests::{self, config_map, policy, route, secret};
use portcullis_e2e::{Case, Engine, Engines, echo};
use portcullis_testkit::TestCa;
use portcullis_testkit::file_server::{FileServer, sha256};
use portcullis_testkit::modules::WASM_FILTER;

use super::dynamic_modules::gateway_with_parameters;

/// What is logged when a rule is closed for a download that has not ended.
const PENDING: &str = "is being downloaded";

fn module(version: &str) -> Vec<u8> {
    wat::parse_str(WASM_FILTER.replace("\"v1\"", &format!("\"{version}\""))).unwrap()
}

/// The route `/name`, with a policy that has these modules.
fn with_modules(name: &str, modules: &str) -> String {
    route(name, "") + &policy("EnvoyExtensionPolicy", "HTTPRoute", name, &format!("wasm: [{modules}]"))
}

/// A module at a URL, with further fields.
fn at(url: &str, fields: &str) -> String {
    format!("{{code: {{type: HTTP, http: {{url: '{url}'}}}}, {fields}}}")
}

pub(super) fn start(engine: Engine, yaml: &str) -> Option<Engines> {
    let app = echo::service("app");
    Engines::start_each(&[engine], |_| Vec::new(), |_, port| manifests::http_gateway(port) + &app + yaml)
}

#[test]
fn modules_run_in_order_with_their_settings_and_cannot_leave_their_rule() {
    let (ca, code) = (TestCa::default(), module("v1"));
    let (server, secure) = (FileServer::start(), FileServer::start_tls(&ca.issue(&["127.0.0.1"])));
    let url = server.file("/filter.wasm", &code);
    let tls = "tls: {caCertificateRef: {kind: ConfigMap, name: ca}}";
    let verified =
        format!("url: '{}', sha256: '{}', {tls}", secure.file("/filter.wasm", &code), sha256(&code));
    let digest = server.image("team/filter", "v2", "application/wasm", &module("v2"));
    server.require("/v2/", "Bearer issued", r#"Bearer realm="/token""#);
    server.require("/token", "Basic dXNlcjpwYXNz", "Basic");
    server.file("/token", br#"{"token": "issued"}"#);
    let image = format!(
        "url: '{}/team/filter:v2', sha256: '{digest}', pullSecretRef: {{name: pull}}",
        server.address
    );
    let logins =
        format!(r#"{{"auths": {{"{}": {{"username": "user", "password": "pass"}}}}}}"#, server.address);
    let yaml = [
        with_modules(
            "all",
            &at(&url, "name: a, rootID: root, config: {a: 1}, env: {hostKeys: [CARGO_PKG_NAME]}"),
        ),
        with_modules("order", &[at(&url, "config: 2"), at(&url, "config: 1")].join(",")),
        with_modules("tls", &format!("{{code: {{type: HTTP, http: {{{verified}}}}}}}")),
        with_modules("image", &format!("{{code: {{type: Image, image: {{{image}}}}}}}")),
        with_modules("crash", &at(&url, "")),
        with_modules("open", &at(&url, "failOpen: true")),
        route("plain", ""),
        config_map("ca", &[("ca.crt", &ca.pem())]),
        secret("pull", &[(".dockerconfigjson", &logins)]),
    ];
    let Some(envoy) = start(Engine::Envoy, &yaml.concat()) else { return };
    envoy.eventually(&Case::get("Envoy has fetched the modules", "/plain"));
    assert!(!envoy.log(Engine::Envoy).contains(PENDING), "the first configuration waits for the downloads");
    envoy.check(&[
        Case::get("all settings reach the module", "/all")
            .backend_header("x-config", r#"{"a":1}"#)
            .backend_header("x-root", "root")
            .backend_header("x-env", "CARGO_PKG_NAME=portcullis-e2e"),
        Case::get("modules run in the list's order", "/order")
            .backend_header("x-config", "2,1")
            .no_backend_header("x-env"),
        Case::get("from HTTPS with a CA and a checksum", "/tls").backend_header("x-version", "v1"),
        Case::get("from a registry with a pull secret", "/image").backend_header("x-version", "v2"),
        Case::get("other rules have no module", "/plain").no_backend_header("x-version"),
        Case::get("a request may move within its rule", "/all")
            .header("x-move", "/all/b")
            .backend_target("/all/b"),
        Case::get("but not to a rule with other filters", "/all").header("x-move", "/tls").status(403),
        Case::get("nor to one without filters", "/all").header("x-move", "/plain").status(403),
        Case::get("a crash fails closed", "/crash").header("x-trap", "1").status(503),
        Case::get("unless the module fails open", "/open")
            .header("x-trap", "1")
            .no_backend_header("x-version"),
        Case::get("and harms no other policy with the same code", "/all").backend_header("x-version", "v1"),
    ]);
    envoy.eventually(&Case::get("a crashed module is restarted", "/crash").backend_header("x-version", "v1"));
    assert_eq!(server.requests().iter().filter(|target| *target == "/filter.wasm").count(), 1);
}

#[test]
fn a_policy_can_name_only_the_files_that_the_envoy_proxy_registers() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("local.wasm"), module("v1")).unwrap();
    let registered = ["local", "absent"].map(|name| {
        format!("{{name: {name}, source: {{local: {{path: '{}/{name}.wasm'}}}}}}", folder.path().display())
    });
    let routes = [
        with_modules("local", "{name: local, config: 1}"),
        with_modules("unregistered", "{name: other}"),
        with_modules("absent", "{name: absent}"),
        with_modules("absent-open", "{name: absent, failOpen: true}"),
        echo::service("app"),
    ];
    let yaml = |_, port| {
        gateway_with_parameters(port, &format!("wasmModules: [{}]", registered.join(","))) + &routes.concat()
    };
    let Some(envoy) = Engines::start_each(&[Engine::Envoy], |_| Vec::new(), yaml) else { return };
    envoy.eventually(&Case::get("a registered module runs", "/local").backend_header("x-config", "1"));
    envoy.eventually(&Case::get("a missing file closes its rule", "/absent").status(500));
    envoy.eventually(
        &Case::get("unless the module fails open", "/absent-open").no_backend_header("x-version"),
    );
    envoy.check(&[Case::get("so does an unknown name", "/unregistered").status(500)]);
    envoy.wait_for_log(Engine::Envoy, "the Gateway's EnvoyProxy has no module other in wasmModules");
}

/// The module keeps one configuration for its whole VM.
#[test]
fn only_modules_that_ask_for_it_share_a_vm() {
    let server = FileServer::start();
    let (first, second) = (server.file("/1.wasm", &module("v1")), server.file("/2.wasm", &module("v2")));
    let yaml = [
        with_modules("a", &at(&first, "config: 1, vmSharingScope: Namespace")),
        with_modules("b", &at(&first, "config: 2, vmSharingScope: Namespace")),
        with_modules("own", &at(&first, "config: 3")),
        with_modules("other-code", &at(&second, "config: 4, vmSharingScope: Namespace")),
    ];
    let Some(envoy) = start(Engine::Envoy, &yaml.concat()) else { return };
    envoy.eventually(&Case::get("by default a VM is not shared", "/own").backend_header("x-config", "3"));
    envoy.check(&[Case::get("nor with other code", "/other-code").backend_header("x-config", "4")]);
    let configs = ["/a", "/b"].map(|path| {
        let response = envoy.send(Engine::Envoy, &Case::get(path, path));
        echo::received(&response).unwrap().header("x-config").unwrap()
    });
    assert!(configs == ["1", "1"] || configs == ["2", "2"], "{configs:?}");
}

#[test]
fn a_module_that_cannot_be_downloaded_or_loaded_harms_only_its_own_rules() {
    let server = FileServer::start();
    let (url, late) = (server.file("/filter.wasm", &module("v1")), server.url("/late.wasm"));
    let other_checksum =
        format!("{{code: {{type: HTTP, http: {{url: '{url}', sha256: '{}'}}}}}}", sha256(b"other"));
    let yaml = [
        with_modules("late", &at(&late, "")),
        with_modules("absent-open", &at(&server.url("/absent.wasm"), "failOpen: true")),
        with_modules("checksum", &other_checksum),
        with_modules("refusing", &at(&url, "config: false")),
        with_modules("refusing-open", &at(&url, "config: false, failOpen: true")),
        route("before", ""),
    ];
    let Some(envoy) = start(Engine::Envoy, &yaml.concat()) else { return };
    envoy.eventually(&Case::get("Envoy has fetched the modules", "/before"));
    envoy.check(&[
        Case::get("a failed download closes its rule", "/late").status(500),
        Case::get("unless the module fails open", "/absent-open"),
        Case::get("so does a wrong checksum", "/checksum").status(500),
        Case::get("a module that refuses to start fails closed", "/refusing").status(503),
        Case::get("or open", "/refusing-open").no_backend_header("x-version"),
    ]);
    envoy.wait_for_log(
        Engine::Envoy,
        &format!("cannot download {late}: the server responded with 404 Not Found"),
    );

    // From now on Envoy rejects every route table that has the modules which refuse to start.
    envoy.replace_in_manifests("/before", "/after");
    server.file("/late.wasm", &module("v2"));
    envoy.eventually(&Case::get("other changes take effect", "/after"));
    envoy.eventually(&Case::get("a failed download is retried", "/late").backend_header("x-version", "v2"));
    envoy.check(&[
        Case::get("the rejected rule is closed", "/refusing").status(500),
        Case::get("or served without its module", "/refusing-open").no_backend_header("x-version"),
    ]);
    envoy.wait_for_log(Engine::Envoy, "Unable to create Wasm plugin");
}

#[test]
fn an_edit_waits_for_its_download_unless_it_changes_the_targets() {
    let server = FileServer::start();
    let (first, silent) = (server.file("/first.wasm", &module("v1")), server.hang("/silent.wasm"));
    let yaml = with_modules("old", &at(&first, "")) + &route("new", "") + &route("before", "");
    let Some(envoy) = start(Engine::Envoy, &yaml) else { return };
    envoy.eventually(&Case::get("the first version", "/old").backend_header("x-version", "v1"));

    envoy.replace_in_manifests(&first, &silent);
    envoy.wait_for_log(Engine::Envoy, "serving the previous version");
    envoy.replace_in_manifests("/before", "/after");
    envoy.eventually(&Case::get("other changes take effect", "/after"));
    envoy.check(&[Case::get("the working version is served", "/old").backend_header("x-version", "v1")]);

    let second = server.file("/second.wasm", &module("v2"));
    envoy.replace_in_manifests(&silent, &second);
    envoy.eventually(&Case::get("until the new one is there", "/old").backend_header("x-version", "v2"));
    assert!(!envoy.log(Engine::Envoy).contains(PENDING), "no rule was closed");

    let spec = |target, url| format!("name: {target}}}], wasm: [{}", at(url, ""));
    envoy.replace_in_manifests(&spec("old", &second), &spec("new", &silent));
    envoy.eventually(&Case::get("a pending download closes a new target", "/new").status(500));
    envoy.wait_for_log(Engine::Envoy, PENDING);
}

#[test]
fn the_pull_policy_decides_whether_an_edit_downloads_again() {
    let server = FileServer::start();
    let publish = |version| {
        ["latest", "stable"].map(|tag| server.image("filter", tag, "application/wasm", &module(version)))
    };
    let image = |name: &str, tag: &str, fields: &str| {
        let image = format!("image: {{url: '{}/filter{tag}'}}", server.address);
        with_modules(name, &format!("{{config: before, code: {{type: Image, {image}, {fields}}}}}"))
    };
    publish("v1");
    let yaml = [
        image("latest", "", ""),
        image("stable", ":stable", ""),
        image("always", ":stable", "pullPolicy: Always"),
        image("once", ":latest", "pullPolicy: IfNotPresent"),
    ];
    let Some(envoy) = start(Engine::Envoy, &yaml.concat()) else { return };
    publish("v2");
    envoy.replace_in_manifests("config: before", "config: after");
    for (path, version) in [("/latest", "v2"), ("/always", "v2"), ("/stable", "v1"), ("/once", "v1")] {
        envoy.eventually(
            &Case::get(path, path)
                .backend_header("x-config", "\"after\"")
                .backend_header("x-version", version),
        );
    }
    assert!(!envoy.log(Engine::Envoy).contains(PENDING), "the old module serves until the new one is there");
}

#[test]
fn the_native_engine_and_offline_commands_download_nothing() {
    let server = FileServer::start();
    let url = server.file("/filter.wasm", &module("v1"));
    let yaml = with_modules("closed", &at(&url, "")) + &with_modules("open", &at(&url, "failOpen: true"));
    let native = start(Engine::Native, &yaml).unwrap();
    native.check(&[Case::get("fails closed", "/closed").status(500), Case::get("or open", "/open")]);
    native.wait_for_log(Engine::Native, "spec.wasm[0]: only the Envoy engine runs Wasm modules");
    native
        .wait_for_log(Engine::Native, "spec.wasm[0] has no effect: only the Envoy engine runs Wasm modules");

    let file = native.file(Engine::Native);
    for (command, expected) in [
        (&["check", "--envoy", "--notes"][..], format!("{url} was not downloaded")),
        (&["status", "--envoy"], format!("{url} was not downloaded")),
        (&["translate", "--to", "xds"], "portcullis.v1.Modules/not-downloaded".to_owned()),
    ] {
        let output = portcullis_e2e::program::output(command.iter().copied().chain(file.to_str()));
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success() && text.contains(&expected), "{command:?}: {text}");
    }
    assert_eq!(server.requests(), [""; 0]);
}
