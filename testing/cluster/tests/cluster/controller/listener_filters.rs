//! Listener filters (GEP-5224), which the official suite does not test.

use kube::api::{Patch, PatchParams};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    client::get_with,
    fixture::{Fixture, condition, condition_status, status},
};

/// A Gateway that checks every request with the service `auth`, and a route that matches the tenant header which it
/// returns.
const GATEWAY_WITH_AUTH: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: guarded, namespace: default}
spec:
  gatewayClassName: portcullis
  allowedListeners: {namespaces: {from: Same}}
  listeners:
  - name: http
    port: 80
    protocol: HTTP
    filters:
      requests:
      - type: ExternalAuth
        externalAuth:
          protocol: HTTP
          backendRef: {name: auth, port: 80}
          http: {allowedHeaders: [x-echo-set-header], allowedResponseHeaders: [x-tenant]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: by-tenant, namespace: default}
spec:
  parentRefs: [{name: guarded}]
  rules:
  - matches: [{path: {value: /app}, headers: [{name: x-tenant, value: gold}]}]
    backendRefs: [{name: gold, port: 80}]
  - matches: [{path: {value: /app}}]
    backendRefs: [{name: plain, port: 80}]
";

/// HTTP filters on a TCP listener, which the API server accepts in a ListenerSet.
const FILTER_ON_TCP_LISTENER: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: misplaced, namespace: default}
spec:
  parentRef: {name: guarded}
  listeners:
  - name: tcp
    port: 81
    protocol: TCP
    filters:
      requests:
      - type: ExternalAuth
        externalAuth: {protocol: HTTP, http: {}, backendRef: {name: auth, port: 80}}
";

const GRANT: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {name: to-auth, namespace: elsewhere}
spec:
  from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
  to: [{group: '', kind: Service}]
";

/// A Pod and its Service.
fn echo_backend((namespace, name): (&str, &str)) -> String {
    format!(
        "apiVersion: v1
kind: Service
metadata: {{namespace: {namespace}, name: {name}}}
spec: {{selector: {{app: {name}}}, ports: [{{port: 80, targetPort: 3000}}]}}
---
apiVersion: v1
kind: Pod
metadata: {{namespace: {namespace}, name: {name}, labels: {{app: {name}}}}}
spec:
  containers:
    - name: echo
      image: gcr.io/k8s-staging-gateway-api/echo-basic:v0.1.0
      env: [{{name: POD_NAME, value: {name}}}, {{name: NAMESPACE, value: {namespace}}}]
      readinessProbe: {{tcpSocket: {{port: 3000}}, periodSeconds: 1}}
"
    )
}

/// The condition of the Gateway's one listener.
fn listener_condition<'s>(status: &'s Value, name: &str) -> Option<&'s Value> {
    condition(&status["listeners"][0], name)
}

impl Fixture {
    /// Waits until a response has this status and contains this text.
    async fn wait_for_response(&self, address: &str, path: &str, headers: &str, expected: (u16, &str)) {
        wait_for_async(&format!("{path} with {headers:?} gets {expected:?}"), async || {
            let response = get_with(address, "guarded.example", path, headers).await.ok();
            response.filter(|(status, body)| *status == expected.0 && body.contains(expected.1))
        })
        .await;
    }

    /// Points the Gateway's filter to another service.
    async fn switch_service(&self, backend: Value) {
        let path = "/spec/listeners/0/filters/requests/0/externalAuth/backendRef";
        let change = json!([{"op": "replace", "path": path, "value": backend}]);
        let change = Patch::Json::<()>(serde_json::from_value(change).unwrap());
        let gateways = self.objects("v1", "Gateway", "default");
        gateways.patch("guarded", &PatchParams::default(), &change).await.unwrap();
    }

    /// Waits until the listener has ResolvedRefs=False with this reason and a message that names the filter.
    async fn wait_until_unresolved(&self, reason: &str) {
        let is_expected = |status: &Value| {
            let resolved = listener_condition(status, "ResolvedRefs");
            let names_filter =
                |found: &Value| found["message"].as_str().unwrap().contains("filters.requests[0]");
            resolved.is_some_and(|found| {
                found["status"] == "False" && found["reason"] == reason && names_filter(found)
            })
        };
        let gateway = self.wait_for_status("Gateway", "default", "guarded", reason, is_expected).await;
        assert_eq!(condition_status(&status(&gateway)["listeners"][0], "Accepted"), Some("True"));
    }
}

/// Requests are authorized before route matching, even if no rule matches. Rules see the headers that the service
/// sets. While the service reference is unresolved, all requests are denied and the listener reports why.
#[tokio::test(flavor = "multi_thread")]
async fn listener_external_auth_runs_before_route_matching() {
    let Some(fixture) = Fixture::start().await else { return };
    fixture.cluster.apply("apiVersion: v1\nkind: Namespace\nmetadata: {name: elsewhere}\n").unwrap();
    let pods = [("default", "auth"), ("default", "gold"), ("default", "plain"), ("elsewhere", "auth")];
    fixture.cluster.apply(&pods.map(echo_backend).join("---\n")).unwrap();
    fixture.cluster.apply(GATEWAY_WITH_AUTH).unwrap();
    let address = fixture.address("default", "guarded").await;

    // The auth service is echo-basic: it returns the header that `X-Echo-Set-Header` names, and `/status/N` gives N.
    let gold = "X-Echo-Set-Header: X-Tenant:gold\r\n";
    fixture.wait_for_response(&address, "/app", gold, (200, "\"pod\": \"gold\"")).await;
    fixture.wait_for_response(&address, "/app", "", (200, "\"pod\": \"plain\"")).await;
    fixture.wait_for_response(&address, "/app", "X-Tenant: gold\r\n", (200, "\"pod\": \"plain\"")).await;
    fixture.wait_for_response(&address, "/status/403", "", (403, "")).await; // no rule matches
    fixture.wait_for_response(&address, "/of-no-rule", "", (404, "")).await;

    fixture.switch_service(json!({"name": "nobody", "port": 80})).await;
    fixture.wait_until_unresolved("InvalidListenerFilterRef").await;
    fixture.wait_for_response(&address, "/app", gold, (500, "")).await;

    fixture.switch_service(json!({"name": "auth", "namespace": "elsewhere", "port": 80})).await;
    fixture.wait_until_unresolved("RefNotPermitted").await;
    fixture.wait_for_response(&address, "/app", gold, (500, "")).await;
    fixture.cluster.apply(GRANT).unwrap();
    fixture.wait_for_response(&address, "/app", gold, (200, "\"pod\": \"gold\"")).await;
    let resolved = |status: &Value| {
        listener_condition(status, "ResolvedRefs").is_some_and(|found| found["status"] == "True")
    };
    fixture.wait_for_status("Gateway", "default", "guarded", "resolved", resolved).await;

    fixture.cluster.apply(FILTER_ON_TCP_LISTENER).unwrap();
    let is_rejected = |status: &Value| {
        let accepted = listener_condition(status, "Accepted");
        accepted.is_some_and(|found| found["status"] == "False" && found["reason"] == "InvalidListenerFilter")
    };
    fixture
        .wait_for_status("ListenerSet", "default", "misplaced", "refused for its filter", is_rejected)
        .await;
}
