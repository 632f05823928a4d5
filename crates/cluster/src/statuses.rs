//! Merges our part of an object's `status` with what other controllers wrote.
//!
//! This module does no I/O. [`merge`] takes the *live* status, which the API server has, and the *desired* status, which we computed.
//! [`withdraw()`] removes what we wrote from an object that we no longer manage. Both return the status to write, or say that nothing
//! changed.
//!
//! What other controllers wrote must be preserved, so we have to tell it from our own parts. Each entry of `status.parents` and
//! `status.ancestors` names its controller. A condition does not, so we go by its type. [`Level`] lists the types that are ours in each
//! place of a status.

mod conditions;
mod entries;
mod level;
mod listeners;
mod pruned;
mod withdraw;

use std::sync::Arc;

use portcullis_api::Kind;
use serde_json::{Map, Value};

pub(crate) use pruned::PrunedFields;
pub(crate) use withdraw::{lacks_controller_name, withdraw};

use level::Level;

/// The inputs of a merge besides the statuses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MergeContext<'a> {
    /// The `controllerName`s whose entries are ours.
    pub(crate) controllers: &'a [Arc<str>],
    /// The RFC 3339 timestamp for conditions whose status changes.
    pub(crate) now: &'a str,
    /// The status fields that the API server drops, because the installed CRD lacks them. They are left out of the desired status, which
    /// would otherwise always differ from the live one.
    pub(crate) pruned: &'a PrunedFields,
}

/// The result of a merge.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MergeResult {
    /// Nothing changed.
    Unchanged,
    /// Nothing is written, because the desired status was computed from another generation of the object. A new desired status will follow
    /// once the current generation has been processed.
    Stale,
    /// The status to write.
    Write(Value),
}

impl MergeResult {
    /// `Write` if `updated` differs from the live status. One exception: if the object has no status at all, and `updated` has nothing
    /// but empty lists, that is not worth writing, and counts as unchanged.
    fn compare(live: &Value, updated: Map<String, Value>) -> MergeResult {
        let is_same = match live {
            Value::Object(live) => *live == updated,
            _ => updated.values().all(|value| value.as_array().is_some_and(Vec::is_empty)),
        };
        if is_same { MergeResult::Unchanged } else { MergeResult::Write(Value::Object(updated)) }
    }
}

/// The status fields, besides conditions, that the object's controller owns entirely.
fn owned_fields(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::GatewayClass => &["supportedFeatures"],
        Kind::Gateway => &["addresses", "attachedListenerSets"],
        _ => &[],
    }
}

/// Merges `desired` into the live status, preserving what others wrote.
///
/// `live` is the `status` that the API server has (null if there is none), `desired` has no `lastTransitionTime`s, and `generation`
/// is the `metadata.generation` that was read together with `live`.
pub(crate) fn merge(
    kind: Kind,
    generation: i64,
    live: &Value,
    desired: &Value,
    context: &MergeContext<'_>,
) -> MergeResult {
    let mut desired = desired.clone();
    context.pruned.strip(&mut desired);

    let observed_generation = max_observed_generation(&desired).unwrap_or(generation);
    // The desired status was computed from a higher generation than the live object has. A generation can only go down if the
    // object was restored from a backup or created anew, so the desired status is for the earlier object.
    if observed_generation > generation {
        return MergeResult::Stale;
    }

    let mut updated = live.as_object().cloned().unwrap_or_default();
    let merger = Merger { kind, observed_generation, live_generation: generation, context };
    let merged = match kind {
        Kind::GatewayClass | Kind::Backend | Kind::Gateway | Kind::ListenerSet => {
            merger.top_level(live, &desired, &mut updated)
        }
        kind if kind.is_policy() => merger.entries(&entries::ANCESTORS, live, &desired, &mut updated),
        // An Ingress's status does not say which controller wrote it. So we only set fields and never remove any, in case another
        // controller has taken the Ingress over.
        Kind::Ingress => {
            if let Some(fields) = desired.as_object() {
                updated.extend(fields.clone());
            }
            Ok(())
        }
        Kind::XBackend => merger.entries(&entries::BACKEND_ANCESTORS, live, &desired, &mut updated),
        Kind::EnvoyProxy => merger.entries(&entries::ENVOY_PROXY_ANCESTORS, live, &desired, &mut updated),
        _ => merger.entries(&entries::PARENTS, live, &desired, &mut updated),
    };

    match merged {
        Ok(()) => MergeResult::compare(live, updated),
        Err(NewerGeneration) => MergeResult::Stale,
    }
}

