//! Local and global rate limits.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::backend_traffic as rules,
    http_route::{HttpMethod, PathMatchType},
    schema::{RequiredField, object, open_enum},
};

object! {
    /// Local and global rate limits.
    #[derive(Eq)]
    pub struct RateLimit {
        /// Which of the fields applies. Deprecated: if absent, both do.
        pub limit_type as "type": Option<RateLimitType>,
        /// Limits that each proxy counts for itself.
        pub local: Option<LocalRateLimit>,
        /// Limits that a rate limit service counts for all proxies.
        pub global: Option<GlobalRateLimit>,
    }
}

open_enum! {
    /// Where requests are counted.
    pub enum RateLimitType {
        /// In a rate limit service.
        Global = "Global",
        /// In each proxy.
        Local = "Local",
    }
}

object! {
    /// Limits that each proxy counts for itself.
    #[derive(Eq)]
    pub struct LocalRateLimit {
        /// The rules.
        pub rules: Vec<RateLimitRule> [.max_items(16).rules(rules::LOCAL_RULES)],
    }
}

object! {
    /// Limits that a rate limit service counts for all proxies.
    #[derive(Eq)]
    pub struct GlobalRateLimit {
        /// The rules. Every rule that matches counts.
        pub rules: Vec<RateLimitRule> [.max_items(256)] = RequiredField,
    }
}

object! {
    /// A limit on the requests that match all selectors.
    #[derive(Eq)]
    pub struct RateLimitRule {
        /// The selectors. Without any, the rule matches all requests.
        pub client_selectors as "clientSelectors": Vec<ClientSelector> [.max_items(8)],
        /// The limit.
        pub limit: RateLimitValue,
        /// How much of the limit a request and its response use; 1 and 0 if absent.
        pub cost: Option<RateLimitCost>,
        /// Whether all routes of the policy share one counter.
        pub shared: Option<bool>,
        /// Whether requests over the limit are only counted, not rejected.
        pub shadow_mode as "shadowMode": Option<bool>,
        /// Whether responses get `X-RateLimit-*` headers. Overrides the ClientTrafficPolicy.
        pub rate_limit_headers as "xRateLimitHeaders": Option<RateLimitHeaders>,
    }
}

open_enum! {
    /// The versions of the `X-RateLimit-*` headers.
    pub enum RateLimitHeaders {
        /// No headers.
        Off = "Off",
        /// The headers of draft-polli-ratelimit-headers-03.
        DraftVersion03 = "DraftVersion03",
    }
}

object! {
    /// Requests per unit of time.
    #[derive(Eq)]
    pub struct RateLimitValue {
        /// The number of requests.
        pub requests: u32 [.range(0, 4_294_967_295).without_format()],
        /// The unit of time.
        pub unit: RateLimitUnit,
        /// The dynamic metadata that overrides the limit for a request.
        pub from_metadata as "fromMetadata": Option<LimitMetadata>,
    }
}

open_enum! {
    /// The units of time of a rate limit.
    pub enum RateLimitUnit {
        /// A second.
        Second = "Second",
        /// A minute.
        Minute = "Minute",
        /// An hour.
        Hour = "Hour",
        /// A day.
        Day = "Day",
        /// A week.
        Week = "Week",
        /// A month.
        Month = "Month",
        /// A year.
        Year = "Year",
    }
}

object! {
    /// The dynamic metadata that holds a limit.
    #[derive(Eq)]
    pub struct LimitMetadata {
        /// The namespace of the metadata.
        pub namespace: Arc<str> [.min_length(1)],
        /// The key within that namespace.
        pub key: Arc<str> [.min_length(1)],
    }
}

object! {
    /// How much of a limit a request and its response use.
    #[derive(Eq)]
    pub struct RateLimitCost {
        /// Charged before the request is forwarded.
        pub request: Option<CostSpecifier>,
        /// Charged after the response.
        pub response: Option<CostSpecifier>,
    }
}

