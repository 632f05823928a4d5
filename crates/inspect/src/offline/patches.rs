//! Finds the EnvoyPatchPolicies that cannot be applied, as a running gateway would.
//! Patches that only Envoy itself rejects are not found.

use std::sync::Arc;

use portcullis_controller_core::object_key;
use portcullis_model::Model;
use portcullis_store::{Change, Report};
use portcullis_xds::{PatchFailureKind, Settings, Translator};

/// The report that the engine would make on each such policy.
/// Each fleet is translated on its own, and then the model itself.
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
