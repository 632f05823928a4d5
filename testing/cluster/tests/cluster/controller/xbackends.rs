//! The Service that the controller maintains for an XBackend that selects pods.

use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};
use kube::{Api, api::ListParams};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    client::{TrafficLoop, get},
    fixture::{CONTROLLER, Fixture, condition_status},
    site::SITE,
};

const HOST: &str = "pods.example";

/// A pod with the label `track`, which no Service selects.
fn pod(track: &str) -> String {
    format!(
        "apiVersion: v1
kind: Pod
metadata: {{namespace: {SITE}, name: {track}, labels: {{track: {track}}}}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: echo
      image: portcullis:0.5.0
      args: [echo, '0.0.0.0:3000']
      readinessProbe: {{tcpSocket: {{port: 3000}}, periodSeconds: 1}}
"
    )
}

fn xbackend(track: &str) -> String {
    format!(
        "apiVersion: gateway.networking.x-k8s.io/v1alpha1
kind: XBackend
metadata: {{namespace: {SITE}, name: pods}}
spec: {{type: EndpointSelector, endpointSelector: {{matchLabels: {{track: {track}}}}}, port: {{number: 3000}}}}
"
    )
}

fn route(gateway: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: {SITE}, name: pods}}
spec:
  parentRefs: [{{name: {gateway}}}]
  hostnames: [{HOST}]
  rules: [{{backendRefs: [{{group: gateway.networking.x-k8s.io, kind: XBackend, name: pods}}]}}]
"
    )
}

/// Waits until this many Services belong to the XBackend, and returns them.
async fn wait_for_services(fixture: &Fixture, count: usize) -> Vec<Service> {
    let services: Api<Service> = Api::namespaced(fixture.client.clone(), SITE);
    wait_for_async(&format!("the XBackend has {count} Services"), async || {
        let mut found = services.list(&ListParams::default()).await.unwrap().items;
        found.retain(|service| service.metadata.name.as_ref().unwrap().starts_with("xbackend-pods-"));
        (found.len() == count).then_some(found)
    })
    .await
}

/// Waits until the XBackend's EndpointSlices list only this pod, and a request succeeds.
async fn wait_for_pod(fixture: &Fixture, address: &str, pod: &str) {
    let slices: Api<EndpointSlice> = Api::namespaced(fixture.client.clone(), SITE);
    wait_for_async(&format!("{pod} is served"), async || {
        let slices = slices.list(&ListParams::default()).await.unwrap();
        let endpoints = slices.into_iter().flat_map(|slice| slice.endpoints.unwrap_or_default());
        let pods: Vec<String> = endpoints.filter_map(|endpoint| endpoint.target_ref?.name).collect();
        pods == [pod] && matches!(get(address, HOST, "/").await, Ok((200, _)))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn selected_pods_are_served_through_a_service_that_follows_the_xbackend() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    fixture
        .cluster
        .apply(&[pod("blue"), pod("green"), xbackend("blue"), route("web")].join("---\n"))
        .unwrap();
    fixture.cluster.wait(&["pod/blue", "pod/green", "--namespace", SITE], "condition=Ready").unwrap();
    wait_for_pod(&fixture, &address, "blue").await;
    let is_resolved =
        |status: &Value| condition_status(&status["ancestors"][0], "ResolvedRefs") == Some("True");
    fixture.wait_for_status("XBackend", SITE, "pods", "resolved", is_resolved).await;
    let service = json!(wait_for_services(&fixture, 1).await[0]);
    assert_eq!(
        (&service["spec"]["clusterIP"], &service["spec"]["selector"]),
        (&json!("None"), &json!({"track": "blue"}))
    );

    let traffic = TrafficLoop::start(&address, HOST);
    fixture.cluster.apply(&xbackend("green")).unwrap();
    wait_for_pod(&fixture, &address, "green").await;
    assert_eq!(traffic.stop().await.0, Vec::<String>::new(), "while the selector changes");
    fixture.kubectl(&["delete", "pod/blue", "--namespace", SITE]);
    assert_eq!(get(&address, HOST, "/").await.unwrap().0, 200);

    let name = service["metadata"]["name"].as_str().unwrap();
    fixture.kubectl(&["delete", "service", name, "--namespace", SITE]);
    assert_ne!(json!(wait_for_services(&fixture, 1).await[0].metadata.uid), service["metadata"]["uid"]);

    // It stays while the XBackend is unused.
    let uid = wait_for_services(&fixture, 1).await[0].metadata.uid.clone();
    fixture.cluster.apply(&route("of-another-controller")).unwrap();
    fixture
        .wait_for_status("XBackend", SITE, "pods", "unused", |status| status["ancestors"][0].is_null())
        .await;
    fixture.cluster.apply(&route("web")).unwrap();
    wait_for_pod(&fixture, &address, "green").await;
    assert_eq!(wait_for_services(&fixture, 1).await[0].metadata.uid, uid);

    // Without a controller, the garbage collector deletes it.
    assert!(fixture.cluster.terminate(CONTROLLER));
    fixture.kubectl(&["delete", "xbackend/pods", "--namespace", SITE]);
    wait_for_services(&fixture, 0).await;
}
