//! Wasm modules.

use serde::{Deserialize, Serialize};

/// Runs a Wasm module.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WasmModule {}
