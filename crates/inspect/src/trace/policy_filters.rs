//! One-line descriptions, for `explain`, of the filters that come from policies and HTTPRouteFilters. They can be
//! brief, because `explain` also lists the policy's fields in full.

use std::ops::RangeInclusive;

use portcullis_model::{
    AbortStatus, BandwidthLimit, CredentialInjection, FaultInjection, GrpcJsonTranscoder, RateLimitRule,
    ResponseOverride, SessionCarrier, SessionPersistence,
};

use super::action::duration;
use super::explanation::FilterView;

/// Lists the statuses whose responses each rule of the filter replaces.
pub(super) fn response_override(filter: &ResponseOverride) -> String {
    let mut rules = Vec::new();
    for rule in &filter.rules {
        let statuses = if rule.statuses.is_empty() {
            "any status".to_owned()
        } else {
            rule.statuses.iter().map(status_range).collect::<Vec<_>>().join(", ")
        };
        if rule.headers.is_empty() && rule.request_headers.is_empty() {
            rules.push(statuses);
        } else {
            rules.push(format!("{statuses} with certain headers"));
        }
    }
    format!("replace responses: {}", rules.join("; "))
}

fn status_range(range: &RangeInclusive<u16>) -> String {
    if range.start() == range.end() {
        range.start().to_string()
    } else {
        format!("{}-{}", range.start(), range.end())
    }
}

pub(super) fn transcoder(filter: &GrpcJsonTranscoder) -> FilterView {
    let summary = format!("transcode JSON to gRPC for {}", filter.services.join(", "));
    FilterView::GrpcJsonTranscoder { summary }
}

pub(super) fn fault(filter: &FaultInjection) -> String {
    let mut faults = Vec::new();
    if let Some(delay) = filter.delay {
        faults.push(format!("delay {}% by {}", delay.share.percent(), duration(delay.duration)));
    }
    if let Some(abort) = filter.abort {
        faults.push(match abort.status {
            AbortStatus::Http(status) => format!("abort {}% with {status}", abort.share.percent()),
            AbortStatus::Grpc(status) => {
                format!("abort {}% with grpc-status {status}", abort.share.percent())
            }
        });
    }
    format!("fault injection: {}", faults.join(", "))
}

pub(super) fn session(filter: &SessionPersistence) -> String {
    let timeout = filter.absolute_timeout.map_or_default(|timeout| format!(", for {}", duration(timeout)));
    match &filter.carrier {
        SessionCarrier::Cookie { name, .. } => format!("session persistence by cookie {name}{timeout}"),
        SessionCarrier::Header(name) => format!("session persistence by header {}{timeout}", name.as_str()),
    }
}

/// Describes the rules of a rate limit. `scope` is `local` or `global`.
pub(super) fn rate_limit<'r>(scope: &str, rules: impl Iterator<Item = &'r RateLimitRule>) -> String {
    let rules = rules.map(|rule| {
        let unit = format!("{:?}", rule.unit).to_lowercase();
        let selected = if rule.selector.is_empty() { "" } else { " for selected clients" };
        let shadow = if rule.shadow_mode { " (shadow mode)" } else { "" };
        format!("{} per {unit}{selected}{shadow}", rule.requests)
    });
    format!("{scope} rate limit: {}", rules.collect::<Vec<_>>().join("; "))
}

pub(super) fn bandwidth(filter: &BandwidthLimit) -> String {
    let mut limits = Vec::new();
    for (direction, limit) in [("requests", filter.request), ("responses", filter.response)] {
        if let Some(limit) = limit {
            limits.push(format!("{direction} {limit} KiB/s"));
        }
    }
    format!("bandwidth limit: {}", limits.join(", "))
}

pub(super) fn credential(filter: &CredentialInjection) -> String {
    let condition = if filter.overwrite { "" } else { ", unless the client sent it" };
    format!("set {} from {}{condition}", filter.header.as_str(), filter.secret)
}
