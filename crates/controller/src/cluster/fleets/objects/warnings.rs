//! Logs the warnings that come up when the Kubernetes objects of a fleet (the proxy pods of one Gateway) are generated.
//!
//! Such a warning is about a setting that is valid, but names something that the generated objects do not have. The
//! objects are computed again and again, so this module remembers each fleet, and logs its warnings only when it changes.

use std::collections::BTreeMap;

use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::{Fleet, FleetDefaults, PodInputs, generate};

/// The fleets whose warnings were logged, by owner.
#[derive(Default)]
pub(super) struct WarningLog(BTreeMap<ObjectKey, Fleet>);

impl WarningLog {
    /// Logs the warnings of a fleet that is new or has changed.
    pub(super) fn check(&mut self, fleet: &Fleet, inputs: &PodInputs, defaults: &FleetDefaults) {
        if self.0.get(&fleet.owner) == Some(fleet) {
            return;
        }
        for warning in generate(fleet, inputs, defaults).warnings {
            tracing::warn!(object = %fleet.owner, "{}: {}", warning.path, warning.message);
        }
        self.0.insert(fleet.owner.clone(), fleet.clone());
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&ObjectKey) -> bool) {
        self.0.retain(|owner, _| exists(owner));
    }
}
