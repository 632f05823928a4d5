//! CSRF protection.

use serde::{Deserialize, Serialize};

/// Rejects mutating requests from other origins.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CsrfProtection {}
