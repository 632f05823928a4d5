//! Removes (*withdraws*) our status from an object that we no longer manage, such as a Gateway that has moved to another class.
//!
//! Left in place, our status would claim that the object still works. But the new controller may already have written its own status, which
//! we must not remove. So the difficulty is to tell which parts are still ours.

use portcullis_api::Kind;
use serde_json::{Map, Value, json};

use super::level::Level;
use super::{MergeContext, MergeResult, list, merge, owned_fields, text};
use crate::writer::status_manager;

/// Which status fields only we own, according to `metadata.managedFields`.
///
/// Source: the API server's field management ("Server-Side Apply", FieldsV1). A PUT makes its `fieldManager` the
/// owner of the fields that it changed, so a controller that takes an object over also takes over those fields.
#[derive(Clone, Debug)]
struct FieldOwnership<'a> {
    /// The sets of fields that our field manager owns, in the FieldsV1 format.
    ours: Vec<&'a Value>,
    /// The sets of fields that other managers own.
    others: Vec<&'a Value>,
}

impl<'a> FieldOwnership<'a> {
    /// Reads `metadata.managedFields`.
    fn parse(managed_fields: &'a Value, manager: &str) -> FieldOwnership<'a> {
        let mut ownership = FieldOwnership { ours: Vec::new(), others: Vec::new() };
        for entry in managed_fields.as_array().into_iter().flatten() {
            let Some(status) = entry.get("fieldsV1").and_then(|fields| fields.get("f:status")) else {
                continue;
            };
            if text(entry, "manager") == Some(manager) {
                ownership.ours.push(status);
            } else {
                ownership.others.push(status);
            }
        }
        ownership
    }

    /// Whether we are the only owner of the field at this path under `status`.
    fn is_sole_owner(&self, path: &[&str]) -> bool {
        self.ours.iter().any(|fields| field_at(fields, path).is_some()) && !self.has_other_owner(path)
    }

    fn has_other_owner(&self, path: &[&str]) -> bool {
        self.others.iter().any(|fields| field_at(fields, path).is_some())
    }

    /// The ownership of the fields under a list item, such as a listener.
    fn descend(&self, path: &[&str]) -> FieldOwnership<'a> {
        let narrow = |field_sets: &[&'a Value]| {
            field_sets.iter().filter_map(|fields| field_at(fields, path)).collect()
        };
        FieldOwnership { ours: narrow(&self.ours), others: narrow(&self.others) }
    }
}

/// The part of a FieldsV1 set at a path. `None` if the set does not have that field.
fn field_at<'a>(fields: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(fields, |fields, step| fields.get(step))
}

/// The key under which `managedFields` lists an item of a list, such as `k:{"type":"Accepted"}`. Plain fields have keys such as `f:status`.
fn item_key(key: &str, value: &str) -> String {
    format!("k:{}", json!({key: value}))
}

/// The status with our parts removed.
///
/// In a route or policy, each entry of `parents` or `ancestors` names its controller, so we just remove our entries. `managed_fields` is
/// not needed for those kinds, and may be null.
///
/// For the other kinds, `managed_fields` is the object's `metadata.managedFields`, and we remove only what [`FieldOwnership`] attributes to
/// us. A condition for which the CRD has a default is reset to that default instead.
pub(crate) fn withdraw(
    kind: Kind,
    generation: i64,
    live: &Value,
    managed_fields: &Value,
    context: &MergeContext<'_>,
) -> MergeResult {
    if !lacks_controller_name(kind) {
        // Merging an empty desired status removes all our entries.
        return merge(kind, generation, live, &Value::Null, context);
    }
    let Some(mut updated) = live.as_object().cloned() else { return MergeResult::Unchanged };
    let ownership = &FieldOwnership::parse(managed_fields, &status_manager(context.controllers));

    for field in owned_fields(kind) {
        if ownership.is_sole_owner(&[&format!("f:{field}")]) {
            updated.remove(*field);
        }
    }

    let conditions = remaining_conditions(Level::Object(kind), list(live, "conditions"), ownership);
    replace_if_present(&mut updated, "conditions", conditions);
    let listeners = list(live, "listeners").iter().filter_map(|entry| remaining_listener(entry, ownership));
    replace_if_present(&mut updated, "listeners", listeners.collect());
    MergeResult::compare(live, updated)
}

/// Whether we withdraw from this kind by `managedFields`, because its status does not say which controller wrote it.
pub(crate) fn lacks_controller_name(kind: Kind) -> bool {
    matches!(kind, Kind::GatewayClass | Kind::Gateway | Kind::ListenerSet | Kind::Backend)
}

fn replace_if_present(status: &mut Map<String, Value>, field: &str, list: Vec<Value>) {
    if let Some(field) = status.get_mut(field) {
        *field = list.into();
    }
}

/// The live conditions without ours. If the CRD has a default for one of our conditions, the default takes its place.
fn remaining_conditions(level: Level, live: &[Value], ownership: &FieldOwnership<'_>) -> Vec<Value> {
    let mut remaining = Vec::new();
    for condition in live {
        let condition_type = text(condition, "type").unwrap_or_default();
        if !is_our_condition(level, condition_type, ownership) {
            remaining.push(condition.clone());
        } else if level.defaults().contains(&condition_type) {
            remaining.push(pending_condition(condition_type));
        }
    }
    remaining
}

/// Whether we wrote the condition of this type, and no other controller has taken it over.
fn is_our_condition(level: Level, condition_type: &str, ownership: &FieldOwnership<'_>) -> bool {
    let ownership = ownership.descend(&["f:conditions", &item_key("type", condition_type)]);
    // A write takes over only the fields that it changes. If another controller sets the condition to the same status as we did, we
    // still own the field `status`. The takeover then shows only in the message or the generation.
    let is_taken_over =
        ownership.has_other_owner(&["f:message"]) || ownership.has_other_owner(&["f:observedGeneration"]);
    level.types().contains(&condition_type) && ownership.is_sole_owner(&["f:status"]) && !is_taken_over
}

/// A listener's entry without our conditions. `None` if we created the entry and no other controller has a condition in it.
fn remaining_listener(entry: &Value, ownership: &FieldOwnership<'_>) -> Option<Value> {
    let key = item_key("name", text(entry, "name").unwrap_or_default());
    let ownership = ownership.descend(&["f:listeners", &key]);
    let kept = remaining_conditions(Level::Listener, list(entry, "conditions"), &ownership);
    if kept.is_empty() && ownership.is_sole_owner(&["f:name"]) {
        return None;
    }

    let mut entry = entry.clone();
    if let Some(fields) = entry.as_object_mut() {
        replace_if_present(fields, "conditions", kept);
    }
    Some(entry)
}

/// The CRDs' default for a condition.
fn pending_condition(condition_type: &str) -> Value {
    json!({
        "type": condition_type,
        "status": "Unknown",
        "reason": "Pending",
        "message": "Waiting for controller",
        "lastTransitionTime": "1970-01-01T00:00:00Z",
    })
}
