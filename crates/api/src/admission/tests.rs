//! Admission, case by case: each input and the diagnostics that it gets.
//!
//! Diagnostic codes such as `PC0205` are listed in `docs/reference/diagnostics.md`. `[""; 0]` means no diagnostics.

mod field_rules;
mod generated;

use serde_json::{Value, json};

use super::*;

/// Admits an object, and returns each diagnostic as `<code> <field path>`.
fn diagnostics(value: Value) -> Vec<String> {
    let admitted = admit(value);
    let rejected = admitted.diagnostics.iter().any(Diagnostic::is_error);
    assert_eq!(admitted.object.is_none(), rejected, "{:?}", admitted.diagnostics);
    admitted.diagnostics.iter().map(|d| format!("{} {}", d.rule.code, d.path)).collect()
}

fn gateway(listeners: Value) -> Value {
    let mut value = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
        "metadata": {"name": "web"}, "spec": {"gatewayClassName": "portcullis"},
    });
    value["spec"]["listeners"] = listeners;
    value
}

fn route(spec: Value) -> Value {
    let mut value = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "r"},
    });
    value["spec"] = spec;
    value
}

#[test]
fn an_object_gets_the_defaults_of_its_crd() {
    let admitted = admit(route(json!({
        "parentRefs": [{"name": "web"}],
        "rules": [{"backendRefs": [{"name": "a", "port": 80}]}],
    })));
    assert_eq!(admitted.diagnostics, []);
    let Some(Object::HttpRoute(route)) = admitted.object else { panic!("an HTTPRoute") };
    assert_eq!(route.metadata.namespace.as_deref(), Some("default"));
    assert_eq!(route.spec.parent_refs[0].kind, "Gateway");
    assert_eq!(route.spec.rules[0].matches[0].path.value.as_ref(), "/");
    assert_eq!(route.spec.rules[0].backend_refs[0].weight, 1);
    assert_eq!(route.status, None);
}

#[test]
fn a_route_without_rules_matches_everything_and_goes_nowhere() {
    let Some(Object::HttpRoute(route)) = admit(route(json!({}))).object else { panic!("an HTTPRoute") };
    assert_eq!(route.spec.rules.len(), 1);
    assert_eq!(route.spec.rules[0].matches.len(), 1);
    assert_eq!(route.spec.rules[0].backend_refs, []);
}

#[test]
fn an_unknown_field_is_a_warning_with_the_nearest_name() {
    let admitted = admit(gateway(json!([
        {"name": "a", "port": 80, "protocol": "HTTP", "hostnames": "x.test"}
    ])));
    assert!(admitted.object.is_some());
    let found = &admitted.diagnostics[0];
    assert_eq!(found.path.to_string(), "spec.listeners[0].hostnames");
    assert_eq!(found.hint(), "did you mean hostname?");
    assert_eq!(found.severity(), crate::Severity::Warning);
}

