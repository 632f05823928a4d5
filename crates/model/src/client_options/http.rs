//! A listener's handling of headers, paths and HTTP/1.

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{HeaderMutations, Hostname, StringMatch};

/// A listener's handling of headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientHeaderOptions {
    /// Applied to a request first of all, before the client's address is detected.
    #[serde(skip_serializing_if = "is_default")]
    pub early_request: HeaderMutations,
    /// Applied to a response last of all, including local replies.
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
    /// The client's is kept; one is generated if it sent none.
    PreserveOrGenerate,
    /// The client's is kept; none is generated.
    Preserve,
    /// A new one replaces the client's.
    Generate,
    /// None is generated or managed.
    Disable,
}

/// What happens to request headers with an underscore in their name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UnderscoreAction {
    /// They are forwarded.
    #[default]
    Allow,
    /// The request gets 400.
    RejectRequest,
    /// They are removed.
    DropHeader,
}

/// The handling of X-Forwarded-Client-Cert (XFCC).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct XfccOptions {
    /// What happens to the header.
    pub mode: XfccMode,
    /// What an entry has besides `By` and `Hash`.
    pub details: Vec<CertificateDetail>,
}

/// What happens to X-Forwarded-Client-Cert. Without mTLS, all modes but the last remove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum XfccMode {
    /// It is removed.
    Sanitize,
    /// It is forwarded.
    ForwardOnly,
    /// The client's certificate is appended.
    AppendForward,
    /// It is replaced by the client's certificate.
    SanitizeSet,
    /// It is forwarded, with or without mTLS.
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
    /// They stay escaped.
    #[default]
    KeepUnchanged,
    /// The request gets 400.
    RejectRequest,
    /// They are unescaped before route matching.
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
    /// Upgrades to these protocols are removed, and the request is served as a plain one.
    #[serde(skip_serializing_if = "is_default")]
    pub ignored_upgrades: Vec<StringMatch>,
    /// Whether an idle connection is closed when it reaches its maximum age, instead of after its next response.
    #[serde(skip_serializing_if = "is_default")]
    pub close_at_max_duration: bool,
}
