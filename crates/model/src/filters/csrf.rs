//! Protection against cross-site request forgery (CSRF).

use serde::{Deserialize, Serialize};

use crate::{OriginGlob, SamplingFraction};

/// Rejects POST, PUT, DELETE and PATCH requests from other sites: their Origin, or else their Referer, must have the
/// request's own host and port.
///
/// Source: `SecurityPolicy.spec.csrf`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CsrfProtection {
    /// Other origins that are allowed too, without their schemes.
    pub additional_origins: Vec<OriginGlob>,
    /// The fraction of requests that are in *shadow mode*: they pass whatever their origin.
    pub shadow_share: SamplingFraction,
}

impl CsrfProtection {
    /// Whether the filter may reject a request. It cannot if all requests are in shadow mode.
    #[must_use]
    pub fn is_enforced(&self) -> bool {
        self.shadow_share.percent() < 100.0
    }
}
