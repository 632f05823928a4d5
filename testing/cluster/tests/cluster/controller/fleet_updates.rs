//! A running fleet whose objects cannot be updated.

use portcullis_cluster_testing::controller::CLASS;
use serde_json::Value;

use crate::controller::{
    envoy_pods::{envoy_proxy, gateway},
    fixture::{Fixture, condition, condition_status, status},
    site::SITE,
};

const NOT_UPDATED: &str = "portcullis.dev/FleetNotUpdated";

/// The controller rejects the first of these settings, and the API server the second.
const INVALID_SERVICES: [(&str, &str); 2] = [
    ("patch: {value: {spec: {ports: x}}}", "EnvoyProxy: "),
    (
        "patch: {value: {spec: {loadBalancerSourceRanges: [10.0.0.0/88]}}}",
        "Service site/web-portcullis cannot be written: ",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn its_gateway_keeps_the_address_and_reports_the_reason() {
    let Some(fixture) = Fixture::start_fleets("native").await else { return };
    fixture.cluster.apply(&[envoy_proxy(1), gateway(CLASS, "web")].join("---\n")).unwrap();
    let address = fixture.address(SITE, "web").await;
    for (settings, reason) in INVALID_SERVICES {
        fixture.cluster.apply(&envoy_proxy(1).replace("annotations: {a: b}", settings)).unwrap();
        let has_reason = |status: &Value| {
            let message = condition(status, NOT_UPDATED).and_then(|condition| condition["message"].as_str());
            message.is_some_and(|message| message.starts_with(reason))
        };
        let gateway = fixture.wait_for_status("Gateway", SITE, "web", reason, has_reason).await;
        assert_eq!(condition_status(status(&gateway), "Programmed"), Some("True"), "{settings}");
        assert_eq!(status(&gateway)["addresses"][0]["value"], address, "{settings}");
    }
    fixture.cluster.apply(&envoy_proxy(1)).unwrap();
    let is_updated = |status: &Value| condition(status, NOT_UPDATED).is_none();
    fixture.wait_for_status("Gateway", SITE, "web", "updated", is_updated).await;
}
