//! The headers that a listener adds, removes and accepts.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::client_traffic as rules,
    envoy_proxy::telemetry::{metrics::StringMatch, sinks::SinkHeader},
    quantity::ByteQuantity,
    schema::{object, open_enum},
};

object! {
    /// Header settings.
    #[derive(Eq)]
    pub struct HeaderSettings {
        /// Whether `x-envoy-*` headers are added.
        pub enable_envoy_headers as "enableEnvoyHeaders": Option<bool>,
        /// Whether `X-RateLimit-*` headers are omitted.
        pub disable_rate_limit_headers as "disableRateLimitHeaders": Option<bool>,
        /// Whether `Retry-After` is omitted from the 429 responses of rate limits.
        pub disable_retry_after_header as "disableRetryAfterHeader": Option<bool>,
        /// The `X-Forwarded-Client-Cert` header.
        pub x_forwarded_client_cert as "xForwardedClientCert": Option<ForwardedClientCert>,
        /// What happens to a header whose name has an underscore.
        pub with_underscores_action as "withUnderscoresAction": Option<UnderscoresAction>,
        /// Whether the client's `X-Request-ID` is kept. Deprecated in favour of `requestID`.
        pub preserve_x_request_id as "preserveXRequestID": Option<bool>,
        /// How `X-Request-ID` is set.
        pub request_id as "requestID": Option<RequestIdAction>,
        /// Changes to request headers, before routing and all filters.
        pub early_request_headers as "earlyRequestHeaders": Option<HeaderFilter>,
        /// Changes to response headers, after all filters.
        pub late_response_headers as "lateResponseHeaders": Option<HeaderFilter>,
        /// Normalization of the `Host` header.
        pub host: Option<HostSettings>,
        /// The maximum size of a request's headers, in bytes.
        pub max_request_header_limit as "maxRequestHeaderLimit": Option<ByteQuantity>,
    }
    rules &[&rules::ONE_REQUEST_ID_SETTING]
}

open_enum! {
    /// What happens to a header whose name has an underscore.
    pub enum UnderscoresAction {
        /// The header is forwarded.
        Allow = "Allow",
        /// The request gets 400.
        RejectRequest = "RejectRequest",
        /// The header is removed.
        DropHeader = "DropHeader",
    }
}

open_enum! {
    /// How `X-Request-ID` is set.
    pub enum RequestIdAction {
        /// The client's ID is kept, and one is generated if there is none.
        PreserveOrGenerate = "PreserveOrGenerate",
        /// The client's ID is kept, and none is generated.
        Preserve = "Preserve",
        /// An ID is always generated.
        Generate = "Generate",
        /// `X-Request-ID` is not managed: none is generated, and the client's is forwarded, as with `Preserve`.
        Disable = "Disable",
    }
}

object! {
    /// Normalization of the `Host` header.
    #[derive(Eq)]
    pub struct HostSettings {
        /// Whether a trailing dot is removed before routing.
        pub strip_trailing_host_dot as "stripTrailingHostDot": Option<bool>,
    }
}

object! {
    /// Changes to headers. Values may contain Envoy's command operators, such as `%DOWNSTREAM_REMOTE_ADDRESS%`.
    #[derive(Eq)]
    pub struct HeaderFilter {
        /// Changes that are applied in sequence, before those of the other fields.
        pub mutations: Vec<HeaderMutation> [.max_items(64).min_properties(1).max_properties(1)],
        /// Headers that replace those of the same name.
        pub set: Vec<SinkHeader> [.items(1, 64).unique_by(&["name"])],
        /// Headers that are appended.
        pub add: Vec<SinkHeader> [.items(1, 64).unique_by(&["name"])],
        /// Headers that are added unless one of the same name exists.
        pub add_if_absent as "addIfAbsent": Vec<SinkHeader> [.items(1, 64).unique_by(&["name"])],
        /// The names of headers to remove.
        pub remove: Vec<Arc<str>> [.items(1, 64).unique_items()],
        /// Removes the headers whose names match.
        pub remove_on_match as "removeOnMatch": Vec<StringMatch> [.items(1, 64)],
    }
}

object! {
    /// One change to headers: exactly one of the fields.
    #[derive(Eq)]
    pub struct HeaderMutation {
        /// Adds or replaces a header.
        pub write: Option<HeaderWrite>,
        /// The name of a header to remove.
        pub remove: Option<Arc<str>> [.min_length(1)],
        /// Removes the headers whose names match.
        pub remove_on_match as "removeOnMatch": Option<StringMatch>,
    }
}

object! {
    /// A header to add or replace.
    #[derive(Eq)]
    pub struct HeaderWrite {
        /// The header's name and value.
        pub header: SinkHeader,
        /// What happens if the request or response already has a header of this name.
        pub action: HeaderWriteAction = json!("Add"),
        /// Whether the header is written even if its command operators expand to nothing.
        pub keep_empty_value as "keepEmptyValue": Option<bool>,
    }
}

open_enum! {
    /// How a header is written.
    pub enum HeaderWriteAction {
        /// The header is appended.
        Add = "Add",
        /// The header replaces those of the same name.
        Set = "Set",
        /// The header is added unless one of the same name exists.
        AddIfAbsent = "AddIfAbsent",
        /// The header replaces those of the same name, and is not added if there are none.
        SetIfExists = "SetIfExists",
    }
}

object! {
    /// The `X-Forwarded-Client-Cert` (XFCC) header.
    #[derive(Eq)]
    pub struct ForwardedClientCert {
        /// How the header is forwarded; `Sanitize` if absent.
        pub mode: Option<XfccMode>,
        /// The parts of the client certificate to add besides its hash.
        pub cert_details_to_add as "certDetailsToAdd": Vec<XfccDetail> [.max_items(6)],
    }
    rules &[&rules::DETAILS_NEED_MODE]
}

open_enum! {
    /// How the XFCC header is forwarded.
    pub enum XfccMode {
        /// The header is removed.
        Sanitize = "Sanitize",
        /// The header is forwarded on mTLS connections.
        ForwardOnly = "ForwardOnly",
        /// The client certificate is appended on mTLS connections.
        AppendForward = "AppendForward",
        /// The header is replaced by the client certificate on mTLS connections.
        SanitizeSet = "SanitizeSet",
        /// The header is forwarded on all connections.
        AlwaysForwardOnly = "AlwaysForwardOnly",
    }
}

open_enum! {
    /// The parts of a client certificate in the XFCC header.
    pub enum XfccDetail {
        /// The subject.
        Subject = "Subject",
        /// The whole certificate, as URL-encoded PEM.
        Cert = "Cert",
        /// The whole chain, as URL-encoded PEM.
        Chain = "Chain",
        /// The DNS subject alternative names.
        Dns = "DNS",
        /// The URI subject alternative name.
        Uri = "URI",
        /// The issuer.
        Issuer = "Issuer",
    }
}
