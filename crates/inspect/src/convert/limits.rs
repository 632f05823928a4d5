//! Limits on the rate of requests and on the size of their bodies.

use portcullis_model::{ClientRateLimit, RateLimitUnit, Rule};
use serde_json::{Value, json};

use super::policies::EVERYONE;
use super::rules::{Inexpressible, RuleConverter};

/// Seconds in a minute, and minutes in an hour.
const UNITS_PER_LONGER_UNIT: u32 = 60;

impl RuleConverter<'_, '_> {
    /// Converts a limit for each client to a local rate limit in the rule's BackendTrafficPolicy.
    pub(super) fn rate_limit(&mut self, limit: &ClientRateLimit, rule: &Rule) -> Result<(), Inexpressible> {
        // A policy can only count by client. It counts for each rule, which stands in for the host in a zone's key.
        if let Ok(extras) = rule.parse_extras()
            && let Some(key) = extras.limit_key(limit)
        {
            if !key.is_basic() || !key.has_client() {
                let zone = &key.zone.name;
                return self.inexpressible(format_args!("no policy has the key of limit_req_zone {zone}"));
            }
            self.differs("the hosts of a route share its rate limit");
        }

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
        Ok(())
    }

    /// Limits the size of request bodies, if the rule forwards them to a backend.
    pub(super) fn body_limit(&mut self, bytes: u64, rule: &Rule) {
        if !rule.backends().is_empty() {
            self.parts.policies.max_body_size = Some(quantity(bytes));
        }
    }
}

/// Writes a size as a Kubernetes quantity, in the largest unit that keeps it exact.
fn quantity(bytes: u64) -> String {
    let units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let (unit, size) = units.into_iter().find(|(_, size)| bytes.is_multiple_of(*size)).unwrap_or(("", 1));
    format!("{}{unit}", bytes / size)
}

/// The token buckets that together imitate nginx's rate with a burst. A request needs a token of each.
///
/// A policy's bucket holds only as many tokens as it gains in its unit. If the burst is larger than that, one bucket
/// has the size of the burst, and a second one keeps the rate over a longer unit.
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
