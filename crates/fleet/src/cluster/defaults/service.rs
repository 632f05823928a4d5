//! Fills the operator's defaults into an EnvoyProxy's settings for the Service in front of the proxy pods.
//!
//! The delicate part is the *source ranges*, which restrict the networks that may connect. If Kubernetes would silently ignore some, that is an error.

use std::collections::BTreeMap;

use portcullis_api::envoy_proxy::provider::service::{ServiceSettings, ServiceType};
use serde_json::json;

use super::{fill_field, fill_list, fill_map};
use crate::cluster::{Fleet, SOURCE_RANGES_ANNOTATION, SettingsError, patch};

/// Settings for a Service in which nothing is set.
const UNSET_SERVICE: ServiceSettings = ServiceSettings {
    annotations: BTreeMap::new(),
    labels: BTreeMap::new(),
    service_type: None,
    load_balancer_class: None,
    allocate_load_balancer_node_ports: None,
    load_balancer_source_ranges: Vec::new(),
    load_balancer_ip: None,
    external_traffic_policy: None,
    patch: None,
    name: None,
};

/// An EnvoyProxy's settings for the Service, with the defaults for what they leave unset.
///
/// # Errors
/// If the default source ranges would have no effect, or would override ranges that the fleet sets in an annotation.
pub(super) fn filled(
    configured: Option<ServiceSettings>,
    defaults: &ServiceSettings,
    fleet: &Fleet,
) -> Result<ServiceSettings, SettingsError> {
    let mut service = configured.unwrap_or(UNSET_SERVICE);
    if !chooses_type(&service) {
        service.service_type.clone_from(&defaults.service_type);
    }

    let takes_default_ranges =
        service.load_balancer_source_ranges.is_empty() && !defaults.load_balancer_source_ranges.is_empty();
    if takes_default_ranges {
        check_default_ranges(&service, fleet)?;
    }

    fill_map(&mut service.annotations, &defaults.annotations, &fleet.annotations);
    fill_map(&mut service.labels, &defaults.labels, &fleet.labels);
    fill_field(&mut service.external_traffic_policy, defaults.external_traffic_policy.as_ref());
    if service.service_type == Some(ServiceType::LoadBalancer) {
        fill_field(&mut service.load_balancer_class, defaults.load_balancer_class.as_ref());
        fill_field(
            &mut service.allocate_load_balancer_node_ports,
            defaults.allocate_load_balancer_node_ports.as_ref(),
        );
        fill_list(&mut service.load_balancer_source_ranges, &defaults.load_balancer_source_ranges);
    }
    Ok(service)
}

/// Whether an EnvoyProxy really chooses the Service's type.
///
/// The API server sets the type to `LoadBalancer` if the user leaves it out, so we cannot tell whether the user chose that. If we took it as a choice, a fleet
/// whose default is `ClusterIP` could be exposed to the internet by accident. So `LoadBalancer` counts only together with a setting for load balancers.
fn chooses_type(service: &ServiceSettings) -> bool {
    match service.service_type {
        None => false,
        Some(ServiceType::LoadBalancer) => {
            service.load_balancer_class.is_some()
                || service.allocate_load_balancer_node_ports.is_some()
                || service.load_balancer_ip.is_some()
                || !service.load_balancer_source_ranges.is_empty()
        }
        Some(_) => true,
    }
}

/// Checks that the default source ranges can restrict this Service, and that they override no other ranges.
fn check_default_ranges(service: &ServiceSettings, fleet: &Fleet) -> Result<(), SettingsError> {
    let error = |field: &str, message: String| {
        Err(SettingsError { path: format!("spec.provider.kubernetes.envoyService.{field}"), message })
    };
    if service.service_type == Some(ServiceType::NodePort) {
        return error("type", "the controller's default source ranges cannot restrict a NodePort".to_owned());
    }
    // Source ranges can also be given in an annotation. Kubernetes ignores that annotation if the field is set, as it would be by our default.
    if has_ranges_annotation(service, fleet) {
        let message = format!(
            "must be used instead of the annotation {SOURCE_RANGES_ANNOTATION}, which the controller's default \
             source ranges would override"
        );
        return error("loadBalancerSourceRanges", message);
    }
    Ok(())
}

/// Whether the Service would get the annotation for source ranges: from the Gateway, the settings or the patch.
fn has_ranges_annotation(service: &ServiceSettings, fleet: &Fleet) -> bool {
    // Applying the patch to an empty object shows what the patch adds.
    let patched = service.patch.as_ref().and_then(|patch| patch::apply(patch, json!({})).ok());
    let patched_annotations = patched.as_ref().and_then(|patched| patched.pointer("/metadata/annotations"));
    fleet.annotations.contains_key(SOURCE_RANGES_ANNOTATION)
        || service.annotations.contains_key(SOURCE_RANGES_ANNOTATION)
        || patched_annotations.is_some_and(|annotations| annotations.get(SOURCE_RANGES_ANNOTATION).is_some())
}
