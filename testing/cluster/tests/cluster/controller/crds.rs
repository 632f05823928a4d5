//! CRD upgrades, downgrades and deletion under a running controller.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use portcullis_cluster_testing::{Bundle, Channel};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    client::{TrafficLoop, get},
    fixture::{CONTROLLER, Fixture, condition, condition_status, our_parent, status},
    site::{BYSTANDER, LISTENER_SET, SITE, route},
};

/// Releases between the oldest and newest supported ones, from both channels.
const INTERMEDIATE_RELEASES: [(&str, Channel); 4] = [
    ("v1.4.1", Channel::Standard),
    ("v1.5.1", Channel::Standard),
    ("v1.6.3", Channel::Experimental),
    ("v1.7.1", Channel::Standard),
];

/// A release without the safe-upgrades policy, which would reject a downgrade.
fn bundle(version: &str) -> Bundle {
    Bundle { version: version.to_owned(), channel: Channel::Experimental, safe_upgrades: false }
}

/// A route that v1.4 accepts and v1.7.1 rejects: a header value that injects a second header.
fn header_injection_route() -> String {
    route("smuggler", "smuggler.example").replace(
        "{backendRefs:",
        r#"{filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-a, value: "1\r\nx-b: 2"}]}}], backendRefs:"#,
    )
}

/// Whichever CRDs are installed, a route that current admission rejects reports that in its status, is not served,
/// and affects no other. New kinds and versions are picked up without a restart.
#[tokio::test(flavor = "multi_thread")]
async fn crd_changes_are_followed_and_objects_invalid_today_are_rejected() {
    let Some(mut fixture) = Fixture::dedicated("definitions", bundle("v1.4.0")).await else { return };
    fixture.start_controller();
    fixture.cluster.await_class(CONTROLLER, portcullis_cluster_testing::controller::CLASS).await.unwrap();
    let address = fixture.serve_site().await;
    fixture.cluster.apply(&header_injection_route()).unwrap();
    wait_until_rejected(&fixture, &address).await;

    fixture.cluster.apply(CROSS_NAMESPACE_ROUTE).unwrap();
    fixture.cluster.apply(&grant("v1beta1")).unwrap();
    wait_for_resolved_refs(&fixture, "True").await;

    let traffic = TrafficLoop::start(&address, BYSTANDER);
    for (version, channel) in INTERMEDIATE_RELEASES {
        fixture.cluster.install(&Bundle { channel, ..bundle(version) }).unwrap();
        let name = format!("under-{}", version.replace('.', "-"));
        fixture.cluster.apply(&route(&name, "under.example")).unwrap();
        fixture.accepted(SITE, &name).await;
        wait_for_supported_version(&fixture, "True").await;
    }
    fixture.cluster.install(&bundle("v1.7.1")).unwrap();
    assert_new_kind_and_version_are_watched(&fixture).await;
    assert_unknown_release_is_reported(&fixture).await;
    // Clear the status, so that it must be written again on an object that the newer CRDs would reject.
    let routes = fixture.objects("v1", "HTTPRoute", SITE);
    let clear_status = Patch::Merge(json!({"status": {"parents": []}}));
    routes.patch_status("smuggler", &PatchParams::default(), &clear_status).await.unwrap();
    wait_until_rejected(&fixture, &address).await;
    let (failures, successes) = traffic.stop().await;
    assert_eq!((failures, successes > 20), (Vec::new(), true), "{successes} correct responses");
    fixture.cluster.apply(&route("smuggler", "mended.example")).unwrap();
    fixture.accepted(SITE, "smuggler").await;

    fixture.kubectl(&["delete", "crd", "httproutes.gateway.networking.k8s.io"]);
    wait_for_response(&address, 404).await;
    fixture.cluster.install(&bundle("v1.7.1")).unwrap();
    fixture.cluster.apply(&route("bystander", BYSTANDER)).unwrap();
    fixture.accepted(SITE, "bystander").await;
    wait_for_response(&address, 200).await;
}

