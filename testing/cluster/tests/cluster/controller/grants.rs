//! Creating and deleting ReferenceGrants.

use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    certificates::{Tls, secret},
    client::get,
    fixture::{Fixture, condition_status, our_parent},
    site::{BYSTANDER, SITE},
};

/// Traffic and statuses follow the grants as they are created and deleted. A route that needs no grant is
/// unaffected.
#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_reference_grant_revokes_access() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    let tls = Tls::self_signed("far.example");
    let host = fixture.cluster.network().address();
    let remote_service =
        crate::controller::site::service("far", host, 3000).replace("namespace: site", "namespace: far");
    fixture
        .cluster
        .apply(&format!(
            "{CROSS_NAMESPACE_REFERENCES}---\n{remote_service}---\n{}",
            secret("far", "certificate", &tls)
        ))
        .unwrap();
    let traffic = crate::controller::client::TrafficLoop::start(&address, BYSTANDER);
    for _ in 0..2 {
        fixture.cluster.apply(GRANTS).unwrap();
        wait_for_resolved_refs(&fixture, "True").await;
        wait_for_async("the cross-namespace backend is served", async || {
            get(&address, "far.example", "/").await.ok().filter(|(status, _)| *status == 200)
        })
        .await;
        wait_for_async("the cross-namespace certificate is presented", async || {
            tls.connect_tls(&address).await.ok()
        })
        .await;

        fixture.kubectl(&["delete", "referencegrant", "--all", "--namespace=far"]);
        wait_for_resolved_refs(&fixture, "False").await;
        let (status, _) = get(&address, "far.example", "/").await.unwrap();
        assert_eq!(status, 500, "traffic must match the reported status");
        wait_for_async("the cross-namespace certificate is no longer presented", async || {
            tls.connect_tls(&address).await.err()
        })
        .await;
    }
    let (failures, successes) = traffic.stop().await;
    assert_eq!((failures, successes > 20), (Vec::new(), true), "{successes} correct responses");
}

/// Waits until the route and the listener have this ResolvedRefs status.
async fn wait_for_resolved_refs(fixture: &Fixture, expected: &str) {
    let what = format!("ResolvedRefs={expected}");
    let route_matches = |status: &Value| {
        our_parent(status).and_then(|parent| condition_status(parent, "ResolvedRefs")) == Some(expected)
    };
    fixture.wait_for_status("HTTPRoute", SITE, "far", &what, route_matches).await;
    let listener_matches =
        |status: &Value| condition_status(&status["listeners"][1], "ResolvedRefs") == Some(expected);
    fixture.wait_for_status("Gateway", SITE, "web", &what, listener_matches).await;
}

const CROSS_NAMESPACE_REFERENCES: &str = "apiVersion: v1
kind: Namespace
metadata: {name: far}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: web}
spec:
  gatewayClassName: portcullis
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: certificate, namespace: far}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: site, name: far}
spec:
  parentRefs: [{name: web}]
  hostnames: [far.example]
  rules: [{backendRefs: [{name: far, namespace: far, port: 80}]}]
";

const GRANTS: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {namespace: far, name: routes}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: site}]
  to: [{group: '', kind: Service}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {namespace: far, name: gateways}
spec:
  from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: site}]
  to: [{group: '', kind: Secret}]
";
