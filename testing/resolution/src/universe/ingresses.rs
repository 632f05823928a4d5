//! Random Ingresses, with their classes and the objects that they refer to.

use portcullis_api::ingress::{ANNOTATION_PREFIX, CONTROLLER, NGINX_CONTROLLER};
use serde_json::{Map, Value, json};

use super::Picks;

/// A class, with a Gateway that accepts its Ingresses from all namespaces.
pub(super) fn class(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let all = json!({"namespaces": {"from": "All"}});
    let gateway = json!({"Gateway": "gw", "listeners": [
        {"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": all},
        {"name": "https", "port": 443, "protocol": "HTTPS", "allowedRoutes": all, "tls": {"certificateRefs": [{"name": "cert"}]}},
        {"name": "tls", "port": 8443, "protocol": "TLS", "tls": {"mode": "Passthrough"}, "allowedRoutes": {"kinds": [{"group": "networking.k8s.io", "kind": "Ingress"}]}},
    ]});
    let parameters = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": picks.of(&["gw", "gw", "gw", "gx"])});
    let annotations = json!({
        "ingressclass.kubernetes.io/is-default-class": picks.of(&["true", "false"]),
        "portcullis.dev/shared-hosts": picks.of(&["false", "true"]),
        "portcullis.dev/configure-gateway": picks.of(&["false", "true"]),
        "portcullis.dev/config-map": "default/nginx",
    });
    let controller = picks.of(&[CONTROLLER, NGINX_CONTROLLER]);
    let class = json!({"IngressClass": name, "controller": controller, "parameters": parameters, "annotations": annotations});
    let data = picks.value(json!([
        {"allow-snippet-annotations": "true"}, {"use-forwarded-headers": "true", "worker-processes": "2"}, {"hsts": "false", "otlp-collector-host": "otel.test", "ssl-protocols": "TLSv1.3"}, {"http-snippet": "a;"},
    ]));
    let secret = json!({"Secret": "site", "certificate": picks.value(json!([["*.i.test"], ["a.i.test"]]))});
    let target =
        json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": picks.of(&["gx", "gw"])});
    let guard =
        json!({"SecurityPolicy": "edge", "targetRefs": [target], "authorization": {"defaultAction": "Deny"}});
    json!({"given": [gateway, class, {"ConfigMap": "nginx", "data": data}, secret, guard]})
}

pub(super) fn ingress(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let annotations: Map<String, Value> = [(); 2].map(|()| annotation(picks)).into_iter().collect();
    let rules: Vec<Value> = (0..*picks.of(&[1, 2, 3])).map(|_| rule(picks)).collect();
    json!({
        "Ingress": name, "annotations": annotations, "rules": rules,
        "created": picks.of(&["2026-01-01", "2026-01-02"]),
        "ingressClassName": picks.value(json!(["nginx", "nginx", "nginx", null, "another"])),
        "tls": picks.value(json!([[], [{"secretName": "site"}], [{"hosts": ["a.i.test"], "secretName": "missing"}]])),
    })
}

fn annotation(picks: &mut Picks<'_>) -> (String, Value) {
    let (name, value) = picks.of(&[
        ("proxy-body-size", "8m"),
        ("auth-tls-secret", "default/ca"),
        ("auth-url", "https://$host/auth"),
        ("backend-protocol", "HTTPS"),
        ("canary", "true"),
        ("websocket-services", "app"),
        ("enable-access-log", "false"),
        ("enable-opentelemetry", "true"),
        ("from-to-www-redirect", "true"),
        ("server-snippet", "deny all;"),
        ("ssl-passthrough", "true"),
        ("canary-weight", "10"),
        ("limit-rps", "5"),
        ("rewrite-target", "/$1"),
        ("server-alias", "b.i.test"),
        ("server-snippet", "location /x { deny all; }"),
        ("whitelist-source-range", "10.0.0.0/8"),
    ]);
    (format!("{ANNOTATION_PREFIX}{name}"), json!(value))
}

fn rule(picks: &mut Picks<'_>) -> Value {
    let host = picks.of(&["a.i.test", "a.i.test", "b.i.test", "*.i.test", ""]);
    let backend = json!({"service": {"name": "app", "port": {"number": 80}}});
    let (path, path_type) = (
        picks.of(&["/", "/a", "/a/", "/(.*)", "/.well-known/acme-challenge/t"]),
        picks.of(&["Prefix", "Exact", "ImplementationSpecific"]),
    );
    json!({"host": host, "http": {"paths": [{"path": path, "pathType": path_type, "backend": backend}]}})
}
