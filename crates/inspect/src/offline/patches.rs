//! Finds the EnvoyPatchPolicies that cannot be applied, by generating Envoy's resources and patching them as a running
//! gateway would. No Envoy is started, so a patch that only Envoy itself would reject is not found.

use std::sync::Arc;

use portcullis_controller_core::object_key;
use portcullis_model::Model;
use portcullis_store::{Change, Report};
use portcullis_xds::{PatchFailureKind, Settings, Translator};

/// The reports that a running gateway would add to its store, one for each patch that fails.
///
/// Each fleet (a group of proxies deployed for a Gateway) has its own Envoy configuration, so each is translated
/// separately. The model itself is translated last, for the listeners that are in no fleet.
pub(super) fn reports(model: &Arc<Model>) -> Vec<Change> {
    let fleets = model.fleets.keys().filter_map(|fleet| model.of_fleet(fleet).map(Arc::new));
    let mut reports = Vec::new();
    for model in fleets.chain([Arc::clone(model)]) {
        let mut translator = Translator::new(Settings::default());
        translator.update(&model);

        for failure in translator.patch_failures() {
            let Some(policy) = object_key(&failure.policy) else { continue };
            let message = Arc::clone(&failure.message);
            reports.push(Change::Report(match failure.kind {
                PatchFailureKind::ResourceMissing => Report::PatchResourceMissing(policy, message),
                PatchFailureKind::Invalid => Report::EngineRefused(policy, [message].into()),
            }));
        }
    }
    reports
}
