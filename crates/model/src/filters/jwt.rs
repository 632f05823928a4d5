//! JWT authentication.

use serde::{Deserialize, Serialize};

use crate::ClusterKey;

/// Requires a JSON Web Token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtAuthentication {}

impl JwtAuthentication {
    /// The clusters that it sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::empty()
    }
}
