//! Local and global rate limits.
//!
//! Source: `BackendTrafficPolicy.spec.rateLimit`.

use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{ClientNetworks, ClusterKey, HeaderName, Origin, PathMatch, ValueMatch};

/// Token buckets in each proxy. A bucket starts full and is refilled continuously. A request takes a token from every rule
/// that selects it, and gets 429 if any has none.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalRateLimit {
    /// At most one selects every request. That one counts only the requests that no other selects.
    pub rules: Vec<RateLimitRule>,
}

/// A token bucket for each client address, like nginx's `limit_req` with `nodelay`. The rule's [extras](crate::RuleExtras) may
/// give it another key.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientRateLimit {
    /// The object whose rules share the buckets, or the zone that all rules with this owner share.
    pub owner: Origin,
    /// The requests allowed per unit; at least 1.
    pub requests: u32,
    /// The unit.
    pub unit: RateLimitUnit,
    /// How many requests may follow the first at once.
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
    /// The object whose rules share the count.
    pub owner: Origin,
    /// The most requests.
    pub requests: u32,
    /// The clients that are not limited.
    pub exempt: ClientNetworks,
    /// The status of further requests.
    pub status: u16,
}

/// A limit on some requests.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitRule {
    /// The policy that it is written in.
    pub policy: Origin,
    /// Its index there.
    pub index: usize,
    /// The requests that it counts.
    pub selector: ClientSelector,
    /// The requests allowed per unit.
    pub requests: u32,
    /// The unit.
    pub unit: RateLimitUnit,
    /// Whether requests are only counted, and never rejected.
    pub shadow_mode: bool,
    /// Whether responses get `x-ratelimit-*` headers. `None` leaves that to the listener.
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
    /// Its length. As in Envoy's rate limit service, a month has 30 days and a year 365.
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
    /// Whether it selects every request.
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
    /// Whether it is negated. An absent value then satisfies it.
    pub invert: bool,
}

/// A condition on a header or query parameter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ValueSelector {
    /// Its value matches.
    Match(Invertible<ValueMatch>),
    /// It is present. Each value is counted separately.
    Distinct,
}

/// A condition on the client's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceSelector {
    /// The network that it is in.
    pub network: IpNet,
    /// Whether it must be outside the network instead.
    pub invert: bool,
    /// Whether each address is counted separately.
    pub distinct: bool,
}

/// Counters in Envoy's rate limit service, shared by all proxies. A request gets 429 if any rule that selects it is exceeded.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GlobalRateLimit {
    /// The rate limit service.
    pub cluster: ClusterKey,
    /// The time allowed for its response.
    #[serde(with = "crate::serial::time")]
    pub timeout: Duration,
    /// Whether requests get 500 when it fails. Otherwise they pass.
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
    /// What it costs once its response has ended.
    pub response_cost: Option<RateLimitCost>,
    /// Dynamic metadata that may replace the limit for a request.
    pub limit_metadata: Option<MetadataKey>,
}

/// The amount that a request adds to a counter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RateLimitCost {
    /// This many. Zero only checks the counter.
    Number(u64),
    /// The number in this dynamic metadata.
    Metadata(MetadataKey),
}

/// An entry of a request's dynamic metadata, which extensions set.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataKey {
    /// Its namespace.
    pub namespace: Arc<str>,
    /// Its key.
    pub key: Arc<str>,
}
