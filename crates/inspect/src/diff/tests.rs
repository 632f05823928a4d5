mod beyond_samples;
mod every_field;
mod gate;
mod groups;
mod pools;
mod protections;
mod restrictions;
mod settings;

use std::collections::BTreeSet;

use portcullis_resolution_testing::universe::runner_for;
use portcullis_workspace::random;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::*;
use crate::trace::{Detail, Explainer, RequestQuery};

const API: &str = "gateway.networking.k8s.io/v1";

fn object(api: &str, kind: &str, name: &str, spec: Value) -> Value {
    let mut object = json!({"apiVersion": api, "kind": kind, "metadata": {"name": name}});
    object["spec"] = spec;
    object
}

fn gateway(name: &str, listeners: &Value) -> Value {
    object(API, "Gateway", name, json!({"gatewayClassName": "portcullis", "listeners": listeners}))
}

fn route(name: &str, hostnames: &[&str], matches: &[(Value, &str)]) -> Value {
    let rule = |(matched, backend): &(Value, &str)| json!({"matches": [matched], "backendRefs": [{"name": backend, "port": 80}]});
    let rules: Vec<Value> = matches.iter().map(rule).collect();
    object(
        API,
        "HTTPRoute",
        name,
        json!({"parentRefs": [{"name": "gw"}], "hostnames": hostnames, "rules": rules}),
    )
}

fn prefix(path: &str) -> Value {
    json!({"path": {"value": path}})
}

fn regex(pattern: &str) -> Value {
    json!({"path": {"type": "RegularExpression", "value": pattern}})
}

fn guard(name: &str, route: &str) -> Value {
    let rule = json!({"action": "Allow", "principal": {"clientCIDRs": ["192.0.2.0/24"]}});
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route});
    let spec = json!({"targetRefs": [target], "authorization": {"defaultAction": "Deny", "rules": [rule]}});
    object("gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", name, spec)
}

/// With the Services `a`, `b` and `c`, and an HTTP Gateway `gw` unless there is one.
fn manifests(objects: &[Value]) -> String {
    let class = object(
        API,
        "GatewayClass",
        "portcullis",
        json!({"controllerName": "portcullis.dev/gateway-controller"}),
    );
    let services =
        ["a", "b", "c"].map(|name| object("v1", "Service", name, json!({"ports": [{"port": 80}]})));
    let default = gateway("gw", &json!([{"name": "http", "port": 80, "protocol": "HTTP"}]));
    let default = objects.iter().all(|object| object["kind"] != "Gateway").then_some(default);
    let all = [class].into_iter().chain(services).chain(default).chain(objects.iter().cloned());
    all.map(|object| object.to_string()).collect::<Vec<_>>().join("\n---\n")
}

fn configuration(objects: &[Value]) -> Configuration {
    let configuration = Configuration::of(&manifests(objects));
    assert_eq!(configuration.errors(), []);
    configuration
}

/// The kind and the sample of each change.
fn changes(old: &[Value], new: &[Value]) -> Vec<String> {
    let diff = Diff::between(&configuration(old), &configuration(new));
    let of_change = |change: &Change| -> Vec<String> {
        change
            .requests
            .iter()
            .map(|requests| format!("{:?} {}", change.difference.kind, requests.sample))
            .collect()
    };
    diff.changes
        .iter()
        .flat_map(of_change)
        .chain(diff.may_change.iter().map(|rule| format!("May {}", rule.source.object)))
        .collect()
}

