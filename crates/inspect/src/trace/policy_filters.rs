//! Describes the filters that come from policies and HTTPRouteFilters. The effective policy lists their settings in full.

use portcullis_model::{
    AbortStatus, BandwidthLimit, CredentialInjection, FaultInjection, GrpcJsonTranscoder, RateLimitRule,
    ResponseOverride, SessionCarrier, SessionPersistence,
};

use super::action::duration;
use super::explanation::FilterView;

pub(super) fn response_override(filter: &ResponseOverride) -> String {
    let rules = filter.rules.iter().map(|rule| {
        let ranges = rule.statuses.iter().map(|range| match range.start() == range.end() {
            true => range.start().to_string(),
            false => format!("{}-{}", range.start(), range.end()),
        });
        let statuses = if rule.statuses.is_empty() {
            "any status".to_owned()
        } else {
            ranges.collect::<Vec<_>>().join(", ")
        };
        if rule.headers.is_empty() && rule.request_headers.is_empty() {
            statuses
        } else {
            format!("{statuses} with certain headers")
        }
    });
    format!("replace responses: {}", rules.collect::<Vec<_>>().join("; "))
}

pub(super) fn transcoder(filter: &GrpcJsonTranscoder) -> FilterView {
    let summary = format!("transcode JSON to gRPC for {}", filter.services.join(", "));
    FilterView::GrpcJsonTranscoder { summary }
}

pub(super) fn fault(filter: &FaultInjection) -> String {
    let delay =
        filter.delay.map(|delay| format!("delay {}% by {}", delay.share.percent(), duration(delay.duration)));
    let abort = filter.abort.map(|abort| match abort.status {
        AbortStatus::Http(status) => format!("abort {}% with {status}", abort.share.percent()),
        AbortStatus::Grpc(status) => format!("abort {}% with grpc-status {status}", abort.share.percent()),
    });
    format!("fault injection: {}", delay.into_iter().chain(abort).collect::<Vec<_>>().join(", "))
}

pub(super) fn session(filter: &SessionPersistence) -> String {
    let timeout =
        filter.absolute_timeout.map(|timeout| format!(", for {}", duration(timeout))).unwrap_or_default();
    match &filter.carrier {
        SessionCarrier::Cookie { name, .. } => format!("session persistence by cookie {name}{timeout}"),
        SessionCarrier::Header(name) => format!("session persistence by header {}{timeout}", name.as_str()),
    }
}

/// `scope` is `local` or `global`.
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
    let limits = [("requests", filter.request), ("responses", filter.response)];
    let limits =
        limits.into_iter().filter_map(|(direction, limit)| Some(format!("{direction} {} KiB/s", limit?)));
    format!("bandwidth limit: {}", limits.collect::<Vec<_>>().join(", "))
}

pub(super) fn credential(filter: &CredentialInjection) -> String {
    let condition = if filter.overwrite { "" } else { ", unless the client sent it" };
    format!("set {} from {}{condition}", filter.header.as_str(), filter.secret)
}
