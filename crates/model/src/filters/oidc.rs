//! OIDC authentication.

use serde::{Deserialize, Serialize};

use crate::ClusterKey;

/// Requires a login with an OpenID Connect provider.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OidcAuthentication {}

impl OidcAuthentication {
    /// The clusters that it sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::empty()
    }
}
