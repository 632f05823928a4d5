//! The spec that results from the BackendTrafficPolicies of a [`PolicyStack`].

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::backend_traffic_policy::BackendTrafficPolicySpec;
use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::policy::BackendTrafficPolicy;

use crate::attachment::policy_attachment::{PolicyStack, merge_error};
use crate::base::finding::Finding;
use crate::base::view::View;

/// The spec of a stack, and the policies that were merged to make it.
pub(super) struct CombinedSpec<'s> {
    pub(super) spec: BackendTrafficPolicySpec,
    /// The most specific policy.
    pub(super) own: (&'s ObjectKey, Arc<BackendTrafficPolicy>),
    /// The policy that `own` is merged into.
    pub(super) parent: Option<(&'s ObjectKey, Arc<BackendTrafficPolicy>)>,
}

impl<'s> CombinedSpec<'s> {
    pub(super) fn of(view: &View<'_>, stack: &'s PolicyStack) -> Result<CombinedSpec<'s>, Finding> {
        let read = |key| {
            let policy = view
                .backend_traffic_policy(key)
                .ok_or_else(|| merge_error(format_args!("{key} is invalid")))?;
            Ok((key, policy))
        };
        let own = read(&stack.policy)?;
        let parent = stack.merged_into.as_ref().map(read).transpose()?;
        let mut spec = match &parent {
            Some((_, parent)) => own.1.spec.merged_over(&parent.spec).map_err(merge_error)?,
            None => own.1.spec.clone(),
        };
        for wider in stack.fallbacks.iter().filter_map(|key| view.backend_traffic_policy(key)) {
            fill(&mut spec.cluster, wider.spec.cluster.clone());
            spec.routing_type = spec.routing_type.or_else(|| wider.spec.routing_type.clone());
        }
        Ok(CombinedSpec { spec, own, parent })
    }
}

/// Takes each block of settings that `own` lacks from a wider policy. Blocks for HTTP only are left out.
fn fill(own: &mut ClusterSettings, wider: ClusterSettings) {
    own.circuit_breaker = own.circuit_breaker.take().or(wider.circuit_breaker);
    own.connection = own.connection.take().or(wider.connection);
    own.dns = own.dns.take().or(wider.dns);
    own.health_check = own.health_check.take().or(wider.health_check);
    own.load_balancer = own.load_balancer.take().or(wider.load_balancer);
    own.proxy_protocol = own.proxy_protocol.take().or(wider.proxy_protocol);
    own.tcp_keepalive = own.tcp_keepalive.take().or(wider.tcp_keepalive);
    own.timeout = own.timeout.take().or(wider.timeout);
}
