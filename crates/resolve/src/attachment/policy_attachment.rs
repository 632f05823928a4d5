//! What all kinds of policy have in common: their precedence, their status, and what happens if they cannot be enforced.
//!
//! [`policy_targets`](crate::references::policy_targets) has already found each policy's targets. The settings of each
//! kind are converted elsewhere.
//!
//! A policy's status has an entry for each *ancestor*, usually a Gateway. [`ancestors`] finds them, and [`ancestor_limit`]
//! applies the Gateway API's rule for when there are too many.
//!
//! For Envoy Gateway's kinds of policy:
//!
//! - [`policy_hierarchy`](crate::attachment::policy_hierarchy) decides among the policies of a rule, its route, its
//!   listener and its Gateway. Those that apply form a [`stack`].
//! - [`mod@provenance`] records which policy of the stack each field came from.
//! - [`status`] writes a policy's conditions, from [`target_state`] and [`overrides`].
//! - [`replaced_settings`] warns if a specific policy removes settings of a wider one.
//!
//! A security-relevant policy that is invalid, or that names a section that does not exist, blocks the traffic that it
//! targets ([`blocks`]). That holds even if another policy would take precedence, because we cannot know what the broken
//! policy was meant to do.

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
