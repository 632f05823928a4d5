//! The CRDs' `x-kubernetes-validations`, implemented in Rust with one function per rule.
//!
//! An API server evaluates these CEL rules when an object is applied. Manifests that we read from files have passed no
//! API server, so we check the same rules ourselves.
//!
//! The rules run after defaulting, on JSON rather than on our types. A value that violates a pattern or a length cannot
//! be decoded into our types, but the API server still runs the rules on it, and reports both kinds of errors.

mod backend_clusters;
mod backend_targets;
pub(crate) mod backend_traffic;
pub(crate) mod backends;
pub(crate) mod client_traffic;
pub(crate) mod cluster_settings;
pub(crate) mod envoy_proxies;
pub(crate) mod experimental;
pub(crate) mod extensions;
pub(crate) mod filters;
pub(crate) mod gateways;
pub(crate) mod grpc;
pub(crate) mod inference_pools;
pub(crate) mod listeners;
pub(crate) mod node;
pub(crate) mod paths;
pub(crate) mod policies;
pub(crate) mod policy_targets;
pub(crate) mod references;
pub(crate) mod route_filters;
pub(crate) mod routes;
pub(crate) mod security;
pub(crate) mod sessions;
pub(crate) mod telemetry;

use node::Node;

use crate::diagnostic::Rule;

/// One CEL rule.
#[derive(Debug)]
pub(crate) struct CelRule {
    /// The kind of diagnostic (its code, severity and hint) that a violation is reported as.
    pub(crate) rule: &'static Rule,
    /// Our message for a violation.
    pub(crate) message: &'static str,
    /// The first eight hexadecimal digits of the SHA-256 of the CRD's expression, so that a changed rule is noticed
    /// when the CRDs are updated.
    pub(crate) expression_hash: &'static str,
    /// Whether the rule holds for a value.
    pub(crate) holds: fn(Node<'_>) -> bool,
}

/// Whether no two items are the `same`. This is CEL's `all(a, exists_one(b, same(a, b)))`, so `same` must be true for an
/// item and itself.
fn all_distinct<'a>(
    items: &(impl Iterator<Item = Node<'a>> + Clone),
    same: impl Fn(Node<'a>, Node<'a>) -> bool,
) -> bool {
    let count_same = |item| items.clone().filter(|other| same(item, *other)).count();
    items.clone().all(|item| count_same(item) == 1)
}
