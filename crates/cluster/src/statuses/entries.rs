//! Merges our entries into `status.parents` or `status.ancestors`.
//!
//! These lists are shared. A route has one entry for each Gateway that it names, written by that Gateway's controller, and policies are
//! similar. So we replace our own entries in the *live* list with the *desired* ones, and keep those of other controllers.

use portcullis_api::xbackend::MAX_BACKEND_ANCESTORS;
use serde_json::{Map, Value};

use super::level::Level;
use super::{Merger, NewerGeneration, list, take_first, text};

/// Describes a list of entries in a status. The API server treats such a list as atomic, so it is read, merged and
/// written whole.
#[derive(Debug)]
pub(super) struct EntryList {
    /// The name of the list field.
    pub(super) field: &'static str,
    /// The name of the entry's reference field.
    reference: &'static str,
    level: Level,
    /// The maximum number of entries that the CRDs allow.
    max: usize,
    owned_by: OwnedBy,
}

/// How the owner of an entry is determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OwnedBy {
    /// By its `controllerName`.
    Controller,
    /// By its reference, for a list whose entries name no controller. An entry is ours if the desired status has an entry with the same
    /// reference. To remove an entry, the desired status must therefore still list it, but without conditions.
    Reference,
}

/// The list in routes.
pub(super) const PARENTS: EntryList = EntryList {
    field: "parents",
    reference: "parentRef",
    level: Level::Parent,
    max: 32,
    owned_by: OwnedBy::Controller,
};

/// The list in policies.
pub(super) const ANCESTORS: EntryList = EntryList {
    field: "ancestors",
    reference: "ancestorRef",
    level: Level::Ancestor,
    max: 16,
    owned_by: OwnedBy::Controller,
};

/// The list in XBackends.
pub(super) const BACKEND_ANCESTORS: EntryList = EntryList { max: MAX_BACKEND_ANCESTORS, ..ANCESTORS };

/// The list in EnvoyProxies, whose CRD has no `controllerName` and no limit.
pub(super) const ENVOY_PROXY_ANCESTORS: EntryList = EntryList {
    field: "ancestors",
    reference: "ancestorRef",
    level: Level::EnvoyProxyAncestor,
    max: usize::MAX,
    owned_by: OwnedBy::Reference,
};

impl Merger<'_> {
    /// Replaces our entries and keeps the others, preserving their order.
    ///
    /// An entry is identified by its controllerName and its full reference, including sectionName and port. If the
    /// list is full, other controllers' entries are kept and the last of ours are dropped.
    pub(super) fn entries(
        &self,
        entry_list: &EntryList,
        live: &Value,
        desired: &Value,
        updated: &mut Map<String, Value>,
    ) -> Result<(), NewerGeneration> {
        let live = list(live, entry_list.field);
        let desired = list(desired, entry_list.field);
        let is_ours = |entry: &Value| match entry_list.owned_by {
            OwnedBy::Controller => self.is_ours(entry),
            OwnedBy::Reference => desired.iter().any(|our_entry| entry_list.is_same_entry(our_entry, entry)),
        };
        let others_count = live.iter().filter(|entry| !is_ours(entry)).count();
        let capacity = entry_list.max.saturating_sub(others_count);

        // A desired entry is taken out of `unmerged` when it replaces a live one. Those that remain are new.
        let mut unmerged: Vec<&Value> = desired.iter().take(capacity).collect();
        let mut merged = Vec::with_capacity(others_count + unmerged.len());
        for entry in live {
            if !is_ours(entry) {
                merged.push(entry.clone());
                continue;
            }

            let live_conditions = list(entry, "conditions");
            match take_first(&mut unmerged, |our_entry| entry_list.is_same_entry(our_entry, entry)) {
                Some(our_entry) if entry_list.should_keep(our_entry) => {
                    let conditions =
                        self.conditions(entry_list.level, live_conditions, list(our_entry, "conditions"))?;
                    merged.push(with_conditions(our_entry, conditions));
                }
                // Our entry is no longer desired, and is dropped. We call `conditions` only to see whether it fails: if the entry
                // comes from a later generation than the desired status, the desired status is outdated and must not be written.
                _ => {
                    self.conditions(entry_list.level, live_conditions, &[])?;
                }
            }
        }

        for our_entry in unmerged {
            if entry_list.should_keep(our_entry) {
                let conditions = self.conditions(entry_list.level, &[], list(our_entry, "conditions"))?;
                merged.push(with_conditions(our_entry, conditions));
            }
        }
        updated.insert(entry_list.field.to_owned(), merged.into());
        Ok(())
    }

    fn is_ours(&self, entry: &Value) -> bool {
        let controller = text(entry, "controllerName");
        self.context.controllers.iter().any(|name| Some(&**name) == controller)
    }
}

impl EntryList {
    /// Whether a desired entry is written. In a list with `OwnedBy::Reference`, a desired entry without conditions is a request to remove it.
    fn should_keep(&self, entry: &Value) -> bool {
        self.owned_by == OwnedBy::Controller || !list(entry, "conditions").is_empty()
    }

    fn is_same_entry(&self, one: &Value, other: &Value) -> bool {
        let one_reference = one.get(self.reference).map(Reference::parse);
        let other_reference = other.get(self.reference).map(Reference::parse);
        one.get("controllerName") == other.get("controllerName") && one_reference == other_reference
    }
}

/// A parent reference with the CRDs' defaults applied.
#[derive(PartialEq, Eq)]
struct Reference<'a> {
    group: &'a str,
    kind: &'a str,
    namespace: Option<&'a str>,
    name: Option<&'a str>,
    section_name: Option<&'a str>,
    port: Option<i64>,
}

impl Reference<'_> {
    fn parse(reference: &Value) -> Reference<'_> {
        Reference {
            group: text(reference, "group").unwrap_or(portcullis_api::kind::GATEWAY_API),
            kind: text(reference, "kind").unwrap_or("Gateway"),
            namespace: text(reference, "namespace"),
            name: text(reference, "name"),
            section_name: text(reference, "sectionName"),
            port: reference.get("port").and_then(Value::as_i64),
        }
    }
}

fn with_conditions(entry: &Value, conditions: Vec<Value>) -> Value {
    let mut entry = entry.clone();
    if let Some(fields) = entry.as_object_mut() {
        fields.insert("conditions".to_owned(), conditions.into());
    }
    entry
}
