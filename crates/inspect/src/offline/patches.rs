//! Finds the EnvoyPatchPolicies that do not apply, as a running gateway would. Only Envoy can tell which it rejects.

use std::sync::Arc;

use portcullis_controller_core::object_key;
use portcullis_model::Model;
use portcullis_store::{Change, Report};
use portcullis_xds::{PatchFailureKind, Settings, Translator};

/// The engine's report on each such policy.
pub(super) fn reports(model: &Arc<Model>) -> Vec<Change> {
    let fleets = model.fleets.keys().filter_map(|fleet| model.of_fleet(fleet).map(Arc::new));
    let mut reports = Vec::new();
    for model in fleets.chain([Arc::clone(model)]) {
        let mut translator = Translator::new(Settings::default());
        translator.update(&model);
        reports.extend(translator.patch_failures().iter().filter_map(|failure| {
            let (policy, message) = (object_key(&failure.policy)?, Arc::clone(&failure.message));
            Some(Change::Report(match failure.kind {
                PatchFailureKind::ResourceMissing => Report::PatchResourceMissing(policy, message),
                PatchFailureKind::Invalid => Report::EngineRefused(policy, [message].into()),
            }))
        }));
    }
    reports
}
