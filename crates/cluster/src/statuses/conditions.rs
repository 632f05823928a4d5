//! Merges our conditions into a list of conditions that other controllers may write to as well.
//!
//! A condition does not say who wrote it, so we go by its type. Our types are those that `Level` lists for that place in
//! the status, and any others that we want to write. Conditions of our types are replaced, and all others are kept. *Live*
//! is what the API server has, and *desired* is what we computed.

use portcullis_api::status::MAX_CONDITIONS;
use serde_json::Value;

use super::level::Level;
use super::{Merger, NewerGeneration, take_first, text};

pub(super) fn observed_generation(condition: &Value) -> Option<i64> {
    condition.get("observedGeneration")?.as_i64()
}

impl Merger<'_> {
    /// The conditions to write. Existing ones keep their position and new ones are appended.
    ///
    /// If the result would exceed `MAX_CONDITIONS`, the other controllers' conditions are kept, and the last of ours are dropped.
    ///
    /// Fails if a live condition of ours was computed from a later generation of the object than the desired status was. Writing would then
    /// replace a newer result with an older one.
    pub(super) fn conditions(
        &self,
        level: Level,
        live: &[Value],
        desired: &[Value],
    ) -> Result<Vec<Value>, NewerGeneration> {
        let is_ours = |condition: &Value| {
            let condition_type = text(condition, "type").unwrap_or_default();
            level.types().contains(&condition_type)
                || desired.iter().any(|our_condition| text(our_condition, "type") == Some(condition_type))
        };
        let others_count = live.iter().filter(|condition| !is_ours(condition)).count();
        let capacity = MAX_CONDITIONS.saturating_sub(others_count);

        // A desired condition is taken out of `unmerged` when it replaces a live one. Those that remain are new.
        let mut unmerged: Vec<&Value> = desired.iter().take(capacity).collect();
        let mut updated = Vec::with_capacity(live.len().max(unmerged.len()));
        for condition in live {
            if !is_ours(condition) {
                updated.push(condition.clone());
                continue;
            }
            if self.is_newer_than_desired(condition) {
                return Err(NewerGeneration);
            }
            // A live condition of ours that is no longer desired is dropped.
            if let Some(our_condition) = take_first(&mut unmerged, |ours| same_type(ours, condition)) {
                updated.push(self.with_transition_time(our_condition, Some(condition)));
            }
        }

        for our_condition in unmerged {
            updated.push(self.with_transition_time(our_condition, None));
        }
        Ok(updated)
    }

    /// Whether a live condition was computed from a later generation than the desired status.
    ///
    /// A generation beyond the object's own does not count. A backup tool can restore such a condition onto an object whose generation has
    /// started again at 1. We would otherwise never replace that condition.
    fn is_newer_than_desired(&self, condition: &Value) -> bool {
        let Some(generation) = observed_generation(condition) else { return false };
        self.observed_generation < generation && generation <= self.live_generation
    }

    /// A copy of our condition with `lastTransitionTime`: that of the live condition if the status is the same, else now.
    fn with_transition_time(&self, our_condition: &Value, live: Option<&Value>) -> Value {
        let same_status = live.filter(|live| live.get("status") == our_condition.get("status"));
        let since = same_status.and_then(|live| text(live, "lastTransitionTime"));
        let mut condition = our_condition.clone();
        if let Some(fields) = condition.as_object_mut() {
            fields.insert("lastTransitionTime".to_owned(), since.unwrap_or(self.context.now).into());
        }
        condition
    }
}

fn same_type(one: &Value, other: &Value) -> bool {
    one.get("type") == other.get("type")
}
