//! The status of GatewayClasses, and their last good parameters: the most recent valid EnvoyProxy of each class, which
//! stays in effect while the current one is invalid.

mod bundle;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::gateway_class::{GatewayClassStatus, SupportedFeature};
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, ChangeSet, Report, ReportKey};

use crate::base::causes::BUNDLE_VERSION_UNKNOWN;
use crate::base::finding::{Conditions, condition};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::envoy_proxy::{self, Class, is_for_other_controller};

/// The changes to the store that keep the last good parameters up to date, for each class that `changes` affects.
///
/// Valid parameters are saved. If a class was deleted or has no parameters, what was saved for it is removed.
pub(crate) fn last_good_parameters(view: &View<'_>, changes: &ChangeSet) -> Vec<Change> {
    let changed = |kind| changes.objects.iter().filter(move |key| key.kind == kind);
    let mut classes: BTreeSet<ObjectKey> = changed(Kind::GatewayClass).cloned().collect();
    classes.extend(changed(Kind::EnvoyProxy).flat_map(|proxy| view.referring(Kind::GatewayClass, proxy)));

    let mut store_changes = Vec::new();
    for key in classes {
        let class = view.get(&Class { name: Arc::clone(&key.name) });
        let proxy = match class.as_ref() {
            // The parameters are invalid, so keep those that were saved before.
            Some(class) if class.has_invalid_parameters => continue,
            Some(class) => class.parameters.as_ref().and_then(|parameters| view.envoy_proxy(parameters)),
            None => None,
        };
        store_changes.push(match proxy {
            Some(proxy) => Change::Report(Report::LastGoodParameters(key, proxy)),
            None => Change::Retract(ReportKey::LastGoodParameters(key)),
        });
    }
    store_changes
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

    let parameters = envoy_proxy::class_parameters(view, &class, is_for_other_controller(view, &class));
    findings.extend(parameters.finding);
    // A finding whose cause has an empty `reason` is only a warning, and does not affect `Accepted`.
    let errors = findings.iter().filter(|finding| !finding.cause.reason.is_empty());
    conditions.set_true_unless(condition::ACCEPTED, "Accepted", "the GatewayClass is accepted", errors);

    findings.extend(bundle::check_version(view));
    let version_errors = findings.iter().filter(|finding| finding.cause == &BUNDLE_VERSION_UNKNOWN);
    let message = "the Gateway API's version is supported";
    conditions.set_true_unless(condition::SUPPORTED_VERSION, "SupportedVersion", message, version_errors);

    let status =
        GatewayClassStatus { conditions: conditions.finish(), supported_features: supported_features(view) };
    Outcome::new(key, Some(Status::GatewayClass(status)), &findings)
}

/// Lists the engine's features that can be used in this cluster.
fn supported_features(view: &View<'_>) -> Vec<SupportedFeature> {
    let features = view.engine().capabilities.features.iter().copied();
    features
        .filter(|name| *name != TRUST_BUNDLES || view.is_served(Kind::ClusterTrustBundle))
        .map(|name| SupportedFeature { name: name.into() })
        .collect()
}
