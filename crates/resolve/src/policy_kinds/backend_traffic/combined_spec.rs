//! Combines the BackendTrafficPolicies that apply to a rule into one spec.
//!
//! These policies are a [`PolicyStack`]. It has the most specific policy, and the parent policy that it is merged into, if
//! any. For an L4 route it also has *fallbacks*: policies of wider scope, which supply the settings that are still missing.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::backend_traffic_policy::BackendTrafficPolicySpec;
use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::policy::BackendTrafficPolicy;
use serde_json::Value;

use crate::attachment::policy_attachment::{PolicyStack, merge_error};
use crate::base::finding::Finding;
use crate::base::view::View;

/// The spec of a stack, and the policies that were merged to make it.
pub(super) struct CombinedSpec<'s> {
    pub(super) spec: BackendTrafficPolicySpec,
    /// The most specific policy.
    pub(super) own: WrittenPolicy<'s>,
    /// The policy that `own` is merged into.
    pub(super) parent: Option<WrittenPolicy<'s>>,
}

/// One policy of a stack, as it is written.
pub(super) struct WrittenPolicy<'s> {
    pub(super) key: &'s ObjectKey,
    object: Arc<BackendTrafficPolicy>,
}

impl<'s> WrittenPolicy<'s> {
    /// Reads a policy. It is an error if the store does not have it, which happens when the policy was rejected as invalid.
    fn read(view: &View<'_>, key: &'s ObjectKey) -> Result<WrittenPolicy<'s>, Finding> {
        match view.backend_traffic_policy(key) {
            Some(object) => Ok(WrittenPolicy { key, object }),
            None => Err(merge_error(format_args!("{key} is invalid"))),
        }
    }

    pub(super) fn spec(&self) -> &BackendTrafficPolicySpec {
        &self.object.spec
    }
}

impl<'s> CombinedSpec<'s> {
    /// Reads the policies of a stack, and merges them. It is an error if the policy or its parent is invalid, or if they
    /// do not merge.
    pub(super) fn for_stack(view: &View<'_>, stack: &'s PolicyStack) -> Result<CombinedSpec<'s>, Finding> {
        let own = WrittenPolicy::read(view, &stack.policy)?;
        let parent = match &stack.merged_into {
            Some(key) => Some(WrittenPolicy::read(view, key)?),
            None => None,
        };

        let mut spec = match &parent {
            Some(parent) => own.spec().merged_over(parent.spec()).map_err(merge_error)?,
            None => own.spec().clone(),
        };
        for wider in stack.fallbacks.iter().filter_map(|key| view.backend_traffic_policy(key)) {
            fill_missing_blocks(&mut spec.cluster, wider.spec.cluster.clone());
            spec.routing_type = spec.routing_type.or_else(|| wider.spec.routing_type.clone());
        }
        Ok(CombinedSpec { spec, own, parent })
    }

    /// The settings of a stack as JSON. Null if its policies do not combine.
    pub(super) fn effective_settings(view: &View<'_>, stack: &PolicyStack) -> Value {
        CombinedSpec::for_stack(view, stack).map_or_default(|combined| combined.spec.settings())
    }
}

/// Takes each block of settings that `own` lacks from a wider policy. Only L4 routes inherit settings in this way, so
/// the blocks that only concern HTTP are not copied.
fn fill_missing_blocks(own: &mut ClusterSettings, wider: ClusterSettings) {
    own.circuit_breaker = own.circuit_breaker.take().or(wider.circuit_breaker);
    own.connection = own.connection.take().or(wider.connection);
    own.dns = own.dns.take().or(wider.dns);
    own.health_check = own.health_check.take().or(wider.health_check);
    own.load_balancer = own.load_balancer.take().or(wider.load_balancer);
    own.proxy_protocol = own.proxy_protocol.take().or(wider.proxy_protocol);
    own.tcp_keepalive = own.tcp_keepalive.take().or(wider.tcp_keepalive);
    own.timeout = own.timeout.take().or(wider.timeout);
}
