//! Filters of HTTPRoutes.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::filters,
    cors::Cors,
    external_auth::ExternalAuth,
    header::{HeaderName, HeaderValue},
    hostname::PreciseHostname,
    port::PortNumber,
    references::{BackendObjectRef, LocalObjectRef},
    schema::{object, open_enum},
};

object! {
    /// One filter: `filter_type` says which of the fields applies.
    #[derive(Eq)]
    pub struct HttpFilter {
        /// Which of the fields applies.
        pub filter_type as "type": HttpFilterType,
        /// Changes the request's headers.
        pub request_header_modifier as "requestHeaderModifier": Option<HeaderModifier>,
        /// Changes the response's headers.
        pub response_header_modifier as "responseHeaderModifier": Option<HeaderModifier>,
        /// Sends a copy of the request elsewhere.
        pub request_mirror as "requestMirror": Option<RequestMirror>,
        /// Responds with a redirect.
        pub request_redirect as "requestRedirect": Option<RequestRedirect>,
        /// Changes host and path of the request.
        pub url_rewrite as "urlRewrite": Option<UrlRewrite>,
        /// Cross-origin resource sharing.
        pub cors: Option<Cors>,
        /// External authorization.
        pub external_auth as "externalAuth": Option<ExternalAuth> [.security_filter()],
        /// An implementation-specific filter.
        pub extension_ref as "extensionRef": Option<LocalObjectRef> [.security_filter()],
    }
    rules filters::HTTP_FILTER
}

open_enum! {
    /// Types of filters.
    pub enum HttpFilterType {
        /// `request_header_modifier` applies.
        RequestHeaderModifier = "RequestHeaderModifier",
        /// `response_header_modifier` applies.
        ResponseHeaderModifier = "ResponseHeaderModifier",
        /// `request_mirror` applies.
        RequestMirror = "RequestMirror",
        /// `request_redirect` applies.
        RequestRedirect = "RequestRedirect",
        /// `url_rewrite` applies.
        UrlRewrite = "URLRewrite",
        /// `extension_ref` applies.
        ExtensionRef = "ExtensionRef",
        /// `cors` applies.
        Cors = "CORS",
        /// `external_auth` applies.
        ExternalAuth = "ExternalAuth",
    }
}

impl HttpFilterType {
    /// Whether this is the type of a security filter, or an unknown type that might be one.
    pub fn may_protect(&self) -> bool {
        match self {
            Self::ExternalAuth | Self::ExtensionRef | Self::Other(_) => true,
            Self::RequestHeaderModifier
            | Self::ResponseHeaderModifier
            | Self::RequestMirror
            | Self::RequestRedirect
            | Self::UrlRewrite
            | Self::Cors => false,
        }
    }
}

object! {
    /// Header changes: `remove` deletes, `set` overwrites and `add` appends.
    #[derive(Eq, Default)]
    pub struct HeaderModifier {
        /// Headers to overwrite.
        pub set: Vec<HttpHeader> [.max_items(16).unique_by(&["name"])],
        /// Headers to append.
        pub add: Vec<HttpHeader> [.max_items(16).unique_by(&["name"])],
        /// Headers to remove. The CRD does not restrict the names.
        pub remove: Vec<Arc<str>> [.max_items(16).unique_items()],
    }
}

object! {
    /// A header.
    #[derive(Eq, Hash)]
    pub struct HttpHeader {
        /// The name of the header.
        pub name: HeaderName,
        /// The value of the header.
        pub value: HeaderValue,
    }
}

object! {
    /// Sends copies of requests to another backend and discards its responses.
    #[derive(Eq)]
    pub struct RequestMirror {
        /// The mirror backend.
        pub backend_ref as "backendRef": BackendObjectRef,
        /// The percentage of requests to mirror. All are mirrored if neither this nor `fraction` is set.
        pub percent: Option<u32> [.range(0, 100)],
        /// The fraction of requests to mirror.
        pub fraction: Option<Fraction>,
    }
    rules &[&filters::PERCENT_OR_FRACTION]
}

object! {
    /// A fraction between 0 and 1.
    #[derive(Eq, Hash)]
    pub struct Fraction {
        /// The numerator.
        pub numerator: u32 [.min(0)],
        /// The denominator, at least 1; by default 100.
        pub denominator: u32 [.min(1)] = json!(100),
    }
    rules &[&filters::FRACTION_AT_MOST_ONE]
}

object! {
    /// A redirect. Absent parts are taken from the request.
    #[derive(Eq)]
    pub struct RequestRedirect {
        /// The scheme to redirect to.
        pub scheme: Option<Scheme>,
        /// The host to redirect to.
        pub hostname: Option<PreciseHostname>,
        /// The path to redirect to.
        pub path: Option<PathModifier>,
        /// The port to redirect to. If absent, it follows from `scheme`, or without that from the listener.
        pub port: Option<PortNumber>,
        /// The status: 301, 302, 303, 307 or 308; by default 302.
        pub status_code as "statusCode": u16 [.without_format().one_of_integers(&[301, 302, 303, 307, 308])] = json!(302),
    }
}

open_enum! {
    /// A scheme.
    pub enum Scheme {
        /// Plaintext HTTP.
        Http = "http",
        /// HTTP over TLS.
        Https = "https",
    }
}

object! {
    /// A change of the path.
    #[derive(Eq)]
    pub struct PathModifier {
        /// Which of the fields applies.
        pub modifier_type as "type": PathModifierType,
        /// The new path.
        pub replace_full_path as "replaceFullPath": Option<Arc<str>> [.max_length(1024)],
        /// The replacement for the matched prefix.
        pub replace_prefix_match as "replacePrefixMatch": Option<Arc<str>> [.max_length(1024)],
    }
    rules filters::PATH_MODIFIER
}

open_enum! {
    /// Ways to change a path.
    pub enum PathModifierType {
        /// `replace_full_path` applies.
        ReplaceFullPath = "ReplaceFullPath",
        /// `replace_prefix_match` applies.
        ReplacePrefixMatch = "ReplacePrefixMatch",
    }
}

object! {
    /// Changes host and path on the way to the backend.
    #[derive(Eq)]
    pub struct UrlRewrite {
        /// The new host.
        pub hostname: Option<PreciseHostname>,
        /// The new path.
        pub path: Option<PathModifier>,
    }
}
