//! Response overrides: custom error pages and redirects.

use serde_json::json;

use crate::{
    cel::backend_traffic as rules,
    custom_response::CustomResponse,
    envoy_proxy::telemetry::metrics::StringMatch,
    header::HeaderName,
    hostname::PreciseHostname,
    http_filter::{PathModifier, Scheme},
    schema::{object, open_enum},
};

object! {
    /// Replaces matching responses, with exactly one of `response` and `redirect`.
    #[derive(Eq)]
    pub struct ResponseOverride {
        /// The responses to replace.
        pub response_match as "match": ResponseMatch,
        /// Whose responses are replaced; all if absent.
        pub source: Option<ResponseSource>,
        /// The replacement.
        pub response: Option<CustomResponse> [.with_field("statusCode", |status| status.range(200, 599))],
        /// A redirect as the replacement.
        pub redirect: Option<CustomRedirect>,
    }
    rules &[&rules::RESPONSE_OR_REDIRECT]
}

open_enum! {
    /// Where a response comes from.
    pub enum ResponseSource {
        /// The proxy or a backend.
        All = "All",
        /// The proxy.
        Local = "Local",
        /// A backend.
        Backend = "Backend",
    }
}

object! {
    /// Conditions on a response.
    #[derive(Eq)]
    pub struct ResponseMatch {
        /// Statuses, of which one must match.
        pub status_codes as "statusCodes": Vec<StatusCodeMatch> [.items(1, 50)],
        /// Headers of the request, all of which must match.
        pub request_headers as "requestHeaders": Vec<ResponseHeaderMatch> [.items(1, 16)],
        /// Headers of the response, all of which must match.
        pub response_headers as "responseHeaders": Vec<ResponseHeaderMatch> [.items(1, 16)],
    }
    rules &[&rules::SOME_RESPONSE_MATCH]
}

object! {
    /// A status or a range of statuses. The CRD accepts any integers.
    #[derive(Eq)]
    pub struct StatusCodeMatch {
        /// Which of the fields applies.
        pub match_type as "type": StatusMatchType = json!("Value"),
        /// One status.
        pub value: Option<i64>,
        /// A range.
        pub range: Option<StatusCodeRange>,
    }
    rules rules::STATUS_CODE_MATCH
}

open_enum! {
    /// How a status is matched.
    pub enum StatusMatchType {
        /// One status.
        Value = "Value",
        /// A range.
        Range = "Range",
    }
}

object! {
    /// A range of statuses that includes both ends.
    #[derive(Eq)]
    pub struct StatusCodeRange {
        /// The first status.
        pub start: i64,
        /// The last status.
        pub end: i64,
    }
    rules &[&rules::RANGE_ASCENDS]
}

object! {
    /// A condition on a header of the response or its request.
    #[derive(Eq)]
    pub struct ResponseHeaderMatch {
        /// The header's name.
        pub name: HeaderName,
        /// The condition on the header's value.
        pub value: StringMatch,
    }
}

object! {
    /// A redirect. Absent parts are taken from the request.
    #[derive(Eq)]
    pub struct CustomRedirect {
        /// The scheme to redirect to.
        pub scheme: Option<Scheme>,
        /// The host to redirect to.
        pub hostname: Option<PreciseHostname>,
        /// The path to redirect to.
        pub path: Option<PathModifier> [.rules(&[&rules::FULL_PATH_ONLY])],
        /// The port to redirect to. The CRD accepts any integer.
        pub port: Option<i32>,
        /// The status: 301 or 302.
        pub status_code as "statusCode": u16 [.without_format().one_of_integers(&[301, 302])] = json!(302),
    }
}
