//! GatewayClasses: whose Gateways are ours.

mod bundle;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::gateway_class::{GatewayClass, GatewayClassStatus, SupportedFeature};
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, ChangeSet, Report, ReportKey};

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
    /// Whether its parameters cannot be used.
    pub(crate) refused: bool,
    /// Whether it is refused and has no last good parameters either. Defaults might lack a protection, so its Gateways
    /// serve nothing.
    pub(crate) lacks_settings: bool,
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
        let last_good = parameters.refuse().then(|| view.last_good_parameters(&self.name).cloned());
        let proxy = proxy.or_else(|| last_good.clone().flatten());
        Some(OurClass {
            lacks_settings: last_good == Some(None),
            controller,
            foreign,
            refused: parameters.refuse(),
            name: Arc::clone(&self.name),
            merges: proxy.is_some_and(|proxy| proxy.spec.merge_gateways == Some(true)),
            parameters: parameters.proxy,
        })
    }
}

/// For each class of ours whose parameters can be used, that these are its last good ones; and that those of classes
/// that are gone or have none no longer hold.
pub(crate) fn last_good_parameters(view: &View<'_>, changes: &ChangeSet) -> Vec<Change> {
    let changed = |kind| changes.objects.iter().filter(move |key| key.kind == kind);
    let mut classes: BTreeSet<ObjectKey> = changed(Kind::GatewayClass).cloned().collect();
    classes.extend(changed(Kind::EnvoyProxy).flat_map(|proxy| view.referring(Kind::GatewayClass, proxy)));
    let change = |key: ObjectKey| {
        let class = view.get(&Class { name: Arc::clone(&key.name) });
        let class = class.as_ref().as_ref();
        if class.is_some_and(|class| class.refused) {
            return None;
        }
        Some(match class.and_then(|class| view.envoy_proxy(class.parameters.as_ref()?)) {
            Some(proxy) => Change::Report(Report::LastGoodParameters(key, proxy)),
            None => Change::Retract(ReportKey::LastGoodParameters(key)),
        })
    };
    classes.into_iter().filter_map(change).collect()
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
