//! A Gateway with host owners and restrictions, its list, and objects of another namespace that compete for its hosts.

use serde_json::{Value, json};

use super::Picks;

/// One of those objects.
pub(super) fn object(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let hostname =
        |picks: &mut Picks<'_>| picks.value(json!(["a.test", "*.test", "b.test", "*.i.test", null]));
    let parent = json!({"name": "gw", "namespace": "default"});
    match *picks.of(&["Gateway", "ConfigMap", "ListenerSet", "HTTPRoute", "HTTPRoute"]) {
        "Gateway" => json!({"given": [gateway(name, picks), list(name, picks)]}),
        "ConfigMap" => list(name, picks),
        "ListenerSet" => {
            let mut listener = picks.value(json!([
                {"name": "l0", "port": 80, "protocol": "HTTP"},
                {"name": "l0", "port": 443, "protocol": "TLS", "tls": {"mode": "Passthrough"}},
            ]));
            listener["hostname"] = hostname(picks);
            json!({"ListenerSet": picks.of(&["other/a", "b"]), "parentRef": parent, "listeners": [listener]})
        }
        _ => {
            let hostnames: Vec<Value> =
                [(); 2].map(|()| hostname(picks)).into_iter().filter(Value::is_string).collect();
            let route = json!({
                "HTTPRoute": picks.of(&["other/r", "other/s", "r"]), "parentRefs": [parent], "hostnames": hostnames,
                "rules": [{"backendRefs": [{"name": "by-address", "port": 80}]}],
                "annotations": picks.value(json!([{}, {}, {"portcullis.dev/require": "authorization"}])),
            });
            json!({"given": [route, {"Service": "other/by-address", "ports": [80], "endpoints": ["10.1.0.9:80"]}]})
        }
    }
}

fn gateway(list: &str, picks: &mut Picks<'_>) -> Value {
    let all = json!({"namespaces": {"from": "All"}});
    let listeners = json!([
        {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": all},
        {"name": "https", "port": 443, "protocol": "HTTPS", "allowedRoutes": all, "tls": {"certificateRefs": [{"name": "cert"}]}},
    ]);
    let mut annotations = picks.value(json!([
        {}, {}, {},
        {"portcullis.dev/require": "authentication or authorization", "portcullis.dev/require-except": "a.test"},
        {"portcullis.dev/require": "https: backend-tls or client-certificate"},
        {"portcullis.dev/require": "login"},
        {"portcullis.dev/address-namespaces": ""},
    ]));
    annotations["portcullis.dev/host-owners"] = json!(list);
    json!({
        "Gateway": picks.of(&["gw", "gw", "gw", "gx"]), "annotations": annotations,
        "allowedListeners": all, "listeners": listeners,
    })
}

fn list(name: &str, picks: &mut Picks<'_>) -> Value {
    let hosts = picks.of(&[
        "a.test:",
        "a.test: other\nb.test:",
        "*.test:\na.test: other",
        "*.test: other\na.i.test:",
        "a.test: not_a_namespace",
        "*: other",
        "# nobody yet",
    ]);
    json!({"ConfigMap": name, "data": {"hosts": hosts}})
}
