//! Merges our listener statuses into the `status.listeners` that a Gateway or ListenerSet already has.

use serde_json::{Value, json};

use super::level::Level;
use super::{Merger, NewerGeneration, list, text};

impl Merger<'_> {
    /// One entry per listener, in spec order, keeping the conditions and fields that others added.
    pub(super) fn listeners(&self, live: &[Value], desired: &[Value]) -> Result<Vec<Value>, NewerGeneration> {
        let mut merged = Vec::with_capacity(desired.len());
        for our_entry in desired {
            let name = text(our_entry, "name");
            let live_entry = live.iter().find(|entry| text(entry, "name") == name);
            merged.push(self.listener(live_entry, our_entry)?);
        }
        Ok(merged)
    }

    /// Merges our entry for one listener into its live entry, if it has one.
    fn listener(&self, live_entry: Option<&Value>, our_entry: &Value) -> Result<Value, NewerGeneration> {
        let live_conditions = live_entry.map_or_default(|entry| list(entry, "conditions"));
        let conditions = self.conditions(Level::Listener, live_conditions, list(our_entry, "conditions"))?;

        let mut fields = live_entry.and_then(Value::as_object).cloned().unwrap_or_default();
        for field in ["name", "attachedRoutes"] {
            fields.insert(field.to_owned(), our_entry.get(field).cloned().unwrap_or_default());
        }
        // The Gateway API CRDs before v1.5 require this list even if it is empty.
        let kinds = our_entry.get("supportedKinds").cloned().unwrap_or_else(|| json!([]));
        fields.insert("supportedKinds".to_owned(), kinds);
        fields.insert("conditions".to_owned(), conditions.into());
        Ok(Value::Object(fields))
    }
}
