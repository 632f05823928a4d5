//! The labels under which the rules of an Ingress appear in the `nginx_ingress_controller_*` metrics. We export these
//! metrics under the names and labels of ingress-nginx, so that its dashboards keep working.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Origin;
use crate::serial::is_default;

/// The metric labels of a rule, besides those that follow from its route's name and namespace.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NginxMetricLabels {
    /// The `spec.controller` of the IngressClass.
    pub controller_class: Arc<str>,
    /// The host as the Ingress has it, or `_` for none. It is never taken from a request.
    pub host: Arc<str>,
    /// The path as the Ingress has it.
    pub path: Arc<str>,
    /// The name of the path's main Service, even for a request that goes to a canary. Empty if the path has no Service.
    pub service: Arc<str>,
    /// The path's canaries: the Services of canary Ingresses, which get a part of its requests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub canaries: Vec<CanaryLabel>,
}

/// The value of the label `canary` for the requests that go to one canary Service.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CanaryLabel {
    /// The Service of the canary.
    pub service: Origin,
    /// The label's value: `NAMESPACE-SERVICE-PORT`.
    pub value: Arc<str>,
}
