//! Warns if a policy's `requestBuffer.limit` is larger than the memory that the native proxy has for buffering bodies.
//! Bodies of that size would be rejected, although the policy seems to allow them.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_filters::budget::FilterBudgets;
use portcullis_model::{Filter, Origin, Port, Rule};

use super::rules::BUFFER_ABOVE_BUDGET;

/// A warning for each policy whose limit is too large.
/// The process's budget (`--limit copied-bytes`) is not in the manifests, so this assumes the default.
pub(super) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let budget = FilterBudgets::DEFAULT_BODY_BYTES;
    let listeners = ports.iter().flat_map(|port| &port.listeners);
    let routes = listeners.flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    let limits: BTreeSet<_> =
        routes.flat_map(|route| &route.rules).filter_map(|rule| policy_and_limit(rule)).collect();

    let diagnostics = limits.into_iter().filter(|(_, bytes)| *bytes > budget).map(|(policy, bytes)| {
        let message = format!(
            "the limit is {bytes} bytes, but a body above {} MiB, the default of copied-bytes, gets 503",
            budget >> 20
        );
        let path = FieldPath::of("spec").field("requestBuffer").field("limit");
        Diagnostic { object: object_key(policy), ..Diagnostic::new(&BUFFER_ABOVE_BUDGET, path, message) }
    });
    diagnostics.collect()
}

/// The policy that sets a rule's limit, and that limit in bytes.
fn policy_and_limit(rule: &Rule) -> Option<(&Origin, usize)> {
    let filter_limit = rule.filters.iter().find_map(|filter| match filter {
        Filter::RequestBuffer(buffer) => Some(buffer.limit),
        _ => None,
    });

    // In the mode `LimitOnly`, `requestBuffer` adds no filter. Its limit is then stored in the rule's options.
    let bytes = usize::try_from(filter_limit.or(rule.options.as_ref()?.body_buffer_bytes)?).ok()?;

    // Find the policy that has set `requestBuffer`.
    let mut fields = rule.options.as_ref()?.effective_policies().flat_map(|policy| &policy.fields);
    let field = fields.find(|field| field.path.starts_with("requestBuffer"))?;
    Some((&field.origin, bytes))
}
