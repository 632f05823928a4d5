//! nginx's rate limit for each client address, as Envoy's `local_ratelimit` filter.
//!
//! The limit belongs to an Ingress, or to a *zone*: a set of counters that several Ingresses share. The limit's key says
//! what is counted separately: the client's address, the host, or both. Envoy keeps separate token buckets for each
//! virtual host anyway, so only the client's address needs a rate limit descriptor.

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
            // nginx's burst is the number of requests allowed in addition to the current one.
            max_tokens: burst.saturating_add(1),
            tokens_per_fill: Some(number(*requests)),
            fill_interval: Some(duration(unit.duration())),
        };

        // In a configuration for Envoy, a key reads at most the client and the host. A limit without a key counts each
        // client separately.
        let counts_each_client = context.extras.get(rule).limit_key(self).is_none_or(LimitKey::has_client);
        let descriptor = if counts_each_client {
            selector::each_client_except(exempt)
        } else {
            vec![selector::all_requests()]
        };
        let (actions, entries): (Vec<_>, Vec<Entry>) = descriptor.into_iter().unzip();
        let settings = RateLimitFilter {
            status: Some(HttpStatus { code: (*status).into() }),
            // Exempt clients have no descriptor, and get this bucket.
            token_bucket: Some(local::unlimited_bucket()),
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

        // Routes with the same `settings_key` share their settings, and so their buckets. An owner other than the rule's
        // own Ingress is a zone. Each Ingress may use a zone with its own burst and status, and Envoy cannot share buckets
        // between different settings, so a zone's key includes both values.
        let settings_key =
            if *owner == rule.id.route { owner.to_string() } else { format!("{owner}/{burst}/{status}") };
        let kind = format!("client_ratelimit/{index}");
        vec![EnvoyFilter::with_settings(&kind, &settings_key, any(&local::idle()), any(&settings), context)]
    }
}
