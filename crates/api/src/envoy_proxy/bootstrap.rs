//! Overrides for Envoy's bootstrap: the configuration that Envoy reads when it starts.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    cel::envoy_proxies as rules,
    schema::{object, open_enum},
};

object! {
    /// An override for Envoy's bootstrap.
    pub struct Bootstrap {
        /// How the override is applied.
        pub bootstrap_type as "type": Option<BootstrapType> = json!("Replace"),
        /// A bootstrap, or a part of one, in YAML.
        pub value: Option<Arc<str>>,
        /// Patches to the default bootstrap.
        pub json_patches as "jsonPatches": Vec<JsonPatch>,
    }
    rules rules::BOOTSTRAP
}

open_enum! {
    /// How an override is applied to the default bootstrap.
    pub enum BootstrapType {
        /// `value` is merged into the default bootstrap, by protobuf merge rules.
        Merge = "Merge",
        /// `value` replaces the default bootstrap.
        Replace = "Replace",
        /// `jsonPatches` change the default bootstrap.
        JsonPatch = "JSONPatch",
    }
}

object! {
    /// One JSON Patch operation (RFC 6902), at the locations that a path or JSONPath selects.
    pub struct JsonPatch {
        /// The operation.
        pub op: JsonPatchOperation,
        /// The location as a JSON Pointer (RFC 6901). Relative to the matches of `jsonPath`, if both are given.
        pub path: Option<Arc<str>>,
        /// The locations as a JSONPath (RFC 9535).
        pub json_path as "jsonPath": Option<Arc<str>>,
        /// The source, for `move` and `copy`.
        pub from: Option<Arc<str>>,
        /// The value, for `add`, `replace` and `test`.
        pub value: Option<Value>,
    }
}

open_enum! {
    /// Operations of JSON Patch.
    pub enum JsonPatchOperation {
        /// Adds or replaces a member, or inserts an item.
        Add = "add",
        /// Removes the value.
        Remove = "remove",
        /// Replaces what is there.
        Replace = "replace",
        /// Moves the value at `from` here.
        Move = "move",
        /// Copies the value at `from` here.
        Copy = "copy",
        /// Fails the patch unless the value equals `value`.
        Test = "test",
    }
}
