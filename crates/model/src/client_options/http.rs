//! A listener's handling of headers, paths and HTTP/1.

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{HeaderMutations, Hostname, StringMatch};

/// A listener's handling of headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientHeaderOptions {
    /// Changes that are made to a request's headers before anything else, even before the client's address is detected.
    #[serde(skip_serializing_if = "is_default")]
    pub early_request: HeaderMutations,
    /// Changes that are made to a response's headers after all others. They apply to local replies too.
    #[serde(skip_serializing_if = "is_default")]
    pub late_response: HeaderMutations,
    /// What happens to X-Request-ID.
    #[serde(skip_serializing_if = "is_default")]
    pub request_id: Option<RequestIdMode>,
    /// What happens to request headers with an underscore in their name.
    #[serde(skip_serializing_if = "is_default")]
    pub underscores: UnderscoreAction,
    /// What happens to X-Forwarded-Client-Cert.
    #[serde(skip_serializing_if = "is_default")]
    pub xfcc: Option<XfccOptions>,
    /// Whether Envoy's informational `x-envoy-*` headers are added.
    #[serde(skip_serializing_if = "is_default")]
    pub envoy_headers: bool,
    /// Whether `x-ratelimit-*` is omitted, unless a rate limit rule asks for it.
    #[serde(skip_serializing_if = "is_default")]
    pub omit_rate_limit_headers: bool,
    /// Whether the 429 responses of a policy's rate limits have no `Retry-After`.
    #[serde(skip_serializing_if = "is_default")]
    pub omit_retry_after: bool,
    /// Whether a trailing dot is removed from the host that the backend sees.
    #[serde(skip_serializing_if = "is_default")]
    pub strip_trailing_host_dot: bool,
}

/// What happens to X-Request-ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RequestIdMode {
    /// The client's ID is kept. An ID is generated if the client sent none.
    PreserveOrGenerate,
    /// The client's ID is kept. No ID is generated.
    Preserve,
    /// A new ID replaces the client's.
    Generate,
    /// No ID is generated or managed.
    Disable,
}

/// What happens to request headers with an underscore in their name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UnderscoreAction {
    /// Such headers are forwarded.
    #[default]
    Allow,
    /// The request gets 400.
    RejectRequest,
    /// Such headers are removed.
    DropHeader,
}

/// The handling of X-Forwarded-Client-Cert (XFCC).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct XfccOptions {
    /// What happens to the header.
    pub mode: XfccMode,
    /// The details of the certificate that an entry of the header has besides `By` and `Hash`.
    pub details: Vec<CertificateDetail>,
}

/// What happens to X-Forwarded-Client-Cert. Without mTLS, all modes but `AlwaysForwardOnly` remove the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum XfccMode {
    /// The header is removed.
    Sanitize,
    /// The header is forwarded.
    ForwardOnly,
    /// An entry for the client's certificate is appended to the header.
    AppendForward,
    /// The header is replaced by an entry for the client's certificate.
    SanitizeSet,
    /// The header is forwarded, with or without mTLS.
    AlwaysForwardOnly,
}

/// An optional part of an X-Forwarded-Client-Cert entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum CertificateDetail {
    /// The subject.
    Subject,
    /// The certificate, as URL-encoded PEM.
    Cert,
    /// The whole chain, as URL-encoded PEM.
    Chain,
    /// The DNS subject alternative names.
    Dns,
    /// The URI subject alternative names.
    Uri,
    /// The issuer.
    Issuer,
}

/// The normalization of request paths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PathOptions {
    /// Whether adjacent slashes are merged into one.
    #[serde(skip_serializing_if = "is_default")]
    pub merge_slashes: bool,
    /// What happens to `%2F` and `%5C`.
    #[serde(skip_serializing_if = "is_default")]
    pub escaped_slashes: EscapedSlashes,
}

/// What happens to a path with `%2F` or `%5C`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EscapedSlashes {
    /// The slashes stay escaped.
    #[default]
    KeepUnchanged,
    /// The request gets 400.
    RejectRequest,
    /// The slashes are unescaped before route matching.
    UnescapeAndForward,
    /// The request gets 307 to the unescaped path, or 400 if it is a gRPC call.
    UnescapeAndRedirect,
}

/// A listener's HTTP/1 settings. `preserve_header_case` and `trailers` also apply towards its backends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Http1Options {
    /// Whether trailers are forwarded.
    #[serde(skip_serializing_if = "is_default")]
    pub trailers: Option<bool>,
    /// Whether header names keep their case.
    #[serde(skip_serializing_if = "is_default")]
    pub preserve_header_case: Option<bool>,
    /// The host of HTTP/1.0 requests that have none.
    #[serde(skip_serializing_if = "is_default")]
    pub default_host: Option<Hostname>,
    /// The protocols whose upgrades are ignored. The upgrade is removed, and the request is served as a plain one.
    #[serde(skip_serializing_if = "is_default")]
    pub ignored_upgrades: Vec<StringMatch>,
    /// What happens to a connection that is idle when it reaches its maximum age. If `true`, it is closed at once.
    /// Otherwise it stays open for one more request, and is closed after that response.
    #[serde(skip_serializing_if = "is_default")]
    pub close_at_max_duration: bool,
}
