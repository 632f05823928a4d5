//! The status and diagnostics of each kind of object.
//!
//! A status describes what is finally served, so it may depend on any part of this crate. That is why this module is in
//! the top layer. Some kinds have a status that needs nothing from a higher layer than the kind's own module. Their
//! `outcome` function is in that module instead of here.

mod backend;
mod backend_tls_policy;
mod backend_traffic_policy;
mod client_traffic_policy;
mod gateway;
mod inference_pool;
mod ingress;
mod listener;
mod listener_set;
mod lost_traffic;
mod policy_failures;
mod reference_grant;
mod rejected;
mod route;
mod service_parent;
mod unserved_listeners;
mod unserved_routes;
mod xbackend;
mod xbackend_traffic_policy;
mod xtelemetry_policy;

use portcullis_api::{Kind, ObjectKey};

use crate::assembly::policy_filters;
use crate::assembly::route_overlaps::Losses;
use crate::base::outcome::Outcome;
use crate::base::view::View;
use crate::policy_kinds::patch_policy;
use crate::references::{backends, envoy_proxy, gateway_classes, http_route_filter};

pub use lost_traffic::ingress_path_field;
pub(crate) use rejected::rejected_outcome;

/// The status and diagnostics of an object that has passed admission. For a route, `losses` are those of its `matches`
/// whose requests go to other routes.
pub(crate) fn admitted_outcome(view: &View<'_>, key: &ObjectKey, losses: Option<&Losses>) -> Outcome {
    match key.kind {
        Kind::GatewayClass => gateway_classes::outcome(view, key),
        Kind::Gateway => gateway::outcome(view, key),
        Kind::ListenerSet => listener_set::outcome(view, key),
        Kind::BackendTlsPolicy => backend_tls_policy::outcome(view, key),
        Kind::ReferenceGrant => reference_grant::outcome(view, key),
        Kind::Backend => backend::outcome(view, key),
        Kind::XBackend => xbackend::outcome(view, key),
        Kind::InferencePool => inference_pool::outcome(view, key),
        Kind::XBackendTrafficPolicy => xbackend_traffic_policy::outcome(view, key),
        Kind::HttpRouteFilter => http_route_filter::outcome(view, key),
        Kind::EnvoyProxy => envoy_proxy::outcome(view, key),
        Kind::EndpointSlice => backends::slice_outcome(view, key),
        kind if kind.is_envoy_gateway_policy() => envoy_gateway_policy_outcome(view, key),
        Kind::XTelemetryPolicy => xtelemetry_policy::outcome(view, key),
        Kind::IngressClass => ingress::class_outcome(view, key),
        Kind::Ingress => ingress::outcome(view, key, losses),
        // The remaining kinds that get a status are routes.
        _ => route::outcome(view, key, losses),
    }
}

/// The status and diagnostics of one of Envoy Gateway's policies, rejected or not.
fn envoy_gateway_policy_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    match key.kind {
        Kind::BackendTrafficPolicy => backend_traffic_policy::outcome(view, key),
        Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy => policy_filters::outcome(view, key),
        Kind::ClientTrafficPolicy => client_traffic_policy::outcome(view, key),
        // The remaining kind is EnvoyPatchPolicy.
        _ => patch_policy::outcome(view, key),
    }
}
