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
    let tls = Tls::of("far.example");
    let host = fixture.cluster.network().address();
    let far =
        crate::controller::site::service("far", host, 3000).replace("namespace: site", "namespace: far");
    fixture.cluster.apply(&format!("{FAR}---\n{far}---\n{}", secret("far", "certificate", &tls))).unwrap();
    let traffic = crate::controller::client::TrafficLoop::start(&address, BYSTANDER);
    for _ in 0..2 {
        fixture.cluster.apply(GRANTS).unwrap();
        resolves(&fixture, "True").await;
        wait_for_async("the far backend is served", async || {
            get(&address, "far.example", "/").await.ok().filter(|(status, _)| *status == 200)
        })
        .await;
        wait_for_async("the far certificate is shown", async || tls.shown(&address).await.ok()).await;

        fixture.kubectl(&["delete", "referencegrant", "--all", "--namespace=far"]);
        resolves(&fixture, "False").await;
        let (status, _) = get(&address, "far.example", "/").await.unwrap();
        assert_eq!(status, 500, "what the status says is in effect");
        wait_for_async("the far certificate is shown no more", async || tls.shown(&address).await.err())
            .await;
    }
    let (wrong, right) = traffic.end().await;
    assert_eq!((wrong, right > 20), (Vec::new(), true), "{right} correct responses");
}

/// Waits until the route and the listener have this ResolvedRefs status.
async fn resolves(fixture: &Fixture, expected: &str) {
    let what = format!("ResolvedRefs={expected}");
    let of_route = |status: &Value| {
        our_parent(status).and_then(|parent| condition_status(parent, "ResolvedRefs")) == Some(expected)
    };
    fixture.wait_for_status("HTTPRoute", SITE, "far", &what, of_route).await;
    let of_listener =
        |status: &Value| condition_status(&status["listeners"][1], "ResolvedRefs") == Some(expected);
    fixture.wait_for_status("Gateway", SITE, "web", &what, of_listener).await;
}

const FAR: &str = "apiVersion: v1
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
