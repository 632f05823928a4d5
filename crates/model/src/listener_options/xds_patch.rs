//! Patches to Envoy's resources, from EnvoyPatchPolicies.

use std::sync::Arc;

use crate::{Age, Origin};

/// The patches of one policy. Either all of them apply, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct XdsPatchSet {
    /// The policy.
    pub origin: Origin,
    /// The policy's priority. Sets of patches apply by priority, the lowest first, then by age and name.
    pub priority: i32,
    /// The policy's age.
    pub age: Age,
    /// The patches, in order.
    pub patches: Vec<XdsPatch>,
}

/// One JSON Patch operation (RFC 6902) on one resource.
#[derive(Clone, PartialEq, Eq)]
pub struct XdsPatch {
    /// The resource's type URL.
    pub type_url: Arc<str>,
    /// The resource's name. Both the name that Portcullis gives the resource and Envoy Gateway's name for it work.
    pub name: Arc<str>,
    /// The operation as JSON text, with the fields of Envoy Gateway's `JSONPatchOperation`.
    pub operation: Arc<str>,
}

impl std::fmt::Debug for XdsPatch {
    /// Leaves out the operation, because it may contain a private key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.type_url, self.name)
    }
}
