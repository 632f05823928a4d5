//! Global rate limits, as Envoy's `ratelimit` filter, which asks a rate limit service about each request.
//!
//! Shadow mode does not appear here, because it is configured in that service.

use envoy_types::pb::envoy::config::core::v3::GrpcService;
use envoy_types::pb::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use envoy_types::pb::envoy::config::ratelimit::v3::RateLimitServiceConfig;
use envoy_types::pb::envoy::config::route::v3::RateLimit;
use envoy_types::pb::envoy::config::route::v3::rate_limit::r#override::{DynamicMetadata, OverrideSpecifier};
use envoy_types::pb::envoy::config::route::v3::rate_limit::{HitsAddend, Override, XRateLimitOption};
use envoy_types::pb::envoy::extensions::filters::http::ratelimit::v3::{
    RateLimit as RateLimitFilter, RateLimitPerRoute,
};
use envoy_types::pb::envoy::r#type::metadata::v3::MetadataKey as MetadataPath;
use envoy_types::pb::envoy::r#type::metadata::v3::metadata_key::PathSegment;
use envoy_types::pb::envoy::r#type::metadata::v3::metadata_key::path_segment::Segment;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::{
    Action, GlobalRateLimit, GlobalRateLimitRule, Listener, MetadataKey, RATE_LIMIT_DOMAIN, RateLimitCost,
    Rule,
};

use super::selector;
use crate::filters::Translate;
use crate::filters::chain::{EnvoyFilter, rule_key};
use crate::routes::RuleContext;
use crate::values::{any, positive_duration};

impl Translate for &GlobalRateLimit {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // Rate limits apply only to requests that are forwarded to a backend.
        if !matches!(rule.action, Action::Forward(_)) {
            return Vec::new();
        }

        let rate_limits = self
            .rules
            .iter()
            .flat_map(|limit_rule| rate_limits(limit_rule, rule, context.listener))
            .collect();
        let settings = RateLimitPerRoute { rate_limits, ..RateLimitPerRoute::default() };

        let filter = filter(self, context.cluster(&self.cluster), context.listener);
        let kind = format!("ratelimit/{index}");
        vec![EnvoyFilter::with_settings(&kind, &rule_key(rule), any(&filter), any(&settings), context)]
    }
}

/// The filter without descriptors, which is the same for all rules of a listener.
fn filter(config: &GlobalRateLimit, cluster_name: String, listener: &Listener) -> RateLimitFilter {
    let target = EnvoyGrpc { cluster_name, authority: "ratelimit".to_owned(), ..EnvoyGrpc::default() };
    let service =
        GrpcService { target_specifier: Some(TargetSpecifier::EnvoyGrpc(target)), ..GrpcService::default() };
    RateLimitFilter {
        domain: RATE_LIMIT_DOMAIN.to_owned(),
        timeout: Some(positive_duration(config.timeout)),
        failure_mode_deny: config.fail_closed,
        enable_retry_after_header: !listener.client.headers.omit_retry_after,
        disable_x_envoy_ratelimited_header: true,
        rate_limit_service: Some(RateLimitServiceConfig {
            grpc_service: Some(service),
            transport_api_version: 2, // V3
        }),
        ..RateLimitFilter::default()
    }
}

/// The descriptors for one `limit_rule` of a rate limit, on the routing rule `route_rule`. The first descriptor charges
/// the request's cost. If the response has a cost too, a second descriptor charges that cost when the stream ends.
fn rate_limits(limit_rule: &GlobalRateLimitRule, route_rule: &Rule, listener: &Listener) -> Vec<RateLimit> {
    let name = limit_rule.counter_name(&listener.id, Some(&route_rule.id));
    let sends_headers =
        limit_rule.limit.response_headers.unwrap_or(!listener.client.headers.omit_rate_limit_headers);
    let header_option = if sends_headers { XRateLimitOption::DraftVersion03 } else { XRateLimitOption::Off };

    let on_request = RateLimit {
        actions: limit_rule.limit.selector.descriptor(&name).iter().map(selector::action).collect(),
        hits_addend: Some(hits_addend(&limit_rule.request_cost)),
        limit: limit_rule.limit_metadata.as_ref().map(limit_override),
        x_ratelimit_option: header_option.into(),
        ..RateLimit::default()
    };

    let on_response = limit_rule.response_cost.as_ref().map(|cost| RateLimit {
        hits_addend: Some(hits_addend(cost)),
        apply_on_stream_done: true,
        ..on_request.clone()
    });
    std::iter::once(on_request).chain(on_response).collect()
}

/// How much a request adds to a counter: a fixed number, or one from the dynamic metadata.
fn hits_addend(cost: &RateLimitCost) -> HitsAddend {
    match cost {
        RateLimitCost::Number(value) => {
            HitsAddend { number: Some(UInt64Value { value: *value }), ..HitsAddend::default() }
        }
        RateLimitCost::Metadata(MetadataKey { namespace, key }) => {
            HitsAddend { format: format!("%DYNAMIC_METADATA({namespace}:{key})%"), ..HitsAddend::default() }
        }
    }
}

/// Lets an entry of the dynamic metadata override the configured limit.
fn limit_override(entry: &MetadataKey) -> Override {
    let path = vec![PathSegment { segment: Some(Segment::Key(entry.key.to_string())) }];
    let metadata_key = Some(MetadataPath { key: entry.namespace.to_string(), path });
    Override {
        override_specifier: Some(OverrideSpecifier::DynamicMetadata(DynamicMetadata { metadata_key })),
    }
}
