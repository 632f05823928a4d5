//! Manifests shared by the tests of diagnostics.

/// A GatewayClass and the Gateway `web`. `listeners` is the content of a YAML flow sequence.
pub(crate) fn gateway(listeners: &str) -> String {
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
  allowedListeners: {{namespaces: {{from: All}}}}
  listeners: [{listeners}]
---
"
    )
}

/// The Gateway `web` on port 80, the IngressClass `nginx` for it, the Service `app`,
/// and the Secret `users` with a password.
pub(crate) fn shop() -> String {
    gateway("{name: http, protocol: HTTP, port: 80}")
        + "\
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: nginx, annotations: {portcullis.dev/config-map: default/nginx}}
spec:
  controller: k8s.io/ingress-nginx
  parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: web, namespace: default, scope: Namespace}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: nginx}, data: {hsts: 'true'}}
---
{apiVersion: v1, kind: Service, metadata: {name: app}, spec: {ports: [{port: 80}]}}
---
apiVersion: v1
kind: Secret
metadata: {name: users}
stringData:
  auth: 'demo:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ='
  .htpasswd: 'demo:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ='
---
"
}

/// An Ingress with one path of `shop.test`. `annotations` are entries of a YAML flow mapping, without nginx's prefix.
pub(crate) fn ingress(name: &str, annotations: &str, path: &str) -> String {
    let entries = annotations.split(", ").filter(|entry| !entry.is_empty());
    let annotations: Vec<String> =
        entries.map(|entry| format!("nginx.ingress.kubernetes.io/{entry}")).collect();
    format!(
        "\
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{name: {name}, annotations: {{{}}}}}
spec:
  ingressClassName: nginx
  rules:
    - host: shop.test
      http:
        paths:
          - {{path: '{path}', pathType: ImplementationSpecific, backend: {{service: {{name: app, port: {{number: 80}}}}}}}}
---
",
        annotations.join(", ")
    )
}

/// The Gateway `web` on port 80, with a route to the InferencePool `pool`, which has one member and a picker.
pub(crate) fn pool() -> String {
    gateway("{name: http, protocol: HTTP, port: 80}")
        + "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: web}]
  rules: [{backendRefs: [{group: inference.networking.k8s.io, kind: InferencePool, name: pool}]}]
---
apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata: {name: pool}
spec:
  selector: {matchLabels: {app: llm}}
  targetPorts: [{number: 8000}]
  endpointPickerRef: {name: picker, port: {number: 9002}, failureMode: FailClose}
---
apiVersion: v1
kind: Pod
metadata: {name: member, labels: {app: llm}}
status: {podIP: 10.1.0.1}
---
apiVersion: v1
kind: Service
metadata: {name: picker}
spec: {ports: [{port: 9002, appProtocol: http2}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: picker-1, labels: {kubernetes.io/service-name: picker}}
addressType: IPv4
ports: [{port: 9002}]
endpoints: [{addresses: [10.1.0.9]}]
"
}
