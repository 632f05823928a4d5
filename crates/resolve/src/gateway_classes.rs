//! GatewayClasses: whose Gateways are ours.

mod bundle;

use std::sync::Arc;

use portcullis_api::gateway_class::{GatewayClass, GatewayClassStatus, SupportedFeature};
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};

use crate::causes::BUNDLE_VERSION_UNKNOWN;
use crate::engine::Source;
use crate::envoy_proxy;
use crate::finding::{Conditions, condition};
use crate::memo::Query;
use crate::outcome::{Outcome, Status};
use crate::view::View;

/// What a class says about its Gateways. Nothing if it does not exist or is not ours.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Class {
    pub(crate) name: Arc<str>,
}

/// A class of ours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OurClass {
    pub(crate) controller: ControllerName,
    /// Whether the class was written for another controller; its manifests are then taken as they are.
    pub(crate) foreign: bool,
    pub(crate) refused: bool,
    pub(crate) name: Arc<str>,
    /// The EnvoyProxy that governs its Gateways.
    pub(crate) parameters: Option<ObjectKey>,
    /// Whether the listeners of all its Gateways are as those of one.
    pub(crate) merges: bool,
}

impl Query for Class {
    type Value = Option<OurClass>;

    fn compute(&self, view: &View<'_>) -> Option<OurClass> {
        let class = view.gateway_class(&ObjectKey::new(Kind::GatewayClass, "", Arc::clone(&self.name)))?;
        let controller = class.spec.controller_name.clone();
        if !view.engine().owns(controller.as_str()) {
            return None;
        }
        let foreign = is_foreign(view, &class);
        let parameters = envoy_proxy::of_class(view, &class, foreign);
        let proxy = parameters.proxy.as_ref().and_then(|proxy| view.envoy_proxy(proxy));
        Some(OurClass {
            controller,
            foreign,
            refused: parameters.refuse(),
            name: Arc::clone(&self.name),
            merges: proxy.is_some_and(|proxy| proxy.spec.merge_gateways == Some(true)),
            parameters: parameters.proxy,
        })
    }
}

/// Whether a class was written for another controller: only from files are such classes ours.
pub(crate) fn is_foreign(view: &View<'_>, class: &GatewayClass) -> bool {
    view.engine().source == Source::Files
        && !class.spec.controller_name.as_str().starts_with("portcullis.dev/")
}

/// The feature that is in effect only where there can be ClusterTrustBundles (GEP-5075).
const TRUST_BUNDLES: &str = "ClusterTrustBundle";

/// The status of a GatewayClass.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(class) = view.gateway_class(key) else { return Outcome::default() };
    if !view.engine().owns(class.spec.controller_name.as_str()) {
        return Outcome::default();
    }
    let mut findings = Vec::new();
    let mut conditions = Conditions::at(class.metadata.generation.unwrap_or(1));
    findings.extend(envoy_proxy::of_class(view, &class, is_foreign(view, &class)).finding);
    let refusals = findings.iter().filter(|finding| !finding.cause.reason.is_empty());
    conditions.resolved(condition::ACCEPTED, "Accepted", "the class is ours", refusals);
    findings.extend(bundle::unknown(view));
    let unknown = findings.iter().filter(|finding| finding.cause == &BUNDLE_VERSION_UNKNOWN);
    let message = "the Gateway API's version is supported";
    conditions.resolved(condition::SUPPORTED_VERSION, "SupportedVersion", message, unknown);
    let is_there = |name: &&&str| **name != TRUST_BUNDLES || view.is_served(Kind::ClusterTrustBundle);
    let features = view.engine().capabilities.features.iter().filter(is_there);
    let supported_features = features.map(|name| SupportedFeature { name: (*name).into() }).collect();
    let status = GatewayClassStatus { conditions: conditions.finish(), supported_features };
    Outcome::new(key, Some(Status::GatewayClass(status)), &findings)
}
