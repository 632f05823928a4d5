//! Layer 4: converts the settings of each kind of policy to the model's terms.
//!
//! - Traffic and patches: [`backend_traffic`], [`client_traffic`], [`patch_policy`]
//! - Filters: [`conversion`], [`extension_policy`], [`security_policy`]
//! - Where a policy is applied to a route: [`route_place`]

pub(crate) mod backend_traffic;
pub(crate) mod client_traffic;
pub(crate) mod conversion;
pub(crate) mod extension_policy;
pub(crate) mod patch_policy;
pub(crate) mod route_place;
pub(crate) mod security_policy;