object! {
    /// A fixed or a computed cost.
    #[derive(Eq)]
    pub struct CostSpecifier {
        /// Which of the fields applies.
        pub from: CostSource,
        /// A fixed cost.
        pub number: Option<i64>,
        /// The dynamic metadata that holds the cost.
        pub metadata: Option<CostMetadata>,
    }
    rules &[&rules::ONE_COST_SOURCE]
}

open_enum! {
    /// Where a cost comes from.
    pub enum CostSource {
        /// A fixed number.
        Number = "Number",
        /// Dynamic metadata.
        Metadata = "Metadata",
    }
}

object! {
    /// The dynamic metadata that holds a cost.
    #[derive(Eq)]
    pub struct CostMetadata {
        /// The namespace of the metadata.
        pub namespace: Arc<str>,
        /// The key within that namespace.
        pub key: Arc<str>,
    }
}

object! {
    /// Conditions on a request, all of which must hold.
    #[derive(Eq)]
    pub struct ClientSelector {
        /// Conditions on headers.
        pub headers: Vec<ValueSelector> [.max_items(128)],
        /// Methods, of which one must match.
        pub methods: Vec<MethodSelector>,
        /// A condition on the path.
        pub path: Option<PathSelector>,
        /// Conditions on query parameters.
        pub query_params as "queryParams": Vec<ValueSelector> [.max_items(16)],
        /// A condition on the client's address.
        pub source_cidr as "sourceCIDR": Option<SourceSelector>,
    }
    rules &[&rules::SOME_SELECTOR]
}

object! {
    /// A condition on a header or query parameter.
    #[derive(Eq)]
    pub struct ValueSelector {
        /// How the value is compared.
        pub match_type as "type": ValueSelectorType = json!("Exact"),
        /// The name.
        pub name: Arc<str> [.lengths(1, 256)],
        /// The value or regular expression; absent for `Distinct`.
        pub value: Option<Arc<str>> [.max_length(1024)],
        /// Whether the condition is negated.
        pub invert: bool = json!(false),
    }
    patterns |this| if this.match_type == ValueSelectorType::RegularExpression { this.value.as_deref() } else { None };
}

open_enum! {
    /// How a header or query parameter is compared.
    pub enum ValueSelectorType {
        /// The whole value.
        Exact = "Exact",
        /// By a regular expression.
        RegularExpression = "RegularExpression",
        /// Any value matches, and each has its own counter.
        Distinct = "Distinct",
    }
}

object! {
    /// A condition on the method.
    #[derive(Eq)]
    pub struct MethodSelector {
        /// The method.
        pub value: HttpMethod,
        /// Whether the condition is negated.
        pub invert: bool = json!(false),
    }
}

object! {
    /// A condition on the path.
    #[derive(Eq)]
    pub struct PathSelector {
        /// How the path is compared.
        pub match_type as "type": PathMatchType = json!("PathPrefix"),
        /// The path, prefix or regular expression.
        pub value: Arc<str> [.max_length(1024)] = json!("/"),
        /// Whether the condition is negated.
        pub invert: bool = json!(false),
    }
    patterns |this| (this.match_type == PathMatchType::RegularExpression).then_some(&*this.value);
}

object! {
    /// A condition on the client's address.
    #[derive(Eq)]
    pub struct SourceSelector {
        /// Whether the addresses share a counter.
        pub match_type as "type": SourceSelectorType = json!("Exact"),
        /// The CIDR. The CRD accepts any string.
        pub value: Arc<str> [.lengths(1, 256)],
        /// Whether the condition is negated.
        pub invert: bool = json!(false),
    }
}

open_enum! {
    /// How the addresses in a CIDR are counted.
    pub enum SourceSelectorType {
        /// All share one counter.
        Exact = "Exact",
        /// Each has its own counter.
        Distinct = "Distinct",
    }
}
