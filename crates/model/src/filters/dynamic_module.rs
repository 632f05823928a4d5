//! Dynamic modules.

use serde::{Deserialize, Serialize};

/// Runs a filter of one of Envoy's dynamic modules.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DynamicModuleFilter {}
