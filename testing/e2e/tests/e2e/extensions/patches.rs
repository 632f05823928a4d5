//! EnvoyPatchPolicy with a real Envoy: patches as they are written for Envoy Gateway, and those that fail.

use std::net::{SocketAddr, TcpStream};

use portcullis_e2e::program::output;
use portcullis_e2e::{Case, Engine, Engines, TestCa, echo, http, manifests, ports};
use portcullis_testkit::wait_for;
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};

const ENABLE: &str = "--enable-envoy-patch-policy";
const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const ROUTES: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const MANAGER: &str = "/default_filter_chain/filters/0/typed_config";

fn patch(resource_type: &str, name: &str, operation: &Value) -> Value {
    json!({"type": resource_type, "name": name, "operation": operation})
}

fn add(resource_type: &str, name: &str, path: &str, value: &Value) -> Value {
    patch(resource_type, name, &json!({"op": "add", "path": path, "value": value}))
}

fn policy(name: &str, priority: i32, patches: &[Value]) -> String {
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"});
    let policy = json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1",
        "kind": "EnvoyPatchPolicy",
        "metadata": {"name": name},
        "spec": {"targetRef": target, "type": "JSONPatch", "priority": priority, "jsonPatches": patches},
    });
    format!("---\n{policy}\n")
}

