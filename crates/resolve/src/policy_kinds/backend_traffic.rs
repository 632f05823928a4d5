//! BackendTrafficPolicy: its settings, and their effect on routes and clusters.
//!
//! Read in this order: [`combined_spec`] (how the policies of a rule combine), [`settings`] (what they mean), [`routes`]
//! (how they change a route on each listener) and [`variants`] (the clusters that they call for). [`backend_targets`] has
//! the policies that target a backend.

mod applicability;
mod backend_targets;
mod combined_spec;
mod encoder_options;
mod filters;
mod rate_limits;
mod response_override;
mod routes;
mod rule_options;
mod settings;
mod variants;

pub(crate) use applicability::unused_by;
pub(crate) use backend_targets::BackendPolicyApplier;
pub(crate) use routes::TrafficApplier;
pub(crate) use settings::SettingsOf;
pub(crate) use variants::module_error;