#[test]
fn a_protection_is_lost_between_an_http_route_and_a_tcp_route() {
    let spec =
        json!({"parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": [{"name": "a", "port": 80}]}]});
    let listeners = json!([{"name": "tcp", "port": 80, "protocol": "TCP"}]);
    let tcp = vec![gateway("gw", &listeners), object(API, "TCPRoute", "r", spec)];
    let http = vec![route("r", &["x.test"], &[(prefix("/"), "a")])];
    let guarded = |objects: &[Value], kind: &str| {
        let mut policy = guard("p", "r");
        policy["spec"]["targetRefs"][0]["kind"] = json!(kind);
        [objects, &[policy]].concat()
    };
    let (guarded_tcp, guarded_http) = (guarded(&tcp, "TCPRoute"), guarded(&http, "HTTPRoute"));
    for (case, old, new, is_lost) in [
        ("to TCP", &guarded_http, &tcp, true),
        ("to HTTP", &guarded_tcp, &http, true),
        ("kept on TCP", &guarded_http, &guarded_tcp, false),
        ("kept on HTTP", &guarded_tcp, &guarded_http, false),
        ("never had", &http, &tcp, false),
    ] {
        let mut lost = changes(old, new);
        lost.retain(|change| change.starts_with("LostProtection"));
        assert_eq!(lost, Vec::from_iter(is_lost.then_some("LostProtection GET http://x.test/")), "{case}");
    }
}

#[test]
fn a_udp_route_loses_a_protection_with_its_policy() {
    let spec =
        json!({"parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": [{"name": "a", "port": 80}]}]});
    let listeners = json!([{"name": "udp", "port": 53, "protocol": "UDP"}]);
    let open = vec![gateway("gw", &listeners), object(API, "UDPRoute", "r", spec)];
    let mut policy = guard("p", "r");
    policy["spec"]["targetRefs"][0]["kind"] = json!("UDPRoute");
    let guarded = [&open[..], &[policy]].concat();
    let is_lost = |old, new| Diff::between(&configuration(old), &configuration(new)).loses_protection();
    assert_eq!([is_lost(&guarded, &open), is_lost(&open, &guarded)], [true, false]);
}

#[test]
fn renaming_reordering_and_splitting_change_nothing() {
    let (one, two) = ((regex("/v[0-9]+"), "a"), (regex("/img/.*"), "b"));
    let old = [route("r", &["x.test"], &[one.clone(), two.clone()]), guard("p", "r")];
    let new =
        [route("z", &["x.test"], &[one]), route("y", &["x.test"], &[two]), guard("q", "y"), guard("o", "z")];
    let renamed = serde_json::to_string(&new).unwrap().replace("\"gw\"", "\"edge\"");
    let mut new: Vec<Value> = serde_json::from_str(&renamed).unwrap();
    new.push(gateway("edge", &json!([{"name": "web", "port": 80, "protocol": "HTTP"}])));
    assert_eq!(changes(&old, &new), [""; 0]);
}

#[test]
fn a_protection_is_lost_with_its_policy_its_target_or_its_requests() {
    let admin = |name| route(name, &["x.test"], &[(prefix("/admin"), "a")]);
    let old = [admin("admin"), guard("p", "admin")];
    let with =
        |matched| vec![admin("admin"), guard("p", "admin"), route("new", &["x.test"], &[(matched, "a")])];
    for (new, expected) in [
        (vec![admin("admin")], &["LostProtection GET http://x.test/admin"][..]),
        (vec![admin("renamed"), guard("p", "admin")], &["LostProtection GET http://x.test/admin"]),
        (with(prefix("/admin/api")), &["LostProtection GET http://x.test/admin/api"]),
        (
            with(json!({"path": {"value": "/admin"}, "method": "PUT"})),
            &["LostProtection PUT http://x.test/admin"],
        ),
        (
            with(regex(r"/.*\.js")),
            &["LostProtection GET http://x.test/admin/.js", "Added GET http://x.test/.js"],
        ),
        (vec![guard("p", "admin")], &["Removed GET http://x.test/admin"]),
    ] {
        assert_eq!(changes(&old, &new), expected);
    }
}

#[test]
fn a_protection_is_lost_even_while_its_backend_is_missing() {
    let guarded = |backend| [route("r", &["x.test"], &[(prefix("/"), backend)]), guard("p", "r")];
    for old in ["a", "missing"] {
        assert_eq!(changes(&guarded(old), &guarded("missing")[..1]), ["LostProtection GET http://x.test/"]);
    }
    assert_eq!(changes(&guarded("a"), &guarded("missing")), ["Changed GET http://x.test/"]);
}

