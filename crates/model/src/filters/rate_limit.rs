//! Local and global rate limits.
//!
//! Source: `BackendTrafficPolicy.spec.rateLimit`.

use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{ClientNetworks, ClusterKey, HeaderName, Origin, PathMatch, ValueMatch};

/// A rate limit with token buckets in each proxy. A bucket starts full and is refilled continuously.
///
/// A request takes a token from the bucket of every rule that selects it, and gets 429 if any of them is empty.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalRateLimit {
    /// The rules. At most one has an empty selector, and that rule counts only the requests that no other selects.
    pub rules: Vec<RateLimitRule>,
}

/// A token bucket for each client address, like nginx's `limit_req` with `nodelay`. The rule's
/// [extras](crate::RuleExtras) may set a key other than the address.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientRateLimit {
    /// What the buckets belong to: an object, or a zone named by nginx's `limit_req_zone`. All rules with the same owner
    /// share the buckets.
    pub owner: Origin,
    /// The requests allowed per unit; at least 1.
    pub requests: u32,
    /// The unit.
    pub unit: RateLimitUnit,
    /// How many requests a client may send at once, in addition to the first. The bucket holds `burst + 1` tokens.
    pub burst: u32,
    /// The clients that are not limited.
    pub exempt: ClientNetworks,
    /// The status of a rejected request.
    pub status: u16,
}

/// Limits the requests that one client address has in progress, as nginx's `limit_conn` does.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientConcurrencyLimit {
    /// The object that the limit is configured on. All rules with the same owner share one count for each client.
    pub owner: Origin,
    /// The most requests that one client may have in progress.
    pub requests: u32,
    /// The clients that are not limited.
    pub exempt: ClientNetworks,
    /// The status of a request that exceeds the limit.
    pub status: u16,
}

/// A limit on some requests.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitRule {
    /// The policy that the rule is written in.
    pub policy: Origin,
    /// The rule's index in that policy.
    pub index: usize,
    /// The requests that the rule counts.
    pub selector: ClientSelector,
    /// The requests allowed per unit.
    pub requests: u32,
    /// The unit.
    pub unit: RateLimitUnit,
    /// Whether requests are only counted, and never rejected.
    pub shadow_mode: bool,
    /// Whether responses get `x-ratelimit-*` headers. With `None`, the listener decides.
    pub response_headers: Option<bool>,
}

/// The period of a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are the units")]
pub enum RateLimitUnit {
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

impl RateLimitUnit {
    /// The length of the period. As in Envoy's rate limit service, a month has 30 days and a year 365.
    #[must_use]
    pub const fn duration(self) -> Duration {
        const DAY: u64 = 24 * 60 * 60;
        Duration::from_secs(match self {
            RateLimitUnit::Second => 1,
            RateLimitUnit::Minute => 60,
            RateLimitUnit::Hour => 60 * 60,
            RateLimitUnit::Day => DAY,
            RateLimitUnit::Week => 7 * DAY,
            RateLimitUnit::Month => 30 * DAY,
            RateLimitUnit::Year => 365 * DAY,
        })
    }
}

/// Conditions on a request, all of which must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientSelector {
    /// Conditions on headers.
    #[serde(skip_serializing_if = "is_default")]
    pub headers: Vec<(HeaderName, ValueSelector)>,
    /// Conditions on query parameters.
    #[serde(skip_serializing_if = "is_default")]
    pub query: Vec<(Arc<str>, ValueSelector)>,
    /// If not empty, one of these conditions on the method must hold.
    #[serde(skip_serializing_if = "is_default")]
    pub methods: Vec<Invertible<Arc<str>>>,
    /// A condition on the path.
    #[serde(skip_serializing_if = "is_default")]
    pub path: Option<Invertible<PathMatch>>,
    /// A condition on the client's address.
    #[serde(skip_serializing_if = "is_default")]
    pub source: Option<SourceSelector>,
}

impl ClientSelector {
    /// Whether the selector has no condition, and so selects every request.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }
}

/// A condition, or its negation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Invertible<T> {
    /// The condition.
    pub condition: T,
    /// Whether the condition is negated. An absent value satisfies a negated condition.
    pub invert: bool,
}

/// A condition on a header or query parameter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ValueSelector {
    /// The value must match.
    Match(Invertible<ValueMatch>),
    /// The header or parameter must be present. Each distinct value has its own counter.
    Distinct,
}

/// A condition on the client's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceSelector {
    /// The network that the address must be in.
    pub network: IpNet,
    /// Whether the address must be outside the network instead.
    pub invert: bool,
    /// Whether each address is counted separately.
    pub distinct: bool,
}

/// A rate limit with counters in Envoy's rate limit service, which all proxies share. A request gets 429 if any rule
/// that selects it is exceeded.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GlobalRateLimit {
    /// The rate limit service.
    pub cluster: ClusterKey,
    /// The time allowed for the service's response.
    #[serde(with = "crate::serial::time")]
    pub timeout: Duration,
    /// Whether requests get 500 when the service fails. Otherwise they pass.
    pub fail_closed: bool,
    /// The rules.
    pub rules: Vec<GlobalRateLimitRule>,
}

/// A rule of a [`GlobalRateLimit`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GlobalRateLimitRule {
    /// The requests and their limit.
    pub limit: RateLimitRule,
    /// Whether all routes under the policy share the counters. Otherwise each route rule has its own.
    pub shared: bool,
    /// What a request costs before it is forwarded.
    pub request_cost: RateLimitCost,
    /// What a request costs once its response has ended.
    pub response_cost: Option<RateLimitCost>,
    /// Dynamic metadata that may replace the limit for a request.
    pub limit_metadata: Option<MetadataKey>,
}

/// The amount that a request adds to a counter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RateLimitCost {
    /// A fixed amount. Zero only checks the counter.
    Number(u64),
    /// The number in this dynamic metadata.
    Metadata(MetadataKey),
}

/// An entry of a request's dynamic metadata, which extensions set.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataKey {
    /// The entry's namespace.
    pub namespace: Arc<str>,
    /// The entry's key.
    pub key: Arc<str>,
}
