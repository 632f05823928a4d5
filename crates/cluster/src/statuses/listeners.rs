//! `status.listeners` of Gateways and ListenerSets.

use serde_json::{Value, json};

use super::level::Level;
use super::{Merger, NewerGeneration, list, text};

impl Merger<'_> {
    /// One entry per listener, in spec order, keeping the conditions and fields that others added.
    pub(super) fn listeners(&self, live: &[Value], desired: &[Value]) -> Result<Vec<Value>, NewerGeneration> {
        let merged = desired.iter().map(|our_entry| {
            let name = text(our_entry, "name");
            let existing = live.iter().find(|entry| text(entry, "name") == name);
            let conditions = self.conditions(
                Level::Listener,
                existing.map_or(&[], |entry| list(entry, "conditions")),
                list(our_entry, "conditions"),
            )?;
            let mut fields = existing.and_then(Value::as_object).cloned().unwrap_or_default();
            for field in ["name", "attachedRoutes"] {
                fields.insert(field.to_owned(), our_entry.get(field).cloned().unwrap_or_default());
            }
            // Bundles before v1.5 require the list even where it is empty.
            let kinds = our_entry.get("supportedKinds").cloned().unwrap_or_else(|| json!([]));
            fields.insert("supportedKinds".to_owned(), kinds);
            fields.insert("conditions".to_owned(), conditions.into());
            Ok(Value::Object(fields))
        });
        merged.collect()
    }
}
