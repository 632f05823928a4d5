//! API key authentication.

use serde::{Deserialize, Serialize};

/// Requires an API key.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiKeyAuthentication {}
