//! External processing.

use serde::{Deserialize, Serialize};

use crate::ClusterKey;

/// Has an external service process the request and response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExternalProcessor {}

impl ExternalProcessor {
    /// The clusters that it sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::empty()
    }
}
