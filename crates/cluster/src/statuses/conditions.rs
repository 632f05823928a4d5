//! Merges lists of conditions: ours are replaced by type, others are kept.

use portcullis_api::status::MAX_CONDITIONS;
use serde_json::Value;

use super::level::Level;
use super::{Merger, NewerGeneration, text};

pub(super) fn observed_generation(condition: &Value) -> Option<i64> {
    condition.get("observedGeneration")?.as_i64()
}

impl Merger<'_> {
    /// The conditions to write. Existing ones keep their position and new ones are appended.
    ///
    /// If the list is full, other controllers' conditions are kept and the last of ours are dropped.
    pub(super) fn conditions(
        &self,
        level: Level,
        live: &[Value],
        desired: &[Value],
    ) -> Result<Vec<Value>, NewerGeneration> {
        let is_ours = |condition: &Value| {
            let condition_type = text(condition, "type").unwrap_or_default();
            level.types().contains(&condition_type)
                || desired.iter().any(|ours| text(ours, "type") == Some(condition_type))
        };
        let foreign = live.iter().filter(|condition| !is_ours(condition)).count();
        let capacity = MAX_CONDITIONS.saturating_sub(foreign);
        let mut unmerged: Vec<Option<&Value>> = desired.iter().take(capacity).map(Some).collect();
        let mut updated = Vec::with_capacity(live.len().max(unmerged.len()));
        for condition in live {
            if !is_ours(condition) {
                updated.push(condition.clone());
                continue;
            }
            if observed_generation(condition) > Some(self.observed_generation) {
                return Err(NewerGeneration);
            }
            let slot = unmerged.iter_mut().find(|slot| slot.is_some_and(|ours| same_type(ours, condition)));
            if let Some(ours) = slot.and_then(Option::take) {
                updated.push(self.with_transition_time(ours, Some(condition)));
            }
        }
        updated.extend(unmerged.into_iter().flatten().map(|ours| self.with_transition_time(ours, None)));
        Ok(updated)
    }

    /// Sets `lastTransitionTime`: that of the previous condition, unless the status changed.
    fn with_transition_time(&self, ours: &Value, live: Option<&Value>) -> Value {
        let same_status = live.filter(|live| live.get("status") == ours.get("status"));
        let since = same_status.and_then(|live| text(live, "lastTransitionTime"));
        let mut with_transition_time = ours.clone();
        if let Some(fields) = with_transition_time.as_object_mut() {
            fields.insert("lastTransitionTime".to_owned(), since.unwrap_or(self.context.now).into());
        }
        with_transition_time
    }
}

fn same_type(one: &Value, other: &Value) -> bool {
    one.get("type") == other.get("type")
}
