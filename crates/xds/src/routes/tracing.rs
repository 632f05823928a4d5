//! A rule's overrides of its listener's tracing.

use envoy_types::pb::envoy::config::route::v3::Tracing;
use portcullis_model::{Listener, Rule};

use crate::filters::credential::redacting_log;
use crate::listeners::tracing::{custom_tag, millionths};

/// The tracing settings of a rule's routes. `None` if the rule overrides nothing, or its listener does not trace.
pub(super) fn for_rule(rule: &Rule, listener: &Listener) -> Option<Tracing> {
    let overrides = rule.options.as_ref()?.tracing.as_ref()?;
    // `tuning` holds the listener's options.
    let inherited = listener.tuning.tracing.as_ref()?;
    let names = overrides.span_names.as_ref();

    // If a route leaves a sampling share unset, Envoy uses 100 % and not the listener's share. So all three are always
    // set. Envoy does inherit tags and span names from the listener.
    Some(Tracing {
        client_sampling: Some(millionths(overrides.client_share.unwrap_or(inherited.client_share))),
        random_sampling: Some(millionths(overrides.random_share.unwrap_or(inherited.random_share))),
        overall_sampling: Some(millionths(overrides.overall_share.unwrap_or(inherited.overall_share))),
        custom_tags: overrides.tags.iter().map(|(name, tag)| custom_tag(name, tag)).collect(),
        operation: names.map_or_default(|names| redacting_log(&names.request)),
        upstream_operation: names.map_or_default(|names| redacting_log(&names.attempt)),
    })
}