#[test]
fn a_new_listener_takes_its_host_from_the_others() {
    let site = route("r", &[], &[(prefix("/"), "a")]);
    let closed = json!({"namespaces": {"from": "Selector", "selector": {"matchLabels": {"no": "one"}}}});
    let listeners = json!([
        {"name": "http", "port": 80, "protocol": "HTTP"},
        {"name": "x", "port": 80, "protocol": "HTTP", "hostname": "*.x.test", "allowedRoutes": closed},
    ]);
    assert_eq!(
        changes(std::slice::from_ref(&site), &[site.clone(), gateway("gw", &listeners)]),
        ["Removed GET http://any.x.test/"]
    );
}

#[test]
fn connections_and_calls_to_services_are_compared_too() {
    let listeners = json!([{"name": "db", "port": 5432, "protocol": "TCP"}]);
    let tcp = |backend| {
        let spec = json!({"parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": [{"name": backend, "port": 80}]}]});
        [gateway("gw", &listeners), object(API, "TCPRoute", "db", spec)]
    };
    assert_eq!(changes(&tcp("a"), &tcp("b")), ["Changed tcp://any-host:5432"]);
    let mesh = |backend| {
        let mut route = route("r", &[], &[(prefix("/"), backend)]);
        route["spec"]["parentRefs"] = json!([{"group": "", "kind": "Service", "name": "a"}]);
        [route]
    };
    assert_eq!(changes(&mesh("a"), &mesh("b")), ["Changed GET http://a.default/ --client default"]);
    let enrolled = |value| {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "web", "labels": {"portcullis.dev/mesh": value}}});
        [mesh("a").as_slice(), &[namespace]].concat()
    };
    assert_eq!(
        changes(&enrolled("enabled"), &enrolled("true")),
        ["Changed GET http://a.default/ --client web"]
    );
}

#[test]
fn endpoints_in_files_and_the_settings_of_ingresses_are_compared() {
    let site = |port: u16, allowed: &str, trusted: &str| {
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": "a", "labels": {"kubernetes.io/service-name": "a"}},
            "ports": [{"port": port}], "endpoints": [{"addresses": ["10.1.0.1"]}],
        });
        let parameters = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
        let mut class = object(
            "networking.k8s.io/v1",
            "IngressClass",
            "nginx",
            json!({"controller": "k8s.io/ingress-nginx", "parameters": parameters}),
        );
        class["metadata"]["annotations"] =
            json!({"portcullis.dev/config-map": "default/nginx", "portcullis.dev/configure-gateway": "true"});
        let data = json!({"use-forwarded-headers": "true", "proxy-real-ip-cidr": trusted});
        let config =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "nginx"}, "data": data});
        let path = json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "a", "port": {"number": 80}}}});
        let spec =
            json!({"ingressClassName": "nginx", "rules": [{"host": "x.test", "http": {"paths": [path]}}]});
        let mut ingress = object("networking.k8s.io/v1", "Ingress", "i", spec);
        ingress["metadata"]["annotations"] =
            json!({"nginx.ingress.kubernetes.io/whitelist-source-range": allowed});
        configuration(&[slice, class, config, ingress])
    };
    let old = site(80, "10.0.0.0/8", "192.0.2.0/24");
    for (new, aspect, value) in [
        (site(81, "10.0.0.0/8", "192.0.2.0/24"), "backend", "10.1.0.1:81"),
        (site(80, "172.16.0.0/12", "192.0.2.0/24"), "authorization", "allows 172.16.0.0/12"),
        (site(80, "10.0.0.0/8", "0.0.0.0/0"), "listener", "0.0.0.0/0"),
    ] {
        let diff = Diff::between(&old, &new);
        let found: BTreeSet<_> = diff
            .changes
            .iter()
            .flat_map(|it| &it.difference.new)
            .map(|it| (it.aspect, it.value.contains(value)))
            .collect();
        assert_eq!(found, [(aspect, true)].into(), "{diff:?}");
        let mut sources = diff.changes[0].requests[0].sources.iter();
        assert_eq!(sources.any(|it| it.object == "EndpointSlice/default/a"), aspect == "backend", "{diff:?}");
    }
}