#[test]
fn missing_mistyped_and_misspelt_values_are_each_reported_where_they_are() {
    let value = gateway(json!([
        {"port": "80", "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "all"}}},
        {"name": true, "port": 0, "protocol": "HTTP", "hostname": "*"}
    ]));
    assert_eq!(
        diagnostics(value),
        [
            "PC0205 spec.listeners[0].name",
            "PC0206 spec.listeners[0].port",
            "PC0207 spec.listeners[0].allowedRoutes.namespaces.from",
            "PC0206 spec.listeners[1].name",
            "PC0208 spec.listeners[1].hostname",
            "PC0213 spec.listeners[1].port",
        ]
    );
}

#[test]
fn a_value_of_the_wrong_yaml_type_gets_a_quoting_hint() {
    let value = gateway(json!([{"name": true, "port": "80", "protocol": "HTTPs"}]));
    let hints: Vec<_> = admit(value).diagnostics.iter().map(|found| found.hint().to_owned()).collect();
    assert_eq!(hints, ["write it in quotes: \"true\"", "write it without quotes: 80"]);
}

/// The message about the pattern alone would not tell the user what to change.
#[test]
fn a_hostname_with_capitals_or_a_port_says_how_to_write_it() {
    let hint = |hostname: &str| {
        let value = route(json!({"hostnames": [hostname]}));
        admit(value).diagnostics.iter().map(|found| found.hint().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(hint("Shop.example.com"), ["write it in lower case: shop.example.com"]);
    assert_eq!(hint("shop.example.com:8080"), ["leave the port out: shop.example.com"]);
    assert_eq!(hint("Shop.example.com:8080"), ["leave the port out: shop.example.com"]);
    let general = "names and hostnames are in lower case, paths begin with a slash, and durations are written like 1m30s";
    assert_eq!(hint("shop_1.example.com"), [general]);
}

#[test]
fn cel_rules_run_after_a_pattern_error_but_not_after_a_type_error() {
    let listeners =
        |name: Value| gateway(json!([{"name": name, "port": 80, "protocol": "TCP", "hostname": "x.test"}]));
    assert_eq!(
        diagnostics(listeners(json!("Web"))),
        ["PC0208 spec.listeners[0].name", "PC0235 spec.listeners"]
    );
    assert_eq!(diagnostics(listeners(json!(1))), ["PC0206 spec.listeners[0].name"]);
}

#[test]
fn cel_rules_see_defaults() {
    let tls = |tls: Value| gateway(json!([{"name": "a", "port": 443, "protocol": "TLS", "tls": tls}]));
    assert_eq!(diagnostics(tls(json!({"options": {"a": "b"}}))), [""; 0]);
    assert_eq!(diagnostics(tls(json!({}))), ["PC0234 spec.listeners[0].tls"]);
}

#[test]
fn listeners_that_differ_in_protocol_alone_pass() {
    let tls = json!({"certificateRefs": [{"name": "c"}]});
    let listener = |name: &str, protocol: &str| json!({"name": name, "port": 443, "protocol": protocol, "hostname": "x.test", "tls": tls});
    assert_eq!(diagnostics(gateway(json!([listener("a", "HTTPS"), listener("b", "TLS")]))), [""; 0]);
    assert_eq!(
        diagnostics(gateway(json!([listener("a", "HTTPS"), listener("b", "HTTPS")]))),
        ["PC0236 spec.listeners"]
    );
}

#[test]
fn the_second_of_two_duplicates_is_reported() {
    let listener = json!({"name": "a", "port": 80, "protocol": "HTTP"});
    let other = json!({"name": "a", "port": 81, "protocol": "HTTP"});
    assert_eq!(
        diagnostics(gateway(json!([listener, other]))),
        ["PC0214 spec.listeners[1]", "PC0236 spec.listeners"]
    );
}

#[test]
fn a_prefix_is_replaced_only_where_one_was_matched() {
    let rule = |matches: Value| {
        route(json!({"rules": [{
            "matches": matches,
            "filters": [{"type": "URLRewrite", "urlRewrite": {"path": {
                "type": "ReplacePrefixMatch", "replacePrefixMatch": "/new"
            }}}],
            "backendRefs": [{"name": "a", "port": 80}],
        }]}))
    };
    assert_eq!(diagnostics(rule(json!([{"path": {"value": "/old"}}]))), [""; 0]);
    assert_eq!(
        diagnostics(rule(json!([{"path": {"type": "Exact", "value": "/old"}}]))),
        ["PC0224 spec.rules[0]"]
    );
    assert_eq!(diagnostics(rule(json!([{}, {}]))), ["PC0224 spec.rules[0]"]);
}

/// The API server ignores the line breaks that base64 tools leave.
#[test]
fn base64_may_be_broken_into_lines() {
    let broken = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "binaryData": {"a": "AQ\nID\r\n"},
    });
    let Some(Object::ConfigMap(map)) = admit(broken).object else { panic!("a ConfigMap") };
    assert_eq!(map.binary_data.as_ref().unwrap()["a"].0, [1, 2, 3]);
}

#[test]
fn versions_differ_where_their_crds_do() {
    let tls_route = |version: &str, spec: Value| {
        json!({
            "apiVersion": format!("gateway.networking.k8s.io/{version}"), "kind": "TLSRoute",
            "metadata": {"name": "r"}, "spec": spec,
        })
    };
    let rule = json!({"backendRefs": [{"name": "a", "port": 443}]});
    let without_names = json!({"rules": [rule, rule]});
    assert_eq!(diagnostics(tls_route("v1alpha2", without_names.clone())), [""; 0]);
    assert_eq!(diagnostics(tls_route("v1", without_names)), ["PC0205 spec.hostnames", "PC0212 spec.rules"]);
    let address = json!({"hostnames": ["192.0.2.1"], "rules": [rule]});
    assert_eq!(diagnostics(tls_route("v1", address.clone())), ["PC0244 spec.hostnames"]);
    assert_eq!(diagnostics(tls_route("v1alpha2", address)), [""; 0]);
    assert_eq!(diagnostics(tls_route("v2", json!({}))), ["PC0203 apiVersion"]);
}

/// `code path: message (hint)` of the only diagnostic for an object of this unsupported version and kind.
fn unsupported_kind_message(api_version: &str, kind: &str) -> String {
    let admitted = admit(json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "x"}}));
    assert_eq!((admitted.object, admitted.key), (None, None));
    let [found] = &admitted.diagnostics[..] else {
        panic!("expected one diagnostic: {:?}", admitted.diagnostics)
    };
    assert_eq!(found.document.as_ref().map(ToString::to_string), Some(format!("{kind}/x")));
    format!("{} {}: {} ({})", found.rule.code, found.path, found.message, found.hint())
}

