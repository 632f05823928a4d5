//! The Service that exposes a *fleet*, the proxy pods of one Gateway or GatewayClass.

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
    let labels = settings.map_or_default(|settings| super::json_map(&settings.labels));
    let annotations = settings.map_or_default(|settings| super::json_map(&settings.annotations));
    let overrides = ObjectOverrides {
        field: "envoyService",
        name: settings.and_then(|settings| settings.name.as_deref()),
        patch: settings.and_then(|settings| settings.patch.as_ref()),
        labels: Some(&labels),
        annotations: Some(&annotations),
    };
    builder.add(fleet, Resource::Service, &overrides, json!({"spec": spec(fleet, settings)}));
}

/// The Service's `spec`. Its type is LoadBalancer unless the settings say otherwise.
fn spec(fleet: &Fleet, settings: Option<&ServiceSettings>) -> Map<String, Value> {
    let ports = fleet.ports.iter().map(|port| {
        json!({
            "name": port.name(), "port": port.number, "protocol": port.protocol(), "targetPort": port.number,
        })
    });
    let service_type = settings.and_then(|settings| settings.service_type.clone());
    let service_type = service_type.unwrap_or(ServiceType::LoadBalancer);

    let mut spec = Map::new();
    spec.insert("type".to_owned(), service_type.as_str().into());
    spec.insert("selector".to_owned(), metadata::selector(fleet));
    spec.insert("ports".to_owned(), ports.collect::<Vec<Value>>().into());

    // The default is `Local`, because only that preserves client addresses. The field is not allowed on a ClusterIP Service.
    if service_type != ServiceType::ClusterIp {
        let policy = settings.and_then(|settings| settings.external_traffic_policy.as_ref());
        let policy = policy.map_or("Local", |policy| policy.as_str());
        spec.insert("externalTrafficPolicy".to_owned(), policy.into());
    }

    set_ip_families(fleet, &mut spec);
    if let Some(settings) = settings {
        set_load_balancer_fields(settings, &mut spec);
    }

    // Ask the load balancer for the address in the Gateway's spec, unless the settings name another. `loadBalancerIP` holds only one address, so this is done only if
    // the Gateway has exactly one.
    if service_type == ServiceType::LoadBalancer
        && settings.is_none_or(|settings| settings.load_balancer_ip.is_none())
        && let [address] = fleet.addresses.as_slice()
    {
        spec.insert("loadBalancerIP".to_owned(), address.to_string().into());
    }
    spec
}

/// Sets the Service's `ipFamilyPolicy` and `ipFamilies` from the EnvoyProxy's `ipFamily`.
fn set_ip_families(fleet: &Fleet, spec: &mut Map<String, Value>) {
    let ip_family = fleet.settings.as_ref().and_then(|settings| settings.ip_family.as_ref());
    let (policy, families) = match ip_family {
        Some(IpFamily::Ipv4) => ("SingleStack", Some(json!(["IPv4"]))),
        Some(IpFamily::Ipv6) => ("SingleStack", Some(json!(["IPv6"]))),
        Some(IpFamily::DualStack) => ("RequireDualStack", Some(json!(["IPv4", "IPv6"]))),
        // Use whichever families the cluster has.
        Some(IpFamily::PreferDualStack | IpFamily::Other(_)) | None => ("PreferDualStack", None),
    };

    spec.insert("ipFamilyPolicy".to_owned(), policy.into());
    if let Some(families) = families {
        spec.insert("ipFamilies".to_owned(), families);
    }
}

/// Sets the fields that only a LoadBalancer Service has. The type need not be checked here: validation rejects these settings with any other type.
fn set_load_balancer_fields(settings: &ServiceSettings, spec: &mut Map<String, Value>) {
    if let Some(class) = settings.load_balancer_class.as_deref() {
        spec.insert("loadBalancerClass".to_owned(), class.into());
    }
    if let Some(allocates) = settings.allocate_load_balancer_node_ports {
        spec.insert("allocateLoadBalancerNodePorts".to_owned(), allocates.into());
    }
    if let Some(address) = settings.load_balancer_ip.as_deref() {
        spec.insert("loadBalancerIP".to_owned(), address.into());
    }
    if !settings.load_balancer_source_ranges.is_empty() {
        let ranges: Vec<&str> = settings.load_balancer_source_ranges.iter().map(|range| &**range).collect();
        spec.insert("loadBalancerSourceRanges".to_owned(), json!(ranges));
    }
}