/// The route `r` to a Service, and its SecurityPolicy with these fields.
fn secured(service: &str, mut spec: Value) -> Vec<Value> {
    spec["targetRefs"] = guard("p", "r")["spec"]["targetRefs"].take();
    vec![
        route("r", &[], &[(prefix("/"), service)]),
        object("gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", "p", spec),
    ]
}

fn secret(name: &str, data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data})
}

const ANN: &str = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
const BOB: &str = "bob:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";

#[test]
fn a_renamed_service_is_no_change_if_it_has_the_same_endpoints_or_pods() {
    let site = |name: &str, selector: Value, target_port: u16, address: Option<&str>| {
        let service = object(
            "v1",
            "Service",
            name,
            json!({"selector": selector, "ports": [{"port": 80, "targetPort": target_port}]}),
        );
        let slice = address.map(|address| {
            json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
                "ports": [{"port": target_port}], "endpoints": [{"addresses": [address]}],
            })
        });
        let authorizer = json!({"extAuth": {"http": {"backendRefs": [{"name": name, "port": 80}]}}});
        secured(name, authorizer).into_iter().chain([service]).chain(slice).collect::<Vec<_>>()
    };
    let (web, api) = (|| json!({"app": "web"}), || json!({"app": "api"}));
    for (old, new, is_change) in [
        (site("x", web(), 81, None), site("y", web(), 81, None), false),
        (site("x", web(), 81, None), site("y", api(), 81, None), true),
        (site("x", web(), 81, None), site("y", web(), 82, None), true),
        (site("x", json!({}), 81, None), site("y", json!({}), 81, None), true),
        (site("x", web(), 81, Some("10.1.0.1")), site("y", api(), 81, Some("10.1.0.1")), false),
        (site("x", web(), 81, Some("10.1.0.1")), site("y", web(), 81, Some("10.1.0.2")), true),
    ] {
        assert_eq!(
            changes(&old, &new),
            Vec::from_iter(is_change.then_some("Changed GET http://any-host/")),
            "{new:?}"
        );
    }
}

#[test]
fn a_renamed_secret_is_no_change_if_it_has_the_same_data() {
    let with = |spec, secret| [secured("a", spec), vec![secret]].concat();
    let users = |name: &str, line: &str| {
        with(json!({"basicAuth": {"users": {"name": name}}}), secret(name, &json!({".htpasswd": line})))
    };
    let keys = |name: &str, key: &str| {
        let auth = json!({"credentialRefs": [{"name": name}], "extractFrom": [{"headers": ["x-key"]}]});
        with(json!({"apiKeyAuth": auth}), secret(name, &json!({"ann": key})))
    };
    assert_eq!(changes(&users("x", ANN), &users("y", ANN)), [""; 0]);
    assert_eq!(changes(&keys("x", "one"), &keys("y", "one")), [""; 0]);
    assert_eq!(changes(&users("x", ANN), &users("y", BOB)), ["Changed GET http://any-host/"]);
    assert_eq!(changes(&keys("x", "one"), &keys("y", "two")), ["Changed GET http://any-host/"]);
}

fn heading(old: &[Value], new: &[Value]) -> String {
    let text = Diff::between(&configuration(old), &configuration(new)).text(crate::render::Paint::PLAIN);
    text.lines().next().unwrap_or_default().to_owned()
}