/// One of our conditions has a newer `observedGeneration` than the desired status.
#[derive(Debug)]
struct NewerGeneration;

/// Merges one desired status into a live one.
struct Merger<'a> {
    kind: Kind,
    /// The generation that the desired status was computed from.
    observed_generation: i64,
    /// The object's own generation.
    live_generation: i64,
    context: &'a MergeContext<'a>,
}

impl Merger<'_> {
    /// Merges a status that has top-level conditions, and possibly listeners.
    fn top_level(
        &self,
        live: &Value,
        desired: &Value,
        updated: &mut Map<String, Value>,
    ) -> Result<(), NewerGeneration> {
        for field in owned_fields(self.kind) {
            match desired.get(field) {
                Some(value) => updated.insert((*field).to_owned(), value.clone()),
                None => updated.remove(*field),
            };
        }
        if self.kind == Kind::Gateway && says_nothing_about_addresses(desired) {
            keep_addresses(live, updated);
        }

        let level = Level::Object(self.kind);
        let conditions = self.conditions(level, list(live, "conditions"), list(desired, "conditions"))?;
        updated.insert("conditions".to_owned(), conditions.into());
        if matches!(self.kind, Kind::Gateway | Kind::ListenerSet) {
            let listeners = self.listeners(list(live, "listeners"), list(desired, "listeners"))?;
            updated.insert("listeners".to_owned(), listeners.into());
        }
        Ok(())
    }
}

/// Whether the desired status of a Gateway says nothing about its addresses. That is the case if it lists none, and the
/// Gateway fails to be `Programmed` for some reason other than its addresses, for example because it is invalid.
///
/// The live addresses are then kept, because DNS records and our own address allocator depend on them. If the reason is
/// `AddressNotAssigned` or `AddressNotUsable`, the address itself is the problem, and the live addresses are removed.
fn says_nothing_about_addresses(desired: &Value) -> bool {
    let is_not_programmed_for_another_reason = |condition: &Value| {
        text(condition, "type") == Some("Programmed")
            && text(condition, "status") != Some("True")
            && !matches!(text(condition, "reason"), Some("AddressNotAssigned" | "AddressNotUsable"))
    };
    list(desired, "addresses").is_empty()
        && list(desired, "conditions").iter().any(is_not_programmed_for_another_reason)
}

/// Copies a Gateway's live addresses into the status that is to be written.
pub(crate) fn keep_addresses(live: &Value, updated: &mut Map<String, Value>) {
    if let Some(addresses) = live.get("addresses") {
        updated.insert("addresses".to_owned(), addresses.clone());
    }
}

/// The highest `observedGeneration` in a status.
fn max_observed_generation(status: &Value) -> Option<i64> {
    let mut condition_holders = vec![status];
    for field in ["listeners", entries::PARENTS.field, entries::ANCESTORS.field] {
        condition_holders.extend(list(status, field));
    }
    let conditions = condition_holders.into_iter().flat_map(|holder| list(holder, "conditions"));
    conditions.filter_map(conditions::observed_generation).max()
}

/// Removes and returns the first value that satisfies a condition. The others keep their order.
fn take_first<'a>(values: &mut Vec<&'a Value>, condition: impl Fn(&Value) -> bool) -> Option<&'a Value> {
    let position = values.iter().position(|value| condition(value))?;
    Some(values.remove(position))
}

/// The list in a field, or an empty one if the field is absent.
fn list<'a>(parent: &'a Value, field: &str) -> &'a [Value] {
    parent.get(field).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn text<'a>(parent: &'a Value, field: &str) -> Option<&'a str> {
    parent.get(field)?.as_str()
}

#[cfg(test)]
mod tests;
