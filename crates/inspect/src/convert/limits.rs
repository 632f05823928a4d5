//! Limits on the rate of requests and on the size of their bodies.

use portcullis_api::ingress::Annotation;
use portcullis_model::{ClientRateLimit, RateLimitUnit, Rule, UpstreamProtocol, WeightedBackend};
use serde_json::{Value, json};

use super::policies::EVERYONE;
use super::rules::RuleConverter;

/// The `proxy-body-size` of an Ingress that sets none.
const DEFAULT_BODY_BYTES: u64 = 1 << 20;
/// The highest limit that becomes a `requestBuffer`. A few larger uploads would use up a worker's `copied-bytes`.
const MAX_BUFFERED_BYTES: u64 = 10 << 20;
/// Seconds in a minute, and minutes in an hour.
const UNITS_PER_LONGER_UNIT: u32 = 60;

impl RuleConverter<'_, '_> {
    pub(super) fn rate_limit(&mut self, limit: &ClientRateLimit) {
        self.differs(
            "the rate limit counts for each rule, allows several bursts in a row, and responds with 429",
        );
        if !limit.exempt.as_slice().is_empty() {
            self.differs("the rate limit applies to the clients of limit-allowlist too");
        }
        for bucket in buckets(limit) {
            for network in EVERYONE {
                let each_client = json!({"sourceCIDR": {"type": "Distinct", "value": network}});
                self.parts.rate_limits.push(json!({"clientSelectors": [each_client], "limit": bucket}));
            }
        }
        let rate_limit = json!({"local": {"rules": self.parts.rate_limits}});
        self.parts.policies.traffic.insert("rateLimit".into(), rate_limit);
    }

    /// A policy can limit a body only by buffering it, so that is kept for small limits that somebody has chosen.
    pub(super) fn body_limit(&mut self, bytes: u64, rule: &Rule) {
        if rule.backends().is_empty() {
            return;
        }
        let is_chosen = bytes != DEFAULT_BODY_BYTES || self.has(Annotation::ProxyBodySize);
        let mut clusters = rule.backends().iter().filter_map(WeightedBackend::cluster);
        let may_stream = clusters.any(|cluster| cluster.protocol == UpstreamProtocol::Http2);
        if is_chosen && bytes <= MAX_BUFFERED_BYTES && !may_stream {
            self.parts.request_buffer = Some(json!({"limit": bytes.to_string()}));
            self.differs("request bodies are buffered in memory, and those of requests with an Upgrade header have no limit");
        } else {
            self.differs(format_args!(
                "request bodies are not limited to {bytes} bytes: the native proxy has --limit body-bytes for all routes"
            ));
        }
    }
}

/// A policy's bucket holds as many tokens as it gains in its unit. So one limit has the size of the burst, and another
/// the rate, over a longer unit. A request needs a token of each.
fn buckets(limit: &ClientRateLimit) -> Vec<Value> {
    let is_per_second = limit.unit == RateLimitUnit::Second;
    let unit = if is_per_second { "Second" } else { "Minute" };
    let at_once = limit.burst.saturating_add(1);
    if at_once <= limit.requests {
        return vec![json!({"requests": limit.requests, "unit": unit})];
    }
    let longer_unit = if is_per_second { "Minute" } else { "Hour" };
    let sustained = limit.requests.saturating_mul(UNITS_PER_LONGER_UNIT);
    vec![json!({"requests": at_once, "unit": unit}), json!({"requests": sustained, "unit": longer_unit})]
}
