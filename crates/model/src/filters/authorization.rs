//! Authorization rules.

use serde::{Deserialize, Serialize};

/// Allows or denies the request by rules.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AuthorizationRules {}