#[test]
fn unsupported_kinds_are_distinguished_from_typos() {
    let nothing_to_do = "nothing to do: the object has no effect here";
    assert_eq!(
        unsupported_kind_message("apps/v1", "Deployment"),
        format!("PC0201 kind: Deployment of group apps is not read ({nothing_to_do})")
    );
    assert_eq!(
        unsupported_kind_message("v1", "Sevice"),
        "PC0202 kind: Sevice of the core group is not read (did you mean Service?)"
    );
    assert_eq!(
        unsupported_kind_message("v1", "EndpointSlice"),
        "PC0202 kind: EndpointSlice of the core group is not read (use apiVersion: discovery.k8s.io/v1)"
    );
    assert_eq!(
        unsupported_kind_message("v1", "ServiceAccount"),
        format!("PC0201 kind: ServiceAccount of the core group is not read ({nothing_to_do})")
    );
    // Other projects' groups have kinds with the same names.
    for group in ["networking.istio.io/v1", "gateway.networking.istio.io/v1", "gateway.example.com/v1"] {
        assert!(unsupported_kind_message(group, "Gateway").starts_with("PC0201 "), "{group}");
    }
    assert!(unsupported_kind_message("gateway.networking.x-k8s.io/v1alpha1", "XMesh").starts_with("PC0202 "));
    assert!(
        unsupported_kind_message("gateway.envoyproxy.io/v1alpha1", "EnvoyGateway").starts_with("PC0202 ")
    );
    assert!(
        unsupported_kind_message("gateway.envoyproxy.io/v1alpha1", "SecurityPolcy")
            .starts_with("PC0247 kind")
    );
    assert!(
        unsupported_kind_message("gateway.envoy-proxy.io/v1alpha1", "SecurityPolicy")
            .starts_with("PC0247 apiVersion")
    );
    assert!(unsupported_kind_message("nsx.vmware.com/v1alpha1", "SecurityPolicy").starts_with("PC0201 "));
    assert_eq!(diagnostics(json!({"kind": "Gateway"})), ["PC0200 apiVersion"]);
    assert_eq!(diagnostics(json!(["Gateway"])), ["PC0200 apiVersion"]);
}

/// An API server would reject the kind, however close it is to a real one.
#[test]
fn an_unknown_gateway_api_kind_is_an_error() {
    let group = "gateway.networking.k8s.io";
    for (api_version, kind, field, hint) in [
        ("gateway.networking.k8s.io/v1", "HTTPRoutes", "kind", "did you mean HTTPRoute?"),
        ("gateway.networking.k8s.io/v1", "HttpRoute", "kind", "did you mean HTTPRoute?"),
        (
            "gateway.networking.k8s.io/v1",
            "Ingress",
            "kind",
            "correct apiVersion and kind, or remove the object",
        ),
        ("gateway.networking.k8s.io", "Gateway", "apiVersion", "did you mean apiVersion: {group}/v1?"),
        ("gateway.network.k8s.io/v1", "Gateway", "apiVersion", "did you mean apiVersion: {group}/v1?"),
        ("Gateway.networking.k8s.io/v1", "Gateway", "apiVersion", "did you mean apiVersion: {group}/v1?"),
        ("gateway.networking.x-k8s.io/v1", "HTTPRoute", "apiVersion", "did you mean apiVersion: {group}/v1?"),
        ("networking.k8s.io/v1", "HTTPRoute", "apiVersion", "did you mean apiVersion: {group}/v1?"),
        ("v1", "HTTPRoute", "apiVersion", "did you mean apiVersion: {group}/v1?"),
        ("gateway.network.k8s.io/v1", "HTTPRoutes", "apiVersion", "did you mean HTTPRoute of {group}/v1?"),
    ] {
        let hint = hint.replace("{group}", group);
        let expected = format!("PC0247 {field}: there is no kind {kind} in {api_version} ({hint})");
        assert_eq!(unsupported_kind_message(api_version, kind), expected);
    }
    assert_eq!(
        unsupported_kind_message("gateway.networking.k8s.io/v1x", "HTTPRoute"),
        "PC0203 apiVersion: HTTPRoute is not served as gateway.networking.k8s.io/v1x, but as \
         gateway.networking.k8s.io/v1 and gateway.networking.k8s.io/v1beta1 \
         (did you mean gateway.networking.k8s.io/v1?)"
    );
    assert!(
        unsupported_kind_message("gateway.networking.k8s.io/v1alpha2", "HTTPRoute")
            .ends_with("(did you mean gateway.networking.k8s.io/v1?)")
    );
}