#[test]
fn authorization_is_weakened_if_it_allows_a_request_that_it_denied() {
    let from =
        |action: &str, networks: &[&str]| json!({"action": action, "principal": {"clientCIDRs": networks}});
    let team = |values: &[&str]| json!({"action": "Allow", "principal": {"headers": [{"name": "team", "values": values}]}});
    let office = || from("Allow", &["10.0.0.0/16"]);
    let methods = |methods: &[&str]| {
        let mut rule = office();
        rule["operation"] = json!({"methods": methods});
        rule
    };
    let policy = |default: &str, rules: &[Value]| {
        secured("a", json!({"authorization": {"defaultAction": default, "rules": rules}}))
    };
    let weakened = "Protection lost: authorization (weakened)";
    let changed = "Protection changed: authorization";
    for (default, old, new, expected) in [
        ("Deny", vec![office()], vec![from("Allow", &["10.0.0.0/15"])], weakened),
        ("Deny", vec![office()], vec![from("Allow", &["10.0.0.0/16", "::/0"])], weakened),
        ("Deny", vec![office()], vec![from("Allow", &["10.0.0.0/17"])], changed),
        ("Deny", vec![office()], vec![from("Allow", &["10.0.0.0/17", "10.0.128.0/17"])], changed),
        (
            "Deny",
            vec![office()],
            vec![from("Allow", &["0.0.0.0/0", "::/0"])],
            "Protection lost: denial by default",
        ),
        (
            "Deny",
            vec![from("Deny", &["10.0.1.0/24"]), office()],
            vec![office(), from("Deny", &["10.0.1.0/24"])],
            weakened,
        ),
        ("Allow", vec![from("Deny", &["10.0.0.0/16"])], vec![from("Deny", &["10.0.0.0/17"])], weakened),
        ("Allow", vec![from("Deny", &["10.0.0.0/17"])], vec![from("Deny", &["10.0.0.0/16"])], changed),
        ("Deny", vec![methods(&["GET"])], vec![methods(&["GET", "PUT"])], weakened),
        ("Deny", vec![methods(&["GET", "PUT"])], vec![methods(&["GET"])], changed),
        ("Deny", vec![office()], vec![office(), team(&["a"])], weakened),
        ("Deny", vec![office(), team(&["a"])], vec![office()], changed),
        ("Deny", vec![team(&["a", "b"])], vec![team(&["a"])], changed),
    ] {
        assert_eq!(heading(&policy(default, &old), &policy(default, &new)), expected, "{old:?} {new:?}");
    }
    let blocked = [from("Deny", &["10.0.1.0/24"]), office()];
    assert_eq!(
        heading(&policy("Deny", &blocked), &policy("Allow", &blocked)),
        "Protection lost: denial by default"
    );
}

#[test]
fn authentication_is_weakened_by_checking_less_and_not_by_a_further_user() {
    let site = |users: &str, pointer: &str, value: Value| {
        let provider =
            json!({"name": "p", "audiences": ["shop"], "remoteJWKS": {"uri": "https://keys.test/"}});
        let mut spec = json!({
            "basicAuth": {"users": {"name": "users"}},
            "jwt": {"optional": false, "providers": [provider]},
            "extAuth": {"failOpen": false, "http": {"backendRefs": [{"name": "b", "port": 80}]}},
        });
        *spec.pointer_mut(pointer).unwrap() = value;
        [secured("a", spec), vec![secret("users", &json!({".htpasswd": users}))]].concat()
    };
    let old = site(ANN, "/jwt/optional", json!(false));
    for (pointer, value) in [
        ("/jwt/optional", json!(true)),
        ("/jwt/providers/0/audiences", json!([])),
        ("/extAuth/failOpen", json!(true)),
        ("/basicAuth", Value::Null),
    ] {
        let new = site(ANN, pointer, value);
        assert_eq!(
            [heading(&old, &new), heading(&new, &old)],
            ["Protection lost: authentication (weakened)", "Protection changed: authentication"],
            "{pointer}"
        );
    }
    assert_eq!(
        heading(&old, &site(&format!("{ANN}\n{BOB}"), "/jwt/optional", json!(false))),
        "Protection changed: authentication"
    );
}

