//! The rate limit for each client address, as Envoy's `local_ratelimit` filter. An Ingress or a zone has one set of
//! buckets in each virtual host, which therefore stands for the host in a key.

use envoy_types::pb::envoy::config::route::v3::RateLimit;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::LocalRateLimitDescriptor;
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;
use envoy_types::pb::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit as RateLimitFilter;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;
use envoy_types::pb::envoy::r#type::v3::{HttpStatus, TokenBucket};
use portcullis_model::{ClientRateLimit, LimitKey, Rule};

use super::{local, selector};
use crate::filters::Translate;
use crate::filters::chain::EnvoyFilter;
use crate::limits::DISTINCT_BUCKETS;
use crate::routes::{RuleContext, fraction};
use crate::values::{any, boolean, duration, number};

impl Translate for &ClientRateLimit {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let ClientRateLimit { owner, requests, unit, burst, exempt, status } = self;
        let bucket = TokenBucket {
            max_tokens: burst.saturating_add(1),
            tokens_per_fill: Some(number(*requests)),
            fill_interval: Some(duration(unit.duration())),
        };
        // `resolve` gives Envoy no key that reads more than the client and the host.
        let (actions, entries): (Vec<_>, Vec<Entry>) =
            if context.extras.get(rule).limit_key(self).is_none_or(LimitKey::has_client) {
                selector::each_client_except(exempt).unzip()
            } else {
                [selector::all_requests()].into_iter().unzip()
            };
        let settings = RateLimitFilter {
            status: Some(HttpStatus { code: (*status).into() }),
            token_bucket: Some(local::bucket(None)),
            always_consume_default_token_bucket: Some(boolean(false)),
            filter_enabled: Some(fraction(100, DenominatorType::Hundred)),
            filter_enforced: Some(fraction(100, DenominatorType::Hundred)),
            max_dynamic_descriptors: Some(number(DISTINCT_BUCKETS)),
            rate_limits: vec![RateLimit { actions, ..RateLimit::default() }],
            descriptors: vec![LocalRateLimitDescriptor {
                entries,
                token_bucket: Some(bucket),
                shadow_mode: false,
            }],
            ..local::idle()
        };

        // Routes with one key get the same settings, and each Ingress may use a zone with its own burst and status.
        let settings_key =
            if *owner == rule.id.route { owner.to_string() } else { format!("{owner}/{burst}/{status}") };
        let kind = format!("client_ratelimit/{index}");
        vec![EnvoyFilter::with_settings(&kind, &settings_key, any(&local::idle()), any(&settings), context)]
    }
}
