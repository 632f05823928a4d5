//! Local rate limits, as Envoy's `local_ratelimit` filter.
//!
//! A routing rule has one set of token buckets in each virtual host. The buckets are part of the route table, so Envoy
//! refills them whenever it receives a new version of that table.

use std::time::Duration;

use envoy_types::pb::envoy::config::route::v3::RateLimit;
use envoy_types::pb::envoy::config::route::v3::rate_limit::XRateLimitOption;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::{
    LocalRateLimitDescriptor, XRateLimitHeadersRfcVersion,
};
use envoy_types::pb::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit as RateLimitFilter;
use envoy_types::pb::envoy::r#type::v3::TokenBucket;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;
use portcullis_model::{Action, LocalRateLimit, RateLimitRule, Rule};

use super::selector;
use crate::filters::Translate;
use crate::filters::chain::{EnvoyFilter, rule_key};
use crate::limits::DISTINCT_BUCKETS;
use crate::routes::{RuleContext, fraction};
use crate::values::{any, boolean, duration, number};

/// The prefix of the statistics, as in Envoy Gateway.
const STAT_PREFIX: &str = "http_local_rate_limiter";

impl Translate for &LocalRateLimit {
    /// A limit has rules, each of which is either enforced or in shadow mode (counted, but never denying). Envoy stops at
    /// the first empty bucket, so within one filter, an empty shadow bucket would keep an enforced bucket from being
    /// checked. So each mode has its own filter, in which the rules of the other mode have unlimited buckets.
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // Rate limits apply only to requests that are forwarded to a backend.
        if !matches!(rule.action, Action::Forward(_)) {
            return Vec::new();
        }

        let has_shadow_rules = self.rules.iter().any(|limit| limit.shadow_mode);
        let has_enforced_rules = self.rules.iter().any(|limit| !limit.shadow_mode);
        let enforced = Buckets {
            rules: &self.rules,
            shadow_mode: false,
            may_send_headers: true,
            listener_sends_headers: !context.listener.client.headers.omit_rate_limit_headers,
            sends_retry_after: !context.listener.client.headers.omit_retry_after,
        };
        // If both filters sent the `X-RateLimit-*` headers, responses would have each header twice.
        let shadow = Buckets { shadow_mode: true, may_send_headers: !has_enforced_rules, ..enforced };

        let filter = |kind, buckets: &Buckets<'_>| {
            EnvoyFilter::with_settings(kind, &rule_key(rule), any(&idle()), any(&buckets.config()), context)
        };
        let mut filters = Vec::new();
        if has_shadow_rules {
            filters.push(filter("local_ratelimit/0-shadow", &shadow));
        }
        if has_enforced_rules {
            filters.push(filter("local_ratelimit/1-enforced", &enforced));
        }
        filters
    }
}

/// The filter's own configuration, which limits nothing. The buckets are in a per-route configuration.
pub(super) fn idle() -> RateLimitFilter {
    RateLimitFilter { stat_prefix: STAT_PREFIX.to_owned(), ..RateLimitFilter::default() }
}

/// The buckets of the rules that are in one mode.
struct Buckets<'r> {
    rules: &'r [RateLimitRule],
    /// This filter's mode. In shadow mode, requests are counted but never denied.
    shadow_mode: bool,
    /// False if the other mode's filter sends the `X-RateLimit-*` headers.
    may_send_headers: bool,
    /// Whether those headers are sent for a rule that has no setting for them.
    listener_sends_headers: bool,
    sends_retry_after: bool,
}

impl Buckets<'_> {
    /// The filter's per-route configuration.
    fn config(&self) -> RateLimitFilter {
        let selective_rules = self.rules.iter().enumerate().filter(|(_, rule)| !rule.selector.is_empty());
        let (rate_limits, descriptors) =
            selective_rules.map(|(index, rule)| self.descriptor(index, rule)).unzip();

        // The rule without a selector is the default bucket, for the requests that no other rule selects.
        let default_rule = self.rules.iter().find(|rule| rule.selector.is_empty());
        let header_version = if self.sends_headers(default_rule) {
            XRateLimitHeadersRfcVersion::DraftVersion03
        } else {
            XRateLimitHeadersRfcVersion::Off
        };

        RateLimitFilter {
            token_bucket: Some(self.bucket(default_rule)),
            always_consume_default_token_bucket: Some(boolean(false)),
            filter_enabled: Some(fraction(100, DenominatorType::Hundred)),
            filter_enforced: (!self.shadow_mode).then(|| fraction(100, DenominatorType::Hundred)),
            enable_x_ratelimit_headers: header_version.into(),
            enable_retry_after_header: self.sends_retry_after,
            max_dynamic_descriptors: Some(number(DISTINCT_BUCKETS)),
            rate_limits,
            descriptors,
            ..idle()
        }
    }

    /// For one rule of the limit: the actions that generate a request's descriptor, and the bucket that this descriptor
    /// selects. The rule's `index` becomes part of the descriptor, which keeps it apart from those of other rules.
    fn descriptor(&self, index: usize, rule: &RateLimitRule) -> (RateLimit, LocalRateLimitDescriptor) {
        let name = index.to_string();
        let descriptor = rule.selector.descriptor(&name);
        let actions = descriptor.iter().map(selector::action).collect();
        // To Envoy, an empty value is a wildcard: each distinct value gets a bucket of its own.
        let entries = descriptor
            .into_iter()
            .map(|entry| Entry { value: entry.value().unwrap_or_default().to_owned(), key: entry.key })
            .collect();

        let header_option = if self.sends_headers(Some(rule)) {
            XRateLimitOption::DraftVersion03
        } else {
            XRateLimitOption::Off
        };
        let rate_limit =
            RateLimit { actions, x_ratelimit_option: header_option.into(), ..RateLimit::default() };
        let token_bucket = Some(self.bucket(Some(rule)));
        (rate_limit, LocalRateLimitDescriptor { entries, token_bucket, shadow_mode: false })
    }

    /// Whether this filter sends the `X-RateLimit-*` headers for a rule. `None` stands for requests that no rule
    /// selects.
    fn sends_headers(&self, rule: Option<&RateLimitRule>) -> bool {
        self.may_send_headers
            && rule.and_then(|rule| rule.response_headers).unwrap_or(self.listener_sends_headers)
    }

    /// A rule's bucket in this filter. It is unlimited if there is no rule, or the rule is in the other mode.
    fn bucket(&self, rule: Option<&RateLimitRule>) -> TokenBucket {
        match rule {
            Some(rule) if rule.shadow_mode == self.shadow_mode => {
                token_bucket(rule.requests, rule.unit.duration())
            }
            _ => unlimited_bucket(),
        }
    }
}

/// A bucket that never runs out. Envoy requires a bucket even where there is no limit.
pub(super) fn unlimited_bucket() -> TokenBucket {
    token_bucket(u32::MAX, Duration::from_secs(1))
}

/// A bucket that allows this many requests in each period.
fn token_bucket(requests: u32, period: Duration) -> TokenBucket {
    TokenBucket {
        max_tokens: requests,
        // Envoy rejects a fill of zero. A bucket without capacity stays empty anyway.
        tokens_per_fill: Some(number(requests.max(1))),
        fill_interval: Some(duration(period)),
    }
}