/// CRDs with an unknown or missing bundle version still work, and the class reports it.
async fn assert_unknown_release_is_reported(fixture: &Fixture) {
    for version in [json!("v2.0.0"), Value::Null] {
        annotate(fixture, &version).await;
        wait_for_supported_version(fixture, "False").await;
    }
    annotate(fixture, &json!("v1.7.1")).await;
    wait_for_supported_version(fixture, "True").await;
}

async fn annotate(fixture: &Fixture, version: &Value) {
    let patch = json!({"metadata": {"annotations": {"gateway.networking.k8s.io/bundle-version": version}}});
    let crds: Api<CustomResourceDefinition> = Api::all(fixture.client.clone());
    let name = "gateways.gateway.networking.k8s.io";
    crds.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
}

/// Waits for the class's SupportedVersion condition. The class stays accepted.
async fn wait_for_supported_version(fixture: &Fixture, supported: &str) {
    let is_expected = |status: &Value| {
        condition_status(status, "SupportedVersion") == Some(supported)
            && condition_status(status, "Accepted") == Some("True")
    };
    let what = format!("SupportedVersion={supported} and accepted");
    fixture.wait_for_status("GatewayClass", "", "portcullis", &what, is_expected).await;
}

async fn assert_new_kind_and_version_are_watched(fixture: &Fixture) {
    fixture.cluster.apply(LISTENER_SET).unwrap();
    let accepted = |status: &Value| condition_status(status, "Accepted") == Some("True");
    fixture.wait_for_status("ListenerSet", SITE, "more", "accepted, though its kind is new", accepted).await;
    wait_for_resolved_refs(fixture, "True").await;
    fixture.kubectl(&["delete", "referencegrant", "site", "--namespace=other"]);
    wait_for_resolved_refs(fixture, "False").await;
    fixture.cluster.apply(&grant("v1")).unwrap();
    wait_for_resolved_refs(fixture, "True").await;
}

/// Waits until the bystander route responds with this status.
async fn wait_for_response(address: &str, expected: u16) {
    wait_for_async(&format!("the bystander responds with {expected}"), async || {
        get(address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == expected)
    })
    .await;
}

/// Waits until the cross-namespace route has this ResolvedRefs status.
async fn wait_for_resolved_refs(fixture: &Fixture, condition_status: &str) {
    let is_expected = |status: &Value| {
        our_parent(status).and_then(|parent| self::condition_status(parent, "ResolvedRefs"))
            == Some(condition_status)
    };
    fixture
        .wait_for_status(
            "HTTPRoute",
            SITE,
            "abroad",
            &format!("ResolvedRefs={condition_status}"),
            is_expected,
        )
        .await;
}

/// Waits until the invalid route reports its rejection. It keeps its hostname, which responds with 500.
async fn wait_until_rejected(fixture: &Fixture, address: &str) {
    let is_rejected = |status: &Value| {
        our_parent(status).and_then(|parent| condition_status(parent, "Accepted")) == Some("False")
    };
    let route = fixture.wait_for_status("HTTPRoute", SITE, "smuggler", "refused", is_rejected).await;
    let accepted = condition(our_parent(status(&route)).unwrap(), "Accepted").unwrap();
    let message = accepted["message"].as_str().unwrap();
    assert!(message.contains("spec.rules[0].filters[0].responseHeaderModifier.set[0].value"), "{message}");
    wait_for_async("the refused route responds with 500", async || {
        get(address, "smuggler.example", "/").await.ok().filter(|(status, _)| *status == 500)
    })
    .await;
}

const CROSS_NAMESPACE_ROUTE: &str = "apiVersion: v1
kind: Namespace
metadata: {name: other}
---
apiVersion: v1
kind: Service
metadata: {namespace: other, name: echo}
spec: {ports: [{port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: site, name: abroad}
spec:
  parentRefs: [{name: web}]
  hostnames: [abroad.example]
  rules: [{backendRefs: [{name: echo, namespace: other, port: 80}]}]
";

/// A ReferenceGrant. v1.4 serves only v1beta1; from v1.7 on, v1 is preferred.
fn grant(version: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/{version}
kind: ReferenceGrant
metadata: {{namespace: other, name: site}}
spec:
  from: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: site}}]
  to: [{{group: '', kind: Service}}]
"
    )
}
