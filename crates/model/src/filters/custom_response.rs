//! Responses that the configuration defines: direct responses, and replacements of other responses.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{FormatString, HeaderMutations, HeaderName, HeaderValue, Redirect, StringMatch};

/// The content of a direct response, or the changes to an overridden one.
///
/// Source: `HTTPRouteFilter.spec.directResponse`, and `response` in `BackendTrafficPolicy.spec.responseOverride`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CustomResponse {
    /// The status. `None` is 200 for a direct response, and keeps the status of an overridden one.
    pub status: Option<u16>,
    /// The Content-Type.
    pub content_type: Option<HeaderValue>,
    /// Changes to the other headers.
    pub headers: HeaderMutations,
    /// The body.
    pub body: Option<ResponseBody>,
}

/// The body of a [`CustomResponse`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ResponseBody {
    /// Text with command operators.
    Text(FormatString),
    /// Bytes, sent as they are.
    Binary(Vec<u8>),
}

/// Replaces responses, such as errors.
///
/// Source: `BackendTrafficPolicy.spec.responseOverride`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ResponseOverride {
    /// The rules. The first one that matches a response applies.
    pub rules: Vec<OverrideRule>,
}

/// Which responses are replaced, and by what.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OverrideRule {
    /// If not empty, the status must be in one of these ranges.
    pub statuses: Vec<RangeInclusive<u16>>,
    /// Conditions on response headers, all of which must hold.
    pub headers: Vec<(HeaderName, StringMatch)>,
    /// Conditions on the request's headers, as the filters have left them. All must hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub request_headers: Vec<(HeaderName, StringMatch)>,
    /// Who must have generated the response.
    pub source: ResponseSource,
    /// The replacement.
    pub action: OverrideAction,
}

/// Who generated a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ResponseSource {
    /// The proxy or a backend.
    All,
    /// The proxy.
    Local,
    /// A backend.
    Backend,
}

/// What replaces a response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum OverrideAction {
    /// A response that the configuration defines.
    Respond(CustomResponse),
    /// The proxy follows this redirect itself, as in Envoy Gateway, and sends the client the target's response.
    Redirect(Redirect),
}

impl OverrideAction {
    /// The status that the client gets for a `Redirect` that configures no status. A 302 is useless without `Location`.
    /// So if the target's response lacks that header, the client gets the status of the original response instead.
    pub const DEFAULT_REDIRECT_STATUS: u16 = 302;

    /// The request headers that are removed when the proxy follows a `Redirect`. With them, the target might send only a
    /// part of its page (206), or no body at all (304).
    pub const CONDITIONAL_HEADERS: [&str; 3] = ["if-modified-since", "if-none-match", "range"];
}