/// The route `r`, and its EnvoyExtensionPolicy with these fields.
fn extended(spec: Value) -> Vec<Value> {
    let mut objects = secured("a", spec);
    objects[1]["kind"] = json!("EnvoyExtensionPolicy");
    objects
}

fn lua(value: &str) -> Value {
    json!({"type": "Inline", "inline": format!("function envoy_on_request(handle) local key = '{value}' end")})
}

#[test]
fn each_redacted_field_that_changes_is_named() {
    let site = |value: &str| {
        let code = json!({"type": "HTTP", "http": {"url": "https://modules.test/a.wasm"}});
        let objects =
            extended(json!({"lua": [lua(value)], "wasm": [{"code": code, "config": {"key": value}}]}));
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        std::fs::write(file.path(), manifests(&objects)).unwrap();
        let mut source = crate::ClusterSource::new(&portcullis_cluster::ConnectOptions::default(), &[]);
        source.envoy = true;
        Configuration::load(&Input::Path(file.path().into()), &ReadOptions::new(&source)).unwrap()
    };
    let text = Diff::between(&site("one"), &site("two")).text(crate::render::Paint::PLAIN);
    assert_eq!(
        text.lines().take(4).collect::<Vec<_>>(),
        [
            "Protection changed: extension",
            "  + changed: the Lua script",
            "  + changed: the configuration of a Wasm module",
            "    path prefix /",
        ]
    );
}

#[test]
fn the_scope_of_a_removed_rule_is_what_both_rules_match() {
    let site = route("site", &["x.test"], &[(prefix("/"), "a")]);
    let old = [site.clone(), route("admin", &["x.test"], &[(prefix("/admin"), "a")]), guard("p", "admin")];
    assert_eq!(
        Diff::between(&configuration(&old), &configuration(&[site])).changes[0].requests[0].scope,
        "only requests that matched host x.test, path prefix /admin and now match host x.test, path prefix /"
    );
}

#[test]
fn a_change_of_a_redacted_field_is_named_without_its_value() {
    let header = |value: &str| {
        let rule =
            json!({"action": "Allow", "principal": {"headers": [{"name": "token", "values": [value]}]}});
        secured("a", json!({"authorization": {"rules": [rule]}}))
    };
    let keys = |value: &str| {
        let provider = json!({"name": "p", "remoteJWKS": {"uri": format!("https://keys.test/?{value}")}});
        secured("a", json!({"jwt": {"providers": [provider]}}))
    };
    let context = |value: &str| {
        let (service, extension) =
            (json!({"name": "b", "port": 80}), json!({"name": "k", "type": "Value", "value": value}));
        secured(
            "a",
            json!({"extAuth": {"grpc": {"backendRefs": [service]}, "contextExtensions": [extension]}}),
        )
    };
    let script = |value: &str| extended(json!({"lua": [lua(value)]}));
    let second_script = |value: &str| extended(json!({"lua": [lua("first"), lua(value)]}));
    for ([old, new], expected) in [
        (["one", "two"].map(header), "the headers or expressions of authorization rules"),
        (["one", "two"].map(keys), "the keys of a JWT provider, or their URL"),
        (["one", "two"].map(context), "the context extensions of external authorization"),
        (["one", "two"].map(script), "the Lua script"),
        (["one", "two"].map(second_script), "the Lua script"),
    ] {
        let diff = Diff::between(&configuration(&old), &configuration(&new));
        let Difference { old, new, .. } = &diff.changes[0].difference;
        assert_eq!((old, new), (&vec![], &vec![Statement { aspect: "changed", value: expected.to_owned() }]));
    }
}

