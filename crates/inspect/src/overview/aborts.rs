//! Finds the routes that abort requests on purpose, so that the overview does not present their errors as an outage.
//!
//! A route aborts by fault injection. The maintenance mode of `portcullis site` is built from that too, and is told
//! apart here.

use std::collections::HashMap;

use portcullis_model::{AbortStatus, FaultAbort, Filter, Origin, ResponseSource, Rule, SamplingFraction};

use super::configuration::ServedListeners;

const MAINTENANCE_STATUS: u16 = 503;

/// Why a route aborts requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AbortPurpose {
    /// Every request gets 503 and a page, as after `site set --maintenance`.
    Maintenance,
    FaultInjection,
}

/// The routes that have a rule which aborts requests. The last such rule of a route gives its purpose.
pub(super) fn by_route(listeners: &ServedListeners<'_>) -> HashMap<Origin, AbortPurpose> {
    let routes = listeners.values().flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    let rules = routes.flat_map(|route| &route.rules);
    rules.filter_map(|rule| Some((rule.id.route.clone(), purpose(rule)?))).collect()
}

/// Why a rule aborts requests. `None` if it does not.
fn purpose(rule: &Rule) -> Option<AbortPurpose> {
    let FaultAbort { status, share } = rule.filters.iter().find_map(|filter| match filter {
        Filter::Fault(fault) => fault.abort,
        _ => None,
    })?;
    let aborts_all = share.percent() >= SamplingFraction::ALL.percent();
    if aborts_all && status == AbortStatus::Http(MAINTENANCE_STATUS) && has_maintenance_page(rule) {
        Some(AbortPurpose::Maintenance)
    } else {
        Some(AbortPurpose::FaultInjection)
    }
}

/// Whether the rule has a maintenance page: a response override for exactly status 503, which applies to responses from
/// any source. That tells it apart from a site's ordinary error pages, which only apply to the proxy's own responses.
#[expect(clippy::single_range_in_vec_init, reason = "`statuses` is a list of ranges")]
fn has_maintenance_page(rule: &Rule) -> bool {
    rule.filters.iter().any(|filter| {
        let Filter::ResponseOverride(overrides) = filter else { return false };
        overrides.rules.iter().any(|page| {
            page.source == ResponseSource::All && page.statuses == [MAINTENANCE_STATUS..=MAINTENANCE_STATUS]
        })
    })
}
