//! Tests of the warnings about namespaces that share a Gateway.

use super::*;
use crate::offline::{Offline, sample};

const SHOP: &str = "---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: admin}
spec: {selector: {app: admin}, clusterIP: 10.96.0.5, ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  namespace: shop
  name: admin
  labels: {kubernetes.io/service-name: admin, endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io}
addressType: IPv4
endpoints: [{addresses: [10.1.0.5]}]
ports: [{port: 80}]
";

/// A route, and its Backend with one endpoint.
fn tenant(namespace: &str, host: &str, address: &str) -> String {
    let field = if address.starts_with("10.") { "ip: {address" } else { "fqdn: {hostname" };
    format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: {namespace}, name: r}}
spec:
  parentRefs: [{{namespace: default, name: web}}]
  hostnames: ['{host}']
  rules: [{{backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: b}}]}}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {{namespace: {namespace}, name: b}}
spec: {{endpoints: [{{{field}: {address}, port: 80}}}}]}}
"
    )
}

fn warnings(manifests: &str) -> Vec<String> {
    let gateway =
        sample::gateway("{name: l, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}");
    let (offline, _) = Offline::of(&(gateway + manifests));
    assert_eq!(offline.admission, []);
    let model = &offline.resolver.resolved().model;
    lint_tenants(&distinct_ports(model), model, &offline.store)
        .into_iter()
        .map(|warning| warning.message)
        .collect()
}

#[test]
fn an_address_of_another_namespace_is_reported() {
    let found = |namespace, address| warnings(&(tenant(namespace, "a.test", address) + SHOP));
    for address in ["10.1.0.5", "10.96.0.5", "admin.shop", "other.shop.svc", "a.other.shop.svc.cluster.local"]
    {
        assert_eq!(
            found("blog", address),
            [format!("Backend/blog/b leads to {address}:80, which is in namespace shop")]
        );
        assert_eq!([found("shop", address), found("default", address)].concat(), [""; 0], "{address}");
    }
    for address in ["10.1.0.6", "other.shop", "a.b.svc.example.com"] {
        assert_eq!(found("blog", address), [""; 0], "{address}");
    }
}

#[test]
fn a_host_that_is_taken_from_a_tenants_wildcard_is_reported() {
    let found = |owner, taker, host| {
        warnings(&(tenant(owner, "*.a.test", "10.0.0.9") + &tenant(taker, host, "10.0.0.9")))
    };
    for host in ["b.a.test", "*.b.a.test"] {
        assert_eq!(
            found("shop", "blog", host),
            [format!("HTTPRoute/blog/r takes {host} from *.a.test of namespace shop")]
        );
    }
    for (owner, taker, host) in
        [("default", "blog", "b.a.test"), ("shop", "default", "b.a.test"), ("shop", "blog", "a.test")]
    {
        assert_eq!(found(owner, taker, host), [""; 0], "{owner}, {taker}, {host}");
    }
}
