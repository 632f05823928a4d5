//! What is read from a core Service.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;

/// The cluster IPs of a Service, of which the first may be repeated. Headless Services have none.
pub fn cluster_ips(service: &Service) -> impl Iterator<Item = IpAddr> {
    let written =
        service.spec.iter().flat_map(|spec| spec.cluster_ips.iter().flatten().chain(&spec.cluster_ip));
    written.filter_map(|text| text.parse().ok())
}

/// Whether Kubernetes fills this EndpointSlice of a Service with the pods that the Service selects. Anyone can write
/// the label that says so, but Kubernetes then corrects the slice.
#[must_use]
pub fn lists_selected_pods(service: &Service, slice: &EndpointSlice) -> bool {
    let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
    let manager =
        slice.metadata.labels.as_ref().and_then(|all| all.get("endpointslice.kubernetes.io/managed-by"));
    selector.is_some_and(|labels| !labels.is_empty())
        && manager.is_some_and(|name| name == "endpointslice-controller.k8s.io")
}
