//! The Service that exposes a fleet's pods.

use portcullis_api::envoy_proxy::IpFamily;
use portcullis_api::envoy_proxy::provider::service::{ServiceSettings, ServiceType};
use serde_json::{Map, Value, json};

use super::manifest::{ManifestBuilder, ObjectOverrides, Resource};
use super::{Fleet, metadata};

/// The older form of a Service's `spec.loadBalancerSourceRanges`.
pub const SOURCE_RANGES_ANNOTATION: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// Adds the Service, unless there are no ports: the API server rejects a Service without any.
pub(super) fn add(fleet: &Fleet, builder: &mut ManifestBuilder) {
    if fleet.ports.is_empty() {
        return;
    }
    let settings = fleet.kubernetes().and_then(|settings| settings.service.as_ref());
    let (labels, annotations) = settings.map_or_else(Default::default, |settings| {
        (super::json_map(&settings.labels), super::json_map(&settings.annotations))
    });
    let overrides = ObjectOverrides {
        field: "envoyService",
        name: settings.and_then(|settings| settings.name.as_deref()),
        patch: settings.and_then(|settings| settings.patch.as_ref()),
        labels: Some(&labels),
        annotations: Some(&annotations),
    };
    builder.add(fleet, Resource::Service, &overrides, json!({"spec": spec(fleet, settings)}));
}

fn spec(fleet: &Fleet, settings: Option<&ServiceSettings>) -> Map<String, Value> {
    let ports = fleet.ports.iter().map(|port| {
        json!({
            "name": port.name(), "port": port.number, "protocol": port.protocol(), "targetPort": port.number,
        })
    });
    let service_type = settings.and_then(|settings| settings.service_type.clone());
    let service_type = service_type.unwrap_or(ServiceType::LoadBalancer);
    let mut spec = Map::new();
    let mut set = |field: &str, value: Value| drop(spec.insert(field.to_owned(), value));
    set("type", service_type.as_str().into());
    set("selector", metadata::selector(fleet));
    set("ports", ports.collect::<Vec<Value>>().into());
    // Only `Local` preserves client addresses. The field is not allowed on a ClusterIP Service.
    if service_type != ServiceType::ClusterIp {
        let policy = settings.and_then(|settings| settings.external_traffic_policy.as_ref());
        set("externalTrafficPolicy", policy.map_or("Local", |policy| policy.as_str()).into());
    }
    set_ip_families(fleet, &mut set);
    if let Some(settings) = settings {
        set_load_balancer_fields(settings, &mut set);
    }
    if service_type == ServiceType::LoadBalancer
        && settings.is_none_or(|settings| settings.load_balancer_ip.is_none())
        && let [address] = fleet.addresses.as_slice()
    {
        set("loadBalancerIP", address.to_string().into());
    }
    spec
}

fn set_ip_families(fleet: &Fleet, set: &mut impl FnMut(&str, Value)) {
    let (policy, families) = match fleet.settings.as_ref().and_then(|settings| settings.ip_family.as_ref()) {
        Some(IpFamily::Ipv4) => ("SingleStack", json!(["IPv4"])),
        Some(IpFamily::Ipv6) => ("SingleStack", json!(["IPv6"])),
        Some(IpFamily::DualStack) => ("RequireDualStack", json!(["IPv4", "IPv6"])),
        // Use whichever families the cluster has.
        Some(IpFamily::PreferDualStack | IpFamily::Other(_)) | None => {
            return set("ipFamilyPolicy", "PreferDualStack".into());
        }
    };
    set("ipFamilyPolicy", policy.into());
    set("ipFamilies", families);
}

/// Sets the LoadBalancer-only fields. Admission has checked that the Service has that type.
fn set_load_balancer_fields(settings: &ServiceSettings, set: &mut impl FnMut(&str, Value)) {
    if let Some(class) = settings.load_balancer_class.as_deref() {
        set("loadBalancerClass", class.into());
    }
    if let Some(allocates) = settings.allocate_load_balancer_node_ports {
        set("allocateLoadBalancerNodePorts", allocates.into());
    }
    if let Some(address) = settings.load_balancer_ip.as_deref() {
        set("loadBalancerIP", address.into());
    }
    if !settings.load_balancer_source_ranges.is_empty() {
        let ranges: Vec<&str> = settings.load_balancer_source_ranges.iter().map(|range| &**range).collect();
        set("loadBalancerSourceRanges", json!(ranges));
    }
}
