//! API key authentication.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{HeaderName, Origin, SecretText};

/// Requires an API key.
///
/// Source: `SecurityPolicy.spec.apiKeyAuth`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiKeyAuthentication {
    /// The Secrets that hold the keys.
    pub secrets: Vec<Origin>,
    /// The valid keys. Never empty, and no key or client is repeated.
    pub keys: Vec<ApiKey>,
    /// Where a request may carry its key. Only the first of these places that has a value is checked.
    pub sources: Vec<ApiKeySource>,
    /// The header that tells the backend the client's ID.
    pub client_id_header: Option<HeaderName>,
    /// Whether the headers, query parameters and cookies in `sources` are removed before the request is forwarded.
    pub sanitize: bool,
}

/// The key of one client.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiKey {
    /// The client's ID, a valid header value.
    pub client: Arc<str>,
    /// The key. Never empty.
    pub key: SecretText,
}

/// A part of a request that may carry an API key.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ApiKeySource {
    /// A header. If its value starts with `Bearer `, the key is what follows.
    Header(HeaderName),
    /// A query parameter, percent-decoded.
    Query(Arc<str>),
    /// A cookie.
    Cookie(Arc<str>),
}