/// Sets a response header on every route.
fn marker(name: &str, value: &str) -> Value {
    let header =
        json!({"header": {"key": name, "value": value}, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD"});
    add(ROUTES, "default/web/http", "/virtual_hosts/0/response_headers_to_add/-", &header)
}

/// The routes `/one` and `/two` share a backend. With the others, a virtual host would be a match tree.
fn gateway(port: u16) -> String {
    let others = (0..40).map(|number| manifests::route(&format!("other-{number}"), ""));
    let routes: String =
        ["one", "two"].map(|name| manifests::route(name, "")).into_iter().chain(others).collect();
    manifests::http_gateway(port) + &echo::service("app") + &routes
}

fn start(policies: impl Fn(u16) -> String) -> Option<Engines> {
    Engines::start_each(&[Engine::Envoy], |_| vec![ENABLE], |_, port| gateway(port) + &policies(port))
}

#[test]
fn patches_apply_by_envoy_gateways_names_and_in_order_of_priority() {
    let other_backend = echo::spawn(|_| echo::response(200, "", "added cluster"));
    let address = json!({"socket_address": {"address": "127.0.0.1", "port_value": other_backend}});
    let endpoints = json!([{"lb_endpoints": [{"endpoint": {"address": address}}]}]);
    let cluster =
        json!({"name": "added", "load_assignment": {"cluster_name": "added", "endpoints": endpoints}});
    let route = json!({"match": {"path": "/added"}, "route": {"cluster": "added"}});
    let is_404 =
        json!({"status_code_filter": {"comparison": {"value": {"default_value": 404, "runtime_key": "k"}}}});
    let replies = json!({"mappers": [{"filter": is_404, "status_code": 406}]});
    let on_two = json!({
        "op": "add",
        "jsonPath": "..routes[?(@.name=='httproute/default/two/rule/0/match/0/*')]",
        "path": "/route/host_rewrite_literal",
        "value": "patched.test",
    });
    let no_requests = json!({"thresholds": [{"max_pending_requests": 0}]});
    let Some(engines) = start(|port| {
        let patches = [
            add(LISTENER, "default/web/http", &format!("{MANAGER}/local_reply_config"), &replies),
            add(LISTENER, &format!("tcp-{port}"), &format!("{MANAGER}/via"), &json!("patched")),
            add(CLUSTER, "added", "", &cluster),
            add(ROUTES, &format!("http-{port}"), "/virtual_hosts/0/routes/0", &route),
            patch(ROUTES, "default/web/http", &on_two),
            add(CLUSTER, "httproute/default/one/rule/0", "/circuit_breakers", &no_requests),
            marker("x-last", "a"),
        ];
        policy("a", 1, &patches) + &policy("b", -1, &[marker("x-last", "b")])
    }) else {
        return;
    };
    engines.check(&[
        Case::get("a listener, by its Gateway listener's name", "/absent").status(406),
        Case::get("a listener, by its port", "/two").backend_header("via", "patched"),
        Case::get("an added route and cluster", "/added").response_body("added cluster"),
        Case::get("a route, by its name", "/two").backend_header("host", "patched.test"),
        Case::get("no other route", "/other-0").backend_header("host", "a.test"),
        Case::get("a rule's cluster", "/one").status(503),
        Case::get("not that of a rule with the same backend", "/two").backend("app"),
        Case::get("the highest priority value applies last", "/two").response_header("x-last", "a"),
    ]);
}

/// Adds a field to the first network filter of the chain with this name.
fn add_to_chain(listener: &str, chain: &str, field: &str, value: &str) -> Value {
    let json_path = format!("$.filter_chains[?(@.name=='{chain}')]");
    let path = format!("/filters/0/typed_config/{field}");
    patch(LISTENER, listener, &json!({"op": "add", "jsonPath": json_path, "path": path, "value": value}))
}

#[test]
fn patches_reach_only_the_named_https_listener_of_a_port() {
    let ca = TestCa::default();
    let header = json!({"header": {"key": "x-host", "value": "patched"}});
    let patches = [
        add(LISTENER, "default/web/z", "/filter_chains/0/filters/0/typed_config/via", &json!("by-index")),
        add_to_chain("default/web/z", "default/web/a", "via", "by-name"),
        add(ROUTES, "default/web/a", "/virtual_hosts/0/request_headers_to_add/-", &header),
    ];
    let manifests = |_, port| {
        let tls = "tls: {certificateRefs: [{name: pair}]}";
        let listeners = ["z", "a", "m"].map(|name| {
            format!("{{name: {name}, protocol: HTTPS, port: {port}, hostname: {name}.test, {tls}}}")
        });
        let secret = format!("---\n{}", ca.issue(&["z.test", "a.test", "m.test"]).secret("pair"));
        let gateway = manifests::gateway(&listeners.join(", "));
        [gateway, secret, echo::service("app"), manifests::route("one", ""), policy("p", 0, &patches)]
            .concat()
    };
    let Some(engines) = Engines::start_each(&[Engine::Envoy], |_| vec![ENABLE], manifests) else { return };
    for (host, via, marker) in [
        ("z.test", Some("by-index"), None),
        ("a.test", Some("by-name"), Some("patched")),
        ("m.test", None, None),
    ] {
        let tls = ClientConnection::new(ca.client(&[]), host.try_into().unwrap()).unwrap();
        let stream = StreamOwned::new(tls, TcpStream::connect(engines.address(Engine::Envoy)).unwrap());
        let request = echo::received(&http::Connection::over(stream).get(host, "/one").unwrap()).unwrap();
        let found = ["via", "x-host"].map(|name| request.header(name));
        assert_eq!(found.each_ref().map(Option::as_deref), [via, marker], "{host}");
    }
}

/// All routes share a backend. `unserved` loses its listener to `open`, so no cluster has its name.
#[test]
fn a_patch_of_a_tcp_routes_cluster_changes_no_other_route() {
    let route = |(name, listener)| {
        format!(
            "---\napiVersion: gateway.networking.k8s.io/v1\nkind: TCPRoute\nmetadata: {{name: {name}}}\nspec: \
             {{parentRefs: [{{name: web, sectionName: {listener}}}], rules: [{{backendRefs: [{{name: app, port: 80}}]}}]}}\n"
        )
    };
    let close = |route| {
        let no_connections = json!({"thresholds": [{"max_connections": 0}]});
        add(CLUSTER, &format!("tcproute/default/{route}/rule/-1"), "/circuit_breakers", &no_connections)
    };
    let other_port = ports::free();
    let manifests = |_, port| {
        let listeners = format!(
            "{{name: a, protocol: TCP, port: {port}}}, {{name: b, protocol: TCP, port: {other_port}}}"
        );
        let rename = add_to_chain("default/web/a", "tcproute/default/closed", "stat_prefix", "patched");
        manifests::gateway(&listeners)
            + &echo::service("app")
            + &[("closed", "a"), ("open", "b"), ("unserved", "b")].map(route).concat()
            + &policy("closed", 0, &[rename, close("closed")])
            + &policy("unserved", 0, &[close("unserved")])
    };
    let Some(engines) = Engines::start_each(&[Engine::Envoy], |_| vec![ENABLE], manifests) else { return };
    let patched = engines.address(Engine::Envoy);
    let status = |address| {
        let mut connection = http::Connection::open(address).unwrap();
        connection.get("a.test", "/").ok().map(|response| response.status)
    };
    assert_eq!([patched, SocketAddr::new(patched.ip(), other_port)].map(status), [None, Some(200)]);
    let reason =
        "Programmed=False/ResourceNotFound: no such resource: Cluster tcproute/default/unserved/rule/-1";
    wait_for(reason, || engines.log(Engine::Envoy).contains(reason).then_some(()).ok_or("it is not logged"));
}

/// Each faulty policy also has a valid patch, which must not apply. Route changes still reach Envoy.
#[test]
fn a_policy_that_envoy_rejects_is_reported_and_changes_nothing() {
    let duplicate_host = json!({"name": "again", "domains": ["*"]});
    let faults = [
        (
            "listener",
            add(LISTENER, "default/web/http", &format!("{MANAGER}/http_filters/0"), &json!({"name": "none"})),
        ),
        ("routes", add(ROUTES, "default/web/http", "/virtual_hosts/-", &duplicate_host)),
        ("cluster", add(CLUSTER, "httproute/default/one/rule/0", "/connect_timeout", &json!("0s"))),
    ];
    let faulty = faults
        .iter()
        .map(|(name, fault)| policy(name, 0, &[marker(&format!("x-{name}"), "1"), fault.clone()]));
    let policies = faulty.collect::<String>() + &policy("valid", 1, &[marker("x-valid", "1")]);
    let Some(engines) = start(|_| "# policies".to_owned()) else { return };
    engines.replace_in_manifests("# policies", &policies);
    let served = |path| {
        let case =
            Case::get("only the valid policy applies", path).backend("app").response_header("x-valid", "1");
        faults.iter().fold(case, |case, (name, _)| case.no_response_header(&format!("x-{name}")))
    };
    engines.eventually(&served("/one"));
    for (name, kind) in [("listener", "Listener"), ("routes", "Routes"), ("cluster", "Cluster")] {
        let parts = [
            format!("EnvoyPatchPolicy/default/{name}"),
            format!("Programmed=False/Invalid: Envoy rejected {kind} "),
        ];
        let is_logged =
            || engines.log(Engine::Envoy).lines().any(|line| parts.iter().all(|part| line.contains(part)));
        wait_for(&format!("a log line with {parts:?}"), || is_logged().then_some(()).ok_or("there is none"));
    }
    engines.replace_in_manifests("value: /two", "value: /moved");
    engines.eventually(&served("/moved"));
}

/// Envoy quotes the whole route table, with the credentials in it, if one field violates a constraint.
#[test]
fn a_rejection_gives_its_reason_and_quotes_no_credentials() {
    let keys = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [x-key]}]}";
    let guard = manifests::policy("SecurityPolicy", "Gateway", "web", keys)
        + &manifests::secret("keys", &[("ann", "planted-key")]);
    let Some(engines) = start(|_| format!("{guard}# policies")) else { return };
    engines.eventually(&Case::get("the key is in use", "/one").header("x-key", "planted-key"));
    let nameless = json!([{"header": {"key": "", "value": "1"}}]);
    let patch = add(ROUTES, "default/web/http", "/response_headers_to_add", &nameless);
    engines.replace_in_manifests("# policies", &policy("nameless", 0, &[patch]));
    for text in ["Programmed=False/Invalid: Envoy rejected Routes", "value length must be at least 1"] {
        engines.wait_for_log(Engine::Envoy, text);
    }
    assert!(!engines.log(Engine::Envoy).contains("planted-key"));
}

