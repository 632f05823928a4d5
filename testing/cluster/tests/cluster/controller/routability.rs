//! Address routability (GEP-5093), which the official suite does not test.

use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};
use kube::{Api, api::ListParams};
use serde_json::{Value, json};

use crate::controller::fixture::{Fixture, condition, condition_status, status};

/// An address inside the test cluster's ServiceCIDR, 10.96.0.0/16, and one outside it.
const IN_SERVICE_CIDR: &str = "10.96.123.45";
const OUTSIDE_SERVICE_CIDR: &str = "10.97.0.1";

const GATEWAY: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: inner, namespace: default}
spec:
  gatewayClassName: portcullis
  addresses:
  - {routability: Cluster}
  - {routability: Cluster, value: 10.96.123.45}
  - {routability: Cluster, value: 10.97.0.1}
  - {routability: testing.x-k8s.io/sentinel}
  - {routability: example.com/private}
  listeners: [{name: http, port: 80, protocol: HTTP}]
";

/// Each entry is handled independently. An address in the ServiceCIDR becomes the cluster IP of a Service that
/// points to the Gateway's bound address. An entry that cannot be assigned is reported and does not block the
/// others.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_routable_addresses_are_assigned_through_services() {
    let Some(fixture) = Fixture::start().await else { return };
    fixture.cluster.apply(GATEWAY).unwrap();
    let settled = |status: &Value| {
        let count = status["addresses"].as_array().map_or(0, Vec::len);
        condition_status(status, "Programmed") == Some("True") && count == 3
    };
    let gateway = fixture
        .wait_for_status("Gateway", "default", "inner", "programmed with three addresses", settled)
        .await;
    let status = status(&gateway);

    let assigned = condition(status, "AddressesAssigned").unwrap();
    assert_eq!((&assigned["status"], &assigned["reason"]), (&json!("False"), &json!("PartiallyAssigned")));
    let message = assigned["message"].as_str().unwrap();
    for entry in ["spec.addresses[2]", "spec.addresses[4] requests routability example.com/private"] {
        assert!(message.contains(entry), "{message}");
    }
    let address = |index: usize| status["addresses"][index]["value"].as_str().unwrap();
    let routability: Vec<&str> =
        (0..3).map(|index| status["addresses"][index]["routability"].as_str().unwrap()).collect();
    assert_eq!(routability, ["Cluster", "Cluster", "testing.x-k8s.io/sentinel"]);
    assert_eq!(address(1), IN_SERVICE_CIDR);

    let services: Api<Service> = Api::namespaced(fixture.client.clone(), "default");
    let selector = ListParams::default().labels("gateway.networking.k8s.io/gateway-name=inner");
    let ips: Vec<String> =
        services.list(&selector).await.unwrap().items.into_iter().filter_map(cluster_ip).collect();
    assert_eq!(ips.len(), 2, "the API server rejects the cluster IP {OUTSIDE_SERVICE_CIDR}: {ips:?}");
    assert!(ips.iter().any(|ip| ip == address(0)) && ips.iter().any(|ip| ip == IN_SERVICE_CIDR), "{ips:?}");
    let slices: Api<EndpointSlice> = Api::namespaced(fixture.client.clone(), "default");
    for slice in slices.list(&selector).await.unwrap() {
        let endpoints: Vec<&String> =
            slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses).collect();
        assert_eq!(endpoints, [address(2)], "the Services lead to where the Gateway is bound");
    }
}

fn cluster_ip(service: Service) -> Option<String> {
    service.spec?.cluster_ip
}
