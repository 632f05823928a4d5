//! GatewayClasses: which ones we manage, and their status.

mod bundle;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::gateway_class::{GatewayClass, GatewayClassStatus, SupportedFeature};
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, ChangeSet, Report, ReportKey};

use crate::base::causes::BUNDLE_VERSION_UNKNOWN;
use crate::base::engine::Source;
use crate::base::finding::{Conditions, condition};
use crate::base::memo::Query;
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::envoy_proxy;

/// Query: the settings that a class gives its Gateways. `None` if it does not exist or we do not manage it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Class {
    pub(crate) name: Arc<str>,
}

/// A GatewayClass that we manage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ManagedClass {
    pub(crate) controller: ControllerName,
    /// Whether the class was written for another controller. Parameters meant for that controller are then ignored.
    pub(crate) for_other_controller: bool,
    /// Whether its parameters are invalid.
    pub(crate) has_invalid_parameters: bool,
    /// Whether its parameters are invalid and there are no last good ones. The defaults might lack a security
    /// setting, so its Gateways serve nothing.
    pub(crate) lacks_settings: bool,
    pub(crate) name: Arc<str>,
    /// The EnvoyProxy that applies to its Gateways.
    pub(crate) parameters: Option<ObjectKey>,
    /// Whether its Gateways are merged (`mergeGateways`).
    pub(crate) merges_gateways: bool,
}

impl Query for Class {
    type Value = Option<ManagedClass>;

    fn compute(&self, view: &View<'_>) -> Option<ManagedClass> {
        let class = view.gateway_class(&ObjectKey::new(Kind::GatewayClass, "", Arc::clone(&self.name)))?;
        let controller = class.spec.controller_name.clone();
        if !view.engine().owns(controller.as_str()) {
            return None;
        }
        let for_other_controller = is_for_other_controller(view, &class);
        let parameters = envoy_proxy::class_parameters(view, &class, for_other_controller);
        let proxy = parameters.proxy.as_ref().and_then(|proxy| view.envoy_proxy(proxy));
        let last_good = parameters.is_invalid().then(|| view.last_good_parameters(&self.name).cloned());
        let proxy = proxy.or_else(|| last_good.clone().flatten());
        Some(ManagedClass {
            lacks_settings: last_good == Some(None),
            controller,
            for_other_controller,
            has_invalid_parameters: parameters.is_invalid(),
            name: Arc::clone(&self.name),
            merges_gateways: proxy.is_some_and(|proxy| proxy.spec.merge_gateways == Some(true)),
            parameters: parameters.proxy,
        })
    }
}

/// Store changes that save each changed class's valid parameters as its last good ones. The saved parameters are
/// removed for classes that were deleted or have none.
pub(crate) fn last_good_parameters(view: &View<'_>, changes: &ChangeSet) -> Vec<Change> {
    let changed = |kind| changes.objects.iter().filter(move |key| key.kind == kind);
    let mut classes: BTreeSet<ObjectKey> = changed(Kind::GatewayClass).cloned().collect();
    classes.extend(changed(Kind::EnvoyProxy).flat_map(|proxy| view.referring(Kind::GatewayClass, proxy)));
    let change = |key: ObjectKey| {
        let class = view.get(&Class { name: Arc::clone(&key.name) });
        let class = class.as_ref().as_ref();
        if class.is_some_and(|class| class.has_invalid_parameters) {
            return None;
        }
        Some(match class.and_then(|class| view.envoy_proxy(class.parameters.as_ref()?)) {
            Some(proxy) => Change::Report(Report::LastGoodParameters(key, proxy)),
            None => Change::Retract(ReportKey::LastGoodParameters(key)),
        })
    };
    classes.into_iter().filter_map(change).collect()
}

/// Whether a class was written for another controller. We manage such classes only when reading files.
pub(crate) fn is_for_other_controller(view: &View<'_>, class: &GatewayClass) -> bool {
    view.engine().source == Source::Files
        && !class.spec.controller_name.as_str().starts_with("portcullis.dev/")
}

/// A feature that is supported only if the cluster serves ClusterTrustBundles (GEP-5075).
const TRUST_BUNDLES: &str = "ClusterTrustBundle";

/// The status of a GatewayClass.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(class) = view.gateway_class(key) else { return Outcome::default() };
    if !view.engine().owns(class.spec.controller_name.as_str()) {
        return Outcome::default();
    }
    let mut findings = Vec::new();
    let mut conditions = Conditions::for_generation(class.metadata.generation.unwrap_or(1));
    findings
        .extend(envoy_proxy::class_parameters(view, &class, is_for_other_controller(view, &class)).finding);
    // A finding whose cause has no condition reason is only a warning.
    let errors = findings.iter().filter(|finding| !finding.cause.reason.is_empty());
    conditions.set_true_unless(condition::ACCEPTED, "Accepted", "the GatewayClass is accepted", errors);
    findings.extend(bundle::check_version(view));
    let unknown = findings.iter().filter(|finding| finding.cause == &BUNDLE_VERSION_UNKNOWN);
    let message = "the Gateway API's version is supported";
    conditions.set_true_unless(condition::SUPPORTED_VERSION, "SupportedVersion", message, unknown);
    let is_available = |name: &&&str| **name != TRUST_BUNDLES || view.is_served(Kind::ClusterTrustBundle);
    let features = view.engine().capabilities.features.iter().filter(is_available);
    let supported_features = features.map(|name| SupportedFeature { name: (*name).into() }).collect();
    let status = GatewayClassStatus { conditions: conditions.finish(), supported_features };
    Outcome::new(key, Some(Status::GatewayClass(status)), &findings)
}