/// The conditions of each policy, as `Type=Status/Reason`, and the codes and exit code of `check`.
fn verdicts(policy: &str, options: &[&str]) -> (Vec<String>, Vec<String>, Option<i32>) {
    let file = tempfile::NamedTempFile::with_suffix(".yaml").unwrap();
    std::fs::write(&file, gateway(8080) + policy).unwrap();
    let run = |command| output([command, "-o", "json", file.path().to_str().unwrap()].iter().chain(options));
    let status: Value = serde_json::from_slice(&run("status").stdout).unwrap();
    let item =
        status["items"].as_array().unwrap().iter().find(|item| item["kind"] == "EnvoyPatchPolicy").unwrap();
    let conditions = item["status"]["ancestors"][0]["conditions"].as_array().unwrap().iter();
    let text = |one: &Value| format!("{}={}/{}", one["type"], one["status"], one["reason"]).replace('"', "");
    let check = run("check");
    let report = String::from_utf8(check.stdout).unwrap();
    let codes = ["PC0450", "PC0495", "PC0496", "PC0497"].into_iter().filter(|code| report.contains(code));
    (conditions.map(text).collect(), codes.map(str::to_owned).collect(), check.status.code())
}

#[test]
fn status_and_check_say_why_a_policy_has_no_effect() {
    let (valid, on) = (marker("x-a", "1"), &["--envoy", ENABLE][..]);
    let remove_absent = patch(LISTENER, "tcp-8080", &json!({"op": "remove", "path": "/absent"}));
    let not_programmed = |reason| format!("Accepted=True/Accepted Programmed=False/{reason}");
    for (patch, options, conditions, code, exit_code) in [
        (&valid, on, "Accepted=True/Accepted Programmed=True/Programmed".to_owned(), "", 0),
        (&valid, &["--envoy"], "Accepted=False/Disabled".to_owned(), "PC0495", 0),
        (&valid, &[ENABLE], "Accepted=False/NotEnforced".to_owned(), "PC0450", 0),
        (
            &add(LISTENER, "default/web/other", "/a", &json!(1)),
            on,
            not_programmed("ResourceNotFound"),
            "PC0496",
            1,
        ),
        (&add(LISTENER, "tcp-8080", "/no_such_field", &json!(1)), on, not_programmed("Invalid"), "PC0497", 1),
        (&add(LISTENER, "tcp-8080", "/name", &json!("renamed")), on, not_programmed("Invalid"), "PC0497", 1),
        (&remove_absent, on, not_programmed("Invalid"), "PC0497", 1),
    ] {
        let (found, codes, exit) = verdicts(&policy("p", 0, std::slice::from_ref(patch)), options);
        assert_eq!(
            (found.join(" "), codes.join(" ").as_str(), exit),
            (conditions, code, Some(exit_code)),
            "{patch}"
        );
    }
}

