//! Lua scripts.

use serde::{Deserialize, Serialize};

/// Runs a Lua script.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LuaScript {}