#[test]
fn an_object_without_a_key_is_named_as_far_as_possible() {
    let document = |value: Value| admit(value).diagnostics[0].document.as_ref().map(ToString::to_string);
    let version = "gateway.networking.k8s.io/v1";
    let nameless = json!({"apiVersion": version, "kind": "GatewayClass", "spec": {"controllerName": "a/b"}});
    assert_eq!(document(nameless).as_deref(), Some("GatewayClass"));
    let named = json!({"kind": "Foo", "metadata": {"namespace": "edge", "name": "web"}});
    assert_eq!(document(named).as_deref(), Some("Foo/edge/web"));
    assert_eq!(document(json!({"metadata": {"name": "web"}})).as_deref(), Some(""));
    assert_eq!(document(json!([])), None);
    assert_eq!(document(gateway(json!([{"port": 80}]))), None);
}

#[test]
fn metadata_is_validated_like_an_api_server_does() {
    let named = |metadata: Value| {
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
            "metadata": metadata, "spec": {"controllerName": "portcullis.dev/gateway-controller"},
        })
    };
    assert_eq!(diagnostics(named(json!({"name": "a.b-c"}))), [""; 0]);
    assert_eq!(diagnostics(named(json!({}))), ["PC0205 metadata.name"]);
    assert_eq!(diagnostics(named(json!({"name": "A"}))), ["PC0215 metadata.name"]);
    assert_eq!(diagnostics(named(json!({"name": "a", "namespace": "x"}))), ["PC0216 metadata.namespace"]);
    assert_eq!(
        diagnostics(named(json!({"name": "a", "labels": {"a b": "ok", "c": "not ok"}}))),
        ["PC0215 metadata.labels", "PC0215 metadata.labels"]
    );
    assert_eq!(diagnostics(named(json!({"name": "a", "labels": {"n": 1}}))), ["PC0206 metadata.labels.n"]);
}

#[test]
fn an_address_of_type_ip_address_must_be_an_ip_address() {
    let with_address = |address: Value| {
        let mut value = gateway(json!([{"name": "a", "port": 80, "protocol": "HTTP"}]));
        value["spec"]["addresses"] = json!([address]);
        value
    };
    assert_eq!(diagnostics(with_address(json!({"value": "192.0.2.1"}))), [""; 0]);
    assert_eq!(diagnostics(with_address(json!({"value": "2001:db8::1"}))), [""; 0]);
    assert_eq!(diagnostics(with_address(json!({}))), [""; 0]);
    assert_eq!(
        diagnostics(with_address(json!({"value": "gateway.test"}))),
        ["PC0208 spec.addresses[0].value"]
    );
    assert_eq!(diagnostics(with_address(json!({"type": "Hostname", "value": "gateway.test"}))), [""; 0]);
}

#[test]
fn services_get_defaults_and_their_ports_are_validated() {
    let service = |ports: Value| json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}, "spec": {"ports": ports}});
    let Some(Object::Service(good)) = admit(service(json!([{"port": 80}]))).object else {
        panic!("a Service")
    };
    let port = &good.spec.as_ref().and_then(|spec| spec.ports.clone()).unwrap_or_default()[0];
    assert_eq!(port.protocol.as_deref(), Some("TCP"));
    assert_eq!(diagnostics(service(json!([]))), ["PC0205 spec.ports"]);
    assert_eq!(
        diagnostics(service(json!([{"port": 80}, {"port": 0, "name": "B"}]))),
        ["PC0205 spec.ports[0].name", "PC0218 spec.ports[1].port", "PC0218 spec.ports[1].name"]
    );
    let quoted = admit(service(json!([{"port": "80"}])));
    assert_eq!(quoted.diagnostics[0].path.to_string(), "spec.ports[0].port");
    assert_eq!(quoted.diagnostics[0].hint(), "write it without quotes: 80");
    let misspelt = admit(service(json!([{"port": 80, "targetport": 8080}])));
    assert_eq!(misspelt.diagnostics[0].hint(), "did you mean targetPort?");
    assert_eq!(
        diagnostics(service(json!([{"port": 80, "targetport": 8080}]))),
        ["PC0204 spec.ports[0].targetport"]
    );
}

