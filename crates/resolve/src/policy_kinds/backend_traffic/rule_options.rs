//! Converts a BackendTrafficPolicy's stream timeouts, upgrades and telemetry to the options of a rule.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::backend_traffic_policy::{
    BackendTracing, BackendTrafficPolicySpec, HttpUpgrade, ROUTE_STAT_OPERATORS,
};
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_model::{RuleId, RuleOptions, RuleTracing, SpanNames, Tag, Upgrade};

use super::filters;
use crate::base::validator::Validator;
use crate::references::envoy_proxy::{custom_tag, sampling_fraction_of};

/// The options that a policy gives its rules. `stat_name` is still a pattern here. It is expanded later, for each rule.
pub(super) fn rule_options(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    spec: &BackendTrafficPolicySpec,
) -> RuleOptions {
    let timeouts = spec.cluster.timeout.as_ref().and_then(|timeout| timeout.http.as_ref());
    let telemetry = spec.telemetry.as_ref();
    let stat_name = telemetry.and_then(|telemetry| telemetry.metrics.as_ref()?.route_stat_name.clone());

    let upgrades = validator.each(&path.field("httpUpgrade"), &spec.http_upgrade, upgrade);
    let body_buffer_bytes = match &spec.request_buffer {
        Some(source) => filters::limit_only(validator, &path.field("requestBuffer"), source),
        None => None,
    };
    let tracing_source = telemetry.and_then(|telemetry| telemetry.tracing.as_ref());
    let tracing = tracing_source.map(|source| tracing(validator, &path.fields("telemetry.tracing"), source));

    RuleOptions {
        body_buffer_bytes,
        stream_idle_timeout: timeouts.and_then(|timeouts| timeouts.stream_idle_timeout).map(ApiDuration::get),
        max_stream_duration: timeouts.and_then(|timeouts| timeouts.max_stream_duration).map(ApiDuration::get),
        upgrades: if upgrades.is_empty() { None } else { Some(without_duplicates(upgrades)) },
        tracing,
        stat_name: stat_name.filter(|name| !name.is_empty()),
        // The rest does not come from a policy's settings.
        expands_header_operators: false,
        effective_policy: None,
        filter_policies: Vec::new(),
        path_rank: None,
        catch_all: None,
        proxying: None,
        skips_access_log: false,
        error_pages: false,
        redirect_host: None,
        nginx_metrics: None,
        forwarding: None,
    }
}

/// Expands the policy's pattern for the name of a rule's statistics, by replacing its placeholders with the route's kind,
/// namespace and name, and the rule's name. A rule without a name is written as `-`.
pub(super) fn stat_name(pattern: &str, RuleId { route, name, .. }: &RuleId) -> Arc<str> {
    // In the order of `ROUTE_STAT_OPERATORS`.
    let values: [&str; 4] = [&route.kind, &route.namespace, &route.name, name.as_deref().unwrap_or("-")];

    let mut expanded = pattern.to_owned();
    for (operator, value) in ROUTE_STAT_OPERATORS.iter().zip(values) {
        expanded = expanded.replace(operator, value);
    }
    expanded.into()
}

/// Converts an entry of `httpUpgrade`, whose type is `CONNECT` or the name of a protocol, in any letter case.
fn upgrade(validator: &mut Validator<'_>, path: &FieldPath, source: &HttpUpgrade) -> Option<Upgrade> {
    let protocol = source.upgrade_type.to_ascii_lowercase();
    if protocol == "connect" {
        let terminate = source.connect.as_ref().is_some_and(|connect| connect.terminate == Some(true));
        return Some(Upgrade::Connect { terminate });
    }
    if protocol.is_empty() || !protocol.bytes().all(|byte| byte.is_ascii_graphic()) {
        return validator
            .invalid(&path.field("type"), format_args!("{protocol:?} is not the name of a protocol"));
    }
    Some(Upgrade::Protocol(protocol.into()))
}

/// Keeps the first entry for each type, because Envoy rejects a route that lists an upgrade twice.
fn without_duplicates(upgrades: Vec<Upgrade>) -> Vec<Upgrade> {
    let mut distinct: Vec<Upgrade> = Vec::new();
    for upgrade in upgrades {
        if !distinct.iter().any(|earlier| have_same_type(earlier, &upgrade)) {
            distinct.push(upgrade);
        }
    }
    distinct
}

fn have_same_type(one: &Upgrade, other: &Upgrade) -> bool {
    match (one, other) {
        (Upgrade::Connect { .. }, Upgrade::Connect { .. }) => true,
        _ => one == other,
    }
}

/// Converts a policy's overrides of tracing. `tags` override `customTags` of the same name.
fn tracing(validator: &mut Validator<'_>, path: &FieldPath, source: &BackendTracing) -> RuleTracing {
    let mut tracing = RuleTracing {
        client_share: sampling_fraction_of(source.client_sampling_fraction.as_ref()),
        random_share: sampling_fraction_of(source.sampling_fraction.as_ref()),
        overall_share: sampling_fraction_of(source.overall_sampling_fraction.as_ref()),
        ..RuleTracing::default()
    };

    for (name, written) in &source.custom_tags {
        if let Some(tag) = custom_tag(written) {
            tracing.tags.insert(Arc::clone(name), tag);
        } else {
            validator
                .invalid::<()>(&path.field("customTags").field(name), "its source is missing or invalid");
        }
    }
    for (name, text) in &source.tags {
        if let Some(format) = validator.format_string(&path.field("tags").field(name), text) {
            tracing.tags.insert(Arc::clone(name), Tag::Formatted(format));
        }
    }

    // `client` names the span of the client's request, and `server` the span of each attempt to reach the backend.
    if let Some(names) = &source.span_name
        && let Some(request) = validator.format_string(&path.fields("spanName.client"), &names.client)
        && let Some(attempt) = validator.format_string(&path.fields("spanName.server"), &names.server)
    {
        tracing.span_names = Some(SpanNames { request, attempt });
    }
    tracing
}
