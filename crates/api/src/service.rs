//! What is read from a core Service.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::Service;

/// The cluster IPs of a Service, of which the first may be repeated. Headless Services have none.
pub fn cluster_ips(service: &Service) -> impl Iterator<Item = IpAddr> {
    let written =
        service.spec.iter().flat_map(|spec| spec.cluster_ips.iter().flatten().chain(&spec.cluster_ip));
    written.filter_map(|text| text.parse().ok())
}
