//! Basic authentication.

use serde::{Deserialize, Serialize};

/// Requires a user name and password.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BasicAuthentication {}