#[test]
fn backend_tls_is_weakened_without_verification() {
    let site = |tls: Value| {
        let mut route = route("r", &[], &[(prefix("/"), "a")]);
        route["spec"]["rules"][0]["backendRefs"] =
            json!([{"group": "gateway.envoyproxy.io", "kind": "Backend", "name": "e"}]);
        let spec = json!({"endpoints": [{"fqdn": {"hostname": "e.test", "port": 443}}], "tls": tls});
        [route, object("gateway.envoyproxy.io/v1alpha1", "Backend", "e", spec)]
    };
    let (verified, unverified) = (
        site(json!({"wellKnownCACertificates": "System", "sni": "e.test"})),
        site(json!({"insecureSkipVerify": true})),
    );
    assert_eq!(
        [heading(&verified, &unverified), heading(&unverified, &verified)],
        ["Protection lost: backend TLS (weakened)", "Protection changed: backend TLS"]
    );
}

#[test]
fn a_regular_expression_that_cannot_be_searched_may_change() {
    let new = route("r", &[], &[(regex("/[ab]*a[ab]{20}"), "a")]);
    assert_eq!(changes(&[], &[new]), ["May HTTPRoute/default/r"]);
}

#[test]
fn markdown_keeps_users_text_in_its_code_block() {
    let matched = json!({"headers": [{"name": "x", "value": "``` <b>"}]});
    let markdown =
        Diff::between(&configuration(&[]), &configuration(&[route("r", &[], &[(matched, "a")])])).markdown();
    let fences: Vec<&str> = markdown.lines().filter(|line| line.trim_start().starts_with("```")).collect();
    assert_eq!((fences, markdown.contains("<b>")), (vec!["```diff", "```"], true));
}

fn any_match() -> impl Strategy<Value = Value> {
    let exact = |path| json!({"path": {"type": "Exact", "value": path}});
    let paths = vec![
        prefix("/"),
        prefix("/"),
        prefix("/a"),
        prefix("/a/b"),
        exact("/a"),
        exact("/a/b"),
        regex("/a/[0-9]+"),
        regex(".*b"),
    ];
    let header = |name, value| json!([{"name": name, "value": value}]);
    let digits = json!([{"name": "h", "type": "RegularExpression", "value": "[0-9]+"}]);
    let conditions = vec![
        ("headers", json!([])),
        ("headers", json!([])),
        ("headers", header("h", "1")),
        ("headers", header("g", "1")),
        ("headers", digits),
        ("method", json!("GET")),
        ("method", json!("POST")),
        ("queryParams", header("q", "1")),
    ];
    (select(paths), prop::collection::vec(select(conditions), 0..3)).prop_map(|(mut matched, conditions)| {
        conditions.into_iter().for_each(|(field, value)| matched[field] = value);
        matched
    })
}

/// A route with a name from a small set, and perhaps its guard.
fn any_route() -> impl Strategy<Value = (&'static str, Vec<Value>)> {
    let hostnames = select(vec![&[][..], &["x.test"], &["*.test"], &["x.test", "y.x.test"]]);
    let rules = prop::collection::vec((any_match(), select(vec!["a", "b", "c"])), 1..3);
    (select(vec!["r", "s", "t", "u", "v"]), hostnames, rules, any::<bool>()).prop_map(
        |(name, hostnames, rules, is_guarded)| {
            (
                name,
                [route(name, hostnames, &rules)]
                    .into_iter()
                    .chain(is_guarded.then(|| guard(name, name)))
                    .collect(),
            )
        },
    )
}

fn any_gateway() -> impl Strategy<Value = Value> {
    let listener = |(index, hostname): (usize, &&str)| {
        let mut listener = json!({"name": format!("l{index}"), "port": 80, "protocol": "HTTP"});
        if !hostname.is_empty() {
            listener["hostname"] = json!(hostname);
        }
        listener
    };
    let hostnames =
        select(vec![&[""][..], &[""], &[""], &["", "x.test"], &["*.test"], &["*.x.test", "*.test"]]);
    hostnames.prop_map(move |hostnames| gateway("gw", &hostnames.iter().enumerate().map(listener).collect()))
}

/// The route and rule that get a request; and its backend, and whether it is guarded.
type Routed = (Option<(String, usize)>, Option<(String, bool)>);