#[test]
fn patches_of_compressors_upgrades_and_buffer_limits_apply() {
    let zstd = "$.default_filter_chain.filters[*].typed_config.http_filters[?(@.name == \"envoy.filters.http.compressor.zstd\")].typed_config";
    let library =
        json!({"@type": "type.googleapis.com/envoy.extensions.compression.zstd.compressor.v3.Zstd"});
    let whole = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor",
        "compressor_library": {"name": "envoy.compression.zstd.compressor", "typed_config": library},
        "response_direction_config": {"remove_accept_encoding_header": true},
    });
    let operations = [
        json!({"op": "add", "jsonPath": zstd, "value": whole}),
        json!({"op": "add", "jsonPath": zstd, "path": "choose_first", "value": true}),
        json!({"op": "add", "path": format!("{MANAGER}/upgrade_configs"), "value": [{"upgrade_type": "derp"}]}),
        json!({"op": "add", "path": format!("{MANAGER}/upgrade_configs/-"), "value": {"upgrade_type": "websocket"}}),
        json!({"op": "replace", "path": "/per_connection_buffer_limit_bytes", "value": 4_194_304}),
    ];
    let mut patches = operations.map(|operation| patch(LISTENER, "default/web/http", &operation)).to_vec();
    patches.push(add(
        ROUTES,
        "default/web/http",
        "/virtual_hosts/0/routes/0/route/upgrade_configs/1",
        &json!({"upgrade_type": "derp"}),
    ));
    let codings = "compression: [{type: Brotli}, {type: Zstd}, {type: Gzip}]";
    let compression = manifests::policy("BackendTrafficPolicy", "Gateway", "web", codings);
    let Some(engines) = start(|_| policy("common", 0, &patches) + &compression) else { return };
    engines.check(&[
        Case::get("zstd wins a tie", "/one")
            .header("accept-encoding", "gzip, zstd")
            .response_header("content-encoding", "zstd"),
        Case::get("later codings still work", "/one")
            .header("accept-encoding", "gzip")
            .response_header("content-encoding", "gzip"),
        Case::get("other upgrades still pass", "/one")
            .header("connection", "upgrade")
            .header("upgrade", "other")
            .backend("app"),
    ]);
}

