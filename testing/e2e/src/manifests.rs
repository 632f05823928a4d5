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
    format!("{}{ROUTE}", gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}")))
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
