//! Lua scripts.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    cel::extensions as rules, cel::security::INLINE_OR_REFERENCE, references::LocalObjectRef, schema::object,
    value_source::ValueSource,
};

object! {
    /// A Lua script, inline or from a ConfigMap.
    #[derive(Eq)]
    pub struct Lua {
        /// Which of `inline` and `valueRef` applies.
        pub source_type as "type": ValueSource = json!("Inline"),
        /// The script itself.
        pub inline: Option<Arc<str>> [.sensitive()],
        /// The ConfigMap that holds the script, under the key `lua` or else its first key.
        pub value_ref as "valueRef": Option<LocalObjectRef> [.rules(&[&rules::SCRIPT_IN_CONFIG_MAP])],
        /// What the script gets from `filterContext()`.
        pub filter_context as "filterContext": Option<Value> [.sensitive()],
    }
    rules &[&INLINE_OR_REFERENCE]
}