#[test]
fn media_types_that_a_patch_adds_replace_the_default_ones() {
    let gzip = "..[?(@.name=='envoy.filters.http.compressor.gzip')].typed_config";
    let path = "response_direction_config/common_config/content_type";
    let operation = json!({"op": "add", "jsonPath": gzip, "path": path, "value": ["image/bmp"]});
    let compression =
        manifests::policy("BackendTrafficPolicy", "Gateway", "web", "compression: [{type: Gzip}]");
    let patches = [patch(LISTENER, "default/web/http", &operation)];
    let with_type = |name: &str, media_type: &str| {
        let modifier =
            format!("responseHeaderModifier: {{set: [{{name: content-type, value: {media_type}}}]}}");
        manifests::route(name, &format!("filters: [{{type: ResponseHeaderModifier, {modifier}}}]"))
    };
    let routes = with_type("page", "text/html") + &with_type("image", "image/bmp");
    let Some(engines) = start(|_| policy("types", 0, &patches) + &compression + &routes) else { return };
    let get = |name, path| Case::get(name, path).header("accept-encoding", "gzip");
    engines.check(&[
        get("a default type", "/page").no_response_header("content-encoding"),
        get("the patch's type", "/image").response_header("content-encoding", "gzip"),
    ]);
}

#[test]
fn natively_a_patch_that_asks_for_what_already_happens_is_a_note() {
    let choose = |coding| json!({"op": "add", "jsonPath": format!("..[?(@.name=='envoy.filters.http.compressor.{coding}')].typed_config"), "path": "choose_first", "value": true});
    let upgrade =
        |value| json!({"op": "add", "path": format!("{MANAGER}/upgrade_configs/-"), "value": value});
    let compression = manifests::policy(
        "BackendTrafficPolicy",
        "Gateway",
        "web",
        "compression: [{type: Zstd}, {type: Gzip}]",
    );
    for (operation, expected) in [
        (choose("zstd"), "PC0498"),
        (choose("gzip"), "PC0450"),
        (upgrade(json!({"upgrade_type": "derp"})), "PC0498"),
        (upgrade(json!({"upgrade_type": "CONNECT"})), "PC0450"),
        (upgrade(json!({"upgrade_type": "websocket", "enabled": false})), "PC0450"),
    ] {
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        let policy = policy("p", 0, &[patch(LISTENER, "default/web/http", &operation)]);
        std::fs::write(&file, manifests::http_gateway(80) + &compression + &policy).unwrap();
        let text =
            String::from_utf8(output(["check", "--notes", file.path().to_str().unwrap()]).stdout).unwrap();
        let found: Vec<_> = ["PC0450", "PC0498"].into_iter().filter(|code| text.contains(code)).collect();
        assert_eq!(found, [expected], "{operation}");
    }
}
