//! What all policy kinds share once [`policy_targets`](crate::references::policy_targets) has found their targets. Nothing here
//! converts a policy's settings.
//!
//! [`ancestors`] gives a policy's status entries, and [`ancestor_limit`] is Gateway API's rule for those that do not fit.
//!
//! For Envoy Gateway's kinds, [`policy_hierarchy`](crate::attachment::policy_hierarchy) decides among the policies of a rule,
//! route, listener and Gateway. The result is a [`stack`], which is recorded by [`mod@provenance`]. [`status`] writes their
//! conditions, from [`target_state`] and [`overrides`], and [`replaced_settings`] warns about what a policy takes away from a
//! wider one.
//!
//! A security-relevant policy that admission rejects, or that names a section that does not exist, blocks the traffic of
//! its whole target ([`blocks`]). Precedence is not considered, since its intent is unknown.

mod ancestor_limit;
mod ancestors;
mod blocks;
mod covered_listeners;
mod overrides;
mod provenance;
mod replaced_settings;
mod stack;
mod status;
mod target_state;

pub(crate) use ancestor_limit::{UnappliedPolicies, enforced_status};
pub(crate) use ancestors::{ancestors_of, capacity, is_backend_used, pool_status, xbackend_status};
pub(crate) use blocks::{PolicyBlock, blocks_on, blocks_on_listener, report_blocks};
pub(crate) use covered_listeners::{CoveredListener, covered_listeners, l4_protocol};
pub(crate) use provenance::{provenance, settings, skip_annotation};
pub(crate) use stack::{PolicyStack, merge_error};
pub(crate) use status::{PolicyUse, policy_outcome};
