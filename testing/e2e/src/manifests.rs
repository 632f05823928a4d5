//! Manifests that many tests use: a Gateway `web`, its route `r` and the backend Service `a`.

/// A GatewayClass and the Gateway. `listeners` is the content of a YAML flow sequence, without the brackets.
#[must_use]
pub fn gateway(listeners: &str) -> String {
    format!(
        "\
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: portcullis}}
spec: {{controllerName: portcullis.dev/gateway-controller}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: web}}
spec:
  gatewayClassName: portcullis
  listeners: [{listeners}]
"
    )
}

/// A Gateway with one listener, its route and no Service.
#[must_use]
pub fn http(port: u16) -> String {
    http_gateway(port) + ROUTE
}

/// A Gateway with one listener, its route and the route's Service.
#[must_use]
pub fn served(port: u16) -> String {
    format!("{}{SERVICE}", http(port))
}

/// The route.
pub const ROUTE: &str = "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: web}]
  rules:
  - backendRefs: [{name: a, port: 80}]
";

/// The Service, without endpoints.
pub const SERVICE: &str = "---
apiVersion: v1
kind: Service
metadata: {name: a}
spec: {ports: [{port: 80}]}
";

/// A Service with one endpoint at a loopback port.
#[must_use]
pub fn service(name: &str, port: u16) -> String {
    format!(
        r#"---
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec: {{ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: {name}-1, labels: {{kubernetes.io/service-name: {name}}}}}
addressType: IPv4
ports: [{{port: {port}}}]
endpoints: [{{addresses: ["127.0.0.1"]}}]
"#
    )
}

/// An HTTPRoute `name` that sends a path prefix to the Service of the same name, and that Service.
#[must_use]
pub fn prefix(name: &str, path: &str, port: u16) -> String {
    let route = format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: {name}}}
spec:
  parentRefs: [{{name: web}}]
  rules: [{{matches: [{{path: {{value: {path}}}}}], backendRefs: [{{name: {name}, port: 80}}]}}]
"
    );
    route + &service(name, port)
}

/// A GatewayClass and the Gateway, with the one listener `http`.
#[must_use]
pub fn http_gateway(port: u16) -> String {
    gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}"))
}

/// An [`http_gateway`] with an EnvoyProxy. `settings` is the content of a YAML flow mapping.
#[must_use]
pub fn with_envoy_proxy(port: u16, settings: &str) -> String {
    format!(
        "{}  infrastructure: {{parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: web}}}}\n---\n\
         apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: EnvoyProxy\nmetadata: {{name: web}}\nspec: {{{settings}}}\n",
        http_gateway(port)
    )
}

/// An HTTPRoute of the Gateway. `rules` is the content of a YAML flow sequence.
#[must_use]
pub fn route_with_rules(name: &str, rules: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\n\
         spec: {{parentRefs: [{{name: web}}], rules: [{rules}]}}\n"
    )
}

/// An HTTPRoute that sends the prefix `/name` to the Service `app`. `fields` are further fields of its rule, in YAML flow style.
#[must_use]
pub fn route(name: &str, fields: &str) -> String {
    let rule = format!("matches: [{{path: {{value: /{name}}}}}], backendRefs: [{{name: app, port: 80}}]");
    route_with_rules(name, &format!("{{{rule}, {fields}}}"))
}

/// One of Envoy Gateway's policies, with the name of its target. `settings` is the content of a YAML flow mapping.
#[must_use]
pub fn policy(kind: &str, target_kind: &str, target: &str, settings: &str) -> String {
    let reference = format!("{{group: gateway.networking.k8s.io, kind: {target_kind}, name: {target}}}");
    format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: {kind}\nmetadata: {{name: {target}}}\n\
         spec: {{targetRefs: [{reference}], {settings}}}\n"
    )
}

/// A [`route`] and its SecurityPolicy.
#[must_use]
pub fn secured_route(name: &str, settings: &str) -> String {
    route(name, "") + &policy("SecurityPolicy", "HTTPRoute", name, settings)
}

/// A [`service`] whose endpoint has a certificate for `hostname` from this CA, with its BackendTLSPolicy.
#[must_use]
pub fn tls_service(name: &str, port: u16, hostname: &str, ca: &crate::TestCa) -> String {
    let policy = format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: BackendTLSPolicy\nmetadata: {{name: {name}}}\nspec:\n  \
         targetRefs: [{{group: '', kind: Service, name: {name}}}]\n  \
         validation: {{hostname: {hostname}, caCertificateRefs: [{{group: '', kind: ConfigMap, name: {name}}}]}}\n"
    );
    service(name, port) + &config_map(name, &[("ca.crt", &ca.pem())]) + &policy
}

/// A Secret with these keys and values.
#[must_use]
pub fn secret(name: &str, entries: &[(&str, &str)]) -> String {
    with_data("Secret", name, "stringData", entries)
}

/// A ConfigMap with these keys and values.
#[must_use]
pub fn config_map(name: &str, entries: &[(&str, &str)]) -> String {
    with_data("ConfigMap", name, "data", entries)
}

fn with_data(kind: &str, name: &str, field: &str, entries: &[(&str, &str)]) -> String {
    let data: serde_json::Value = entries.iter().copied().collect();
    format!("---\napiVersion: v1\nkind: {kind}\nmetadata: {{name: {name}}}\n{field}: {data}\n")
}

/// The IngressClass `nginx` of the Gateway, and its ConfigMap with these keys and values.
#[must_use]
pub fn ingress_class(config: &[(&str, &str)]) -> String {
    config_map("nginx", config)
        + "---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: nginx, annotations: {portcullis.dev/config-map: default/nginx}}
spec:
  controller: k8s.io/ingress-nginx
  parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: web, namespace: default, scope: Namespace}
"
}

/// An Ingress of that class. `name` may have a namespace, annotations have no prefix, and a path is written as
/// `Prefix a.test/path service`. Fields of its spec can be appended.
#[must_use]
pub fn ingress(name: &str, annotations: &[(&str, &str)], paths: &[&str]) -> String {
    let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
    let annotation = |(name, value): &(&str, &str)| format!("nginx.ingress.kubernetes.io/{name}: {value:?},");
    let rule = |text: &&str| {
        let [path_type, url, service] = text.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{text} is not a path")
        };
        let (host, path) = url.split_at(url.find('/').unwrap());
        let backend = format!("{{service: {{name: {service}, port: {{number: 80}}}}}}");
        format!(
            "{{host: {host:?}, http: {{paths: [{{path: {path:?}, pathType: {path_type}, backend: {backend}}}]}}}},"
        )
    };
    let (annotations, rules): (String, String) =
        (annotations.iter().map(annotation).collect(), paths.iter().map(rule).collect());
    format!(
        "---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{namespace: {namespace}, name: {name}, annotations: {{{annotations}}}}}
spec:
  ingressClassName: nginx
  rules: [{rules}]
"
    )
}