/// The oracle.
fn routed(explainer: &Explainer, query: &RequestQuery) -> Routed {
    let got = explainer.explain_with_detail(query, Detail::Outcome);
    let rule = got.route.zip(got.rule).map(|(route, rule)| (route.name, rule.index));
    (
        rule,
        got.backends
            .first()
            .map(|backend| (backend.object.name.clone(), got.protected_by.is_some_and(|it| !it.is_empty()))),
    )
}

fn all_requests() -> Vec<RequestQuery> {
    let mut requests = Vec::new();
    for host in ["x.test", "y.x.test", "z.x.test", "z.test", "other"] {
        for path in ["/", "/a", "/a/", "/a/b", "/a/b/c", "/a/7", "/a/cb", "/b", "/a/b/b"] {
            for (method, query) in [("GET", ""), ("POST", "?q=1"), ("PUT", ""), ("GET", "?q=1")] {
                for headers in [&[][..], &["h: 1"], &["h: 22", "g: 1"], &["h: 1", "g: 1"], &["g: 1", "h: x"]]
                {
                    let headers: Vec<String> = headers.iter().map(|&header| header.to_owned()).collect();
                    requests.push(
                        RequestQuery::new(method, &format!("http://{host}{path}{query}"), &headers).unwrap(),
                    );
                }
            }
        }
    }
    requests
}

#[test]
fn no_changed_request_is_missed_and_every_sample_differs() {
    let requests = all_requests();
    let routes = |count| prop::collection::vec(any_route(), count);
    let edits =
        (any_gateway(), prop::option::weighted(0.2, any_gateway()), routes(1..6), routes(0..3), 0..8_usize);
    let changed = std::cell::Cell::new(0);
    let check = |(old_gateway, new_gateway, routes, edited, removed): (
        Value,
        Option<Value>,
        Vec<_>,
        Vec<_>,
        usize,
    )| {
        let build = |gateway: Value, routes: Vec<(&str, Vec<Value>)>| {
            let by_name: std::collections::BTreeMap<_, _> = routes.into_iter().collect();
            configuration(&[gateway].into_iter().chain(by_name.into_values().flatten()).collect::<Vec<_>>())
        };
        let kept = routes
            .iter()
            .enumerate()
            .filter(|(index, _)| *index != removed)
            .map(|(_, route)| Clone::clone(route));
        let new = build(new_gateway.unwrap_or_else(|| old_gateway.clone()), kept.chain(edited).collect());
        let old = build(old_gateway, routes);
        let (diff, explainers) =
            (Diff::between(&old, &new), [Explainer::new(old.model()), Explainer::new(new.model())]);
        prop_assert!(!diff.is_incomplete(), "{diff:?}");
        let mut reported = BTreeSet::new();
        for Change { difference, requests, .. } in &diff.changes {
            for Requests { sample, .. } in requests {
                let query =
                    RequestQuery::new(sample.method.as_ref().unwrap(), &sample.url, &sample.headers).unwrap();
                let [(old_rule, old), (new_rule, new)] =
                    explainers.each_ref().map(|explainer| routed(explainer, &query));
                prop_assert_ne!(&old, &new, "{}", sample);
                let is_lost = matches!((old, new), (Some((_, true)), Some((_, false))));
                prop_assert_eq!(difference.kind == ChangeKind::LostProtection, is_lost, "{}", sample);
                reported.insert((old_rule, new_rule));
            }
        }
        for query in &requests {
            let [(old_rule, old), (new_rule, new)] =
                explainers.each_ref().map(|explainer| routed(explainer, query));
            changed.set(changed.get() + usize::from(old != new));
            prop_assert!(old == new || reported.contains(&(old_rule, new_rule)), "{query:?}");
        }
        Ok(())
    };
    let cases = random::cases(120);
    runner_for(cases).run(&edits, check).unwrap();
    assert!(changed.get() > 42 * cases as usize, "only {} requests changed", changed.get());
}
