//! Policy attachment, shared by BackendTLSPolicy and Envoy Gateway's policies.
//!
//! These modules work for any policy kind: [`targets`] and [`selectors`] (which objects a policy attaches to),
//! [`precedence`] (which policy wins on a target) and [`ancestors`] (its status entries). [`ancestor_limit`] is
//! Gateway API's rule for entries that do not fit.
//!
//! For Envoy Gateway's kinds, [`hierarchy`] decides among the policies of a rule, route, listener and Gateway, and
//! [`mod@provenance`] records the result. [`status`] writes their conditions, from [`target_state`] and [`overrides`].
//! [`route_variants`] applies the [`stack`] of each kind to a route. A kind's own module, such as [`backend_traffic`],
//! converts its settings with a [`Validator`]. SecurityPolicy and EnvoyExtensionPolicy share [`filter_policy`] and a
//! [`PolicyContext`]. EnvoyPatchPolicy has rules of its own, in [`patches`].
//!
//! A security-relevant policy ([`protection`]) that admission rejects, or that names a section that does not exist,
//! blocks the traffic of its whole target ([`blocks`]). Precedence is not considered, since its intent is unknown.

mod ancestor_limit;
mod ancestors;
mod blocks;
mod context;
mod data_references;
mod filter_policy;
mod hierarchy;
mod ignored_fields;
mod overrides;
mod patches;
mod precedence;
mod protection;
mod provenance;
mod route_variants;
mod selectors;
mod services;
mod stack;
mod status;
mod target_state;
mod targets;
mod validator;

use portcullis_api::{Kind, ObjectKey};

use crate::outcome::Outcome;
use crate::view::View;
use crate::{backend_traffic, client_traffic};
pub(crate) use ancestor_limit::{UnappliedPolicies, enforced_status};
pub(crate) use ancestors::{is_backend_used, reference as ancestor_reference, xbackend_status};
pub(crate) use blocks::{PolicyBlock, blocks_on, blocks_on_listener, report_blocks};
pub(crate) use context::PolicyContext;
pub(crate) use hierarchy::{
    AppliedPolicy, AttachedPolicy, any_exists, l4_route_kind, listener_owners, listener_policies,
    section_policies,
};
pub use ignored_fields::IgnoredField;
pub(crate) use ignored_fields::{IGNORED_BY_ENVOY, IGNORED_BY_NATIVE, ignored_fields};
pub(crate) use patches::PatchesOf;
pub(crate) use precedence::{creation_order, effective_policy, winner};
pub(crate) use provenance::{provenance, settings};
pub(crate) use route_variants::{PolicyEffects, RoutePlace, RouteVariants};
pub(crate) use services::ServiceCluster;
pub(crate) use stack::{PolicyStack, merge_error};
pub(crate) use status::{PolicyUse, policy_outcome};
pub(crate) use targets::{Target, mistargeted_policy};
pub(crate) use validator::Validator;

/// The status and diagnostics of one of Envoy Gateway's policies, rejected or not.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    match key.kind {
        Kind::BackendTrafficPolicy => backend_traffic::outcome(view, key),
        Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy => filter_policy::outcome(view, key),
        Kind::ClientTrafficPolicy => client_traffic::outcome(view, key),
        _ => patches::outcome(view, key),
    }
}
