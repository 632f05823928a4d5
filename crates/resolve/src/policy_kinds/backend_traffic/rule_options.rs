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

pub(super) fn rule_options(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    spec: &BackendTrafficPolicySpec,
) -> RuleOptions {
    let timeouts = spec.cluster.timeout.as_ref().and_then(|timeout| timeout.http.as_ref());
    let telemetry = spec.telemetry.as_ref();
    let stat_name = telemetry.and_then(|telemetry| telemetry.metrics.as_ref()?.route_stat_name.clone());
    let upgrades = validator.each(&path.field("httpUpgrade"), &spec.http_upgrade, upgrade);
    let tracing_source = telemetry.and_then(|telemetry| telemetry.tracing.as_ref());
    RuleOptions {
        expands_header_operators: false,
        body_buffer_bytes: (spec.request_buffer.as_ref())
            .and_then(|source| filters::limit_only(validator, &path.field("requestBuffer"), source)),
        stream_idle_timeout: timeouts.and_then(|timeouts| timeouts.stream_idle_timeout).map(ApiDuration::get),
        max_stream_duration: timeouts.and_then(|timeouts| timeouts.max_stream_duration).map(ApiDuration::get),
        upgrades: (!upgrades.is_empty()).then(|| without_duplicates(upgrades)),
        tracing: tracing_source.map(|source| tracing(validator, &path.fields("telemetry.tracing"), source)),
        stat_name: stat_name.filter(|name| !name.is_empty()),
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

/// The name of a rule's statistics. A rule without a name is `-`.
pub(super) fn stat_name(pattern: &str, RuleId { route, name, .. }: &RuleId) -> Arc<str> {
    expand(pattern, [&route.kind, &route.namespace, &route.name, name.as_deref().unwrap_or("-")]).into()
}

fn expand(pattern: &str, values: [&str; 4]) -> String {
    ROUTE_STAT_OPERATORS
        .iter()
        .zip(values)
        .fold(pattern.to_owned(), |text, (operator, value)| text.replace(operator, value))
}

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

/// Envoy rejects a route that lists an upgrade twice.
fn without_duplicates(upgrades: Vec<Upgrade>) -> Vec<Upgrade> {
    let mut distinct: Vec<Upgrade> = Vec::new();
    for upgrade in upgrades {
        let is_same = |other: &Upgrade| {
            *other == upgrade
                || matches!((other, &upgrade), (Upgrade::Connect { .. }, Upgrade::Connect { .. }))
        };
        if !distinct.iter().any(is_same) {
            distinct.push(upgrade);
        }
    }
    distinct
}

/// `tags` override `customTags` of the same name.
fn tracing(validator: &mut Validator<'_>, path: &FieldPath, source: &BackendTracing) -> RuleTracing {
    let mut tracing = RuleTracing {
        client_share: sampling_fraction_of(source.client_sampling_fraction.as_ref()),
        random_share: sampling_fraction_of(source.sampling_fraction.as_ref()),
        overall_share: sampling_fraction_of(source.overall_sampling_fraction.as_ref()),
        ..RuleTracing::default()
    };
    for (name, tag) in &source.custom_tags {
        let tag = custom_tag(tag).or_else(|| {
            validator.invalid(&path.field("customTags").field(name), "its source is missing or invalid")
        });
        tracing.tags.extend(tag.map(|tag| (Arc::clone(name), tag)));
    }
    for (name, text) in &source.tags {
        let format = validator.format_string(&path.field("tags").field(name), text);
        tracing.tags.extend(format.map(|format| (Arc::clone(name), Tag::Formatted(format))));
    }
    tracing.span_names = source.span_name.as_ref().and_then(|names| {
        let request = validator.format_string(&path.fields("spanName.client"), &names.client)?;
        Some(SpanNames {
            request,
            attempt: validator.format_string(&path.fields("spanName.server"), &names.server)?,
        })
    });
    tracing
}