#[test]
fn endpoints_may_be_loopback_addresses_and_must_be_addresses() {
    let slice = |addresses: Value| {
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {"name": "s"}, "addressType": "IPv4",
            "endpoints": [{"addresses": addresses}],
        })
    };
    assert_eq!(diagnostics(slice(json!(["192.0.2.1"]))), [""; 0]);
    assert_eq!(diagnostics(slice(json!(["127.0.0.1"]))), ["PC0219 endpoints[0].addresses[0]"]);
    assert_eq!(diagnostics(slice(json!(["::1"]))), ["PC0218 endpoints[0].addresses[0]"]);
    assert_eq!(diagnostics(slice(json!([]))), ["PC0205 endpoints[0].addresses"]);
}

#[test]
fn no_diagnostic_quotes_a_secret() {
    let secret = |fields: Value| {
        let mut value = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}});
        for (name, field) in fields.as_object().expect("fields") {
            value[name] = field.clone();
        }
        let admitted = admit(value);
        assert!(!format!("{admitted:?}").contains("hunter2"));
        admitted.diagnostics.iter().map(|d| format!("{} {}", d.rule.code, d.path)).collect::<Vec<_>>()
    };
    assert_eq!(secret(json!({"data": {"k": "aHVudGVyMg=="}, "stringData": {"l": "hunter2"}})), [""; 0]);
    assert_eq!(secret(json!({"data": {"k": "aHVu\ndGVyMg==\n"}})), [""; 0]);
    assert_eq!(secret(json!({"data": {"k": "hunter2!"}})), ["PC0206 data[k]"]);
    assert_eq!(secret(json!({"stringData": {"k": ["hunter2"]}})), ["PC0206 stringData[k]"]);
    assert_eq!(
        secret(json!({"type": "kubernetes.io/tls", "stringData": {"tls.crt": "hunter2"}})),
        ["PC0205 data[tls.key]"]
    );
}

#[test]
fn a_namespace_is_labelled_with_its_name() {
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "edge"}});
    let Some(Object::Namespace(namespace)) = admit(namespace).object else { panic!("a Namespace") };
    let labels = namespace.metadata.labels.clone().unwrap_or_default();
    assert_eq!(labels.get("kubernetes.io/metadata.name").map(String::as_str), Some("edge"));
}

#[test]
fn a_status_is_kept_only_for_stored_objects() {
    let mut value = gateway(json!([{"name": "a", "port": 80, "protocol": "HTTP"}]));
    value["status"] = json!({"conditions": [{"type": "Accepted"}]});
    assert_eq!(diagnostics(value.clone()), [""; 0]);
    let stored = admit_stored(value.clone());
    assert!(stored.diagnostics.iter().all(Diagnostic::is_error));
    assert_eq!(stored.diagnostics[0].path.to_string(), "status.conditions[0].status");
    value["status"] = json!({"attachedListenerSets": 2});
    let Some(Object::Gateway(gateway)) = admit_stored(value).object else { panic!("a Gateway") };
    let status = gateway.status.as_ref().expect("a status");
    assert_eq!(status.attached_listener_sets, Some(2));
    assert_eq!(status.conditions[0].reason, "Pending");
}

#[test]
fn diagnostics_past_the_cap_are_counted_and_still_reject_the_object() {
    let mut spec = json!({"hostnames": ["not a hostname"]});
    for index in 0..MAX_DIAGNOSTICS_PER_RULE + 4_000 {
        spec[format!("x{index}")] = json!(1);
    }
    let admitted = admit(route(spec));
    assert_eq!((admitted.object, admitted.diagnostics.len()), (None, MAX_DIAGNOSTICS_PER_RULE + 2));
    let [.., count, error] = &admitted.diagnostics[..] else { panic!("expected a summary and an error") };
    assert_eq!(count.to_string(), "warning[PC0204] HTTPRoute/default/r: and 4,000 more: an unknown field");
    assert_eq!(error.rule.code, "PC0208");
}
