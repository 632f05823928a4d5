//! BackendTrafficPolicy: its settings, their effect on routes and clusters, and its status.
//!
//! Read in this order: [`combined_spec`] (how the policies of a rule combine), [`settings`] (what they mean), [`routes`] (how
//! they change a route on each listener) and [`variants`] (the clusters that they call for).

mod applicability;
mod combined_spec;
mod filters;
mod rate_limits;
mod response_override;
mod retry;
mod routes;
mod rule_options;
mod settings;
mod skipped_checks;
mod variants;

use portcullis_api::ObjectKey;

use crate::listeners::parent_of;
use crate::outcome::Outcome;
use crate::policies::{PolicyStack, PolicyUse, policy_outcome};
use crate::view::View;
pub(crate) use retry::service_retry;
pub(crate) use routes::TrafficApplier;
use settings::SettingsOf;
pub(crate) use variants::may_reach_blocked_addresses;

/// The status and diagnostics of a policy.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|PolicyUse { target, ancestor, merged_into }| {
        let stack = PolicyStack::new(key, *merged_into);
        let resolved = view.get(&SettingsOf { stack });
        let mut findings = resolved.findings.clone();
        if let (Ok(settings), Some(gateway)) = (&resolved.settings, parent_of(view, ancestor)) {
            findings.extend(variants::module_error(view, &settings.traffic, &gateway));
        }
        findings.extend(applicability::findings(view, key, target));
        findings.extend(skipped_checks::findings(view, key, target));
        findings
    })
}
