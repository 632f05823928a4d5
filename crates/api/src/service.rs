//! What is read from a core Service.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;

/// The cluster IPs of a Service: `clusterIPs`, and then `clusterIP`, which normally repeats the first of them. Headless
/// Services have none.
pub fn cluster_ips(service: &Service) -> impl Iterator<Item = IpAddr> {
    let written =
        service.spec.iter().flat_map(|spec| spec.cluster_ips.iter().flatten().chain(&spec.cluster_ip));
    written.filter_map(|text| text.parse().ok())
}

/// Whether Kubernetes fills this EndpointSlice with the pods that its Service selects, so that its addresses are not a
/// user's choice. Anyone can write the `managed-by` label that says so, but Kubernetes then takes the slice over and
/// corrects its addresses.
#[must_use]
pub fn lists_selected_pods(service: &Service, slice: &EndpointSlice) -> bool {
    let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
    let manager =
        slice.metadata.labels.as_ref().and_then(|all| all.get("endpointslice.kubernetes.io/managed-by"));
    selector.is_some_and(|labels| !labels.is_empty())
        && manager.is_some_and(|name| name == "endpointslice-controller.k8s.io")
}
