//! Validated header names and values.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;

/// A header's name: lower case, a token (RFC 9110 §5.1).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct HeaderName(Arc<str>);

impl HeaderName {
    /// The name in lower case. `None` if it is not a token.
    #[must_use]
    pub fn new(name: &str) -> Option<HeaderName> {
        let is_token_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
        if name.is_empty() || !name.bytes().all(is_token_byte) {
            return None;
        }
        Some(HeaderName(name.to_ascii_lowercase().into()))
    }

    /// The name's text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the names are equal, or differ only in `-` and `_`. Many backends read `X_User` as `X-User`, so a client
    /// could forge a header that a filter sets. To prevent that, the filter also removes all aliases of the header.
    #[must_use]
    pub fn is_alias_of(&self, other: &HeaderName) -> bool {
        self.0.replace('_', "-") == other.0.replace('_', "-")
    }

    /// Whether the header is hop-by-hop or frames the message (RFC 9110 §7.6.1, RFC 9112 §6). The proxy writes these
    /// headers itself for each connection, so filters may not set them.
    #[must_use]
    pub fn is_hop_by_hop_or_framing(&self) -> bool {
        matches!(
            &*self.0,
            "connection"
                | "content-length"
                | "http2-settings"
                | "keep-alive"
                | "proxy-connection"
                | "te"
                | "transfer-encoding"
                | "upgrade"
        )
    }

    /// Whether this header is `Authorization` and `prefix` is the scheme `Bearer `, whose letter case does not matter
    /// (RFC 9110 §11.1).
    #[must_use]
    pub fn is_bearer_scheme(&self, prefix: &str) -> bool {
        self.as_str() == "authorization" && prefix.eq_ignore_ascii_case("Bearer ")
    }
}

/// A header's value: no control characters but tab, no surrounding whitespace (RFC 9110 §5.5).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HeaderValue(Arc<[u8]>);

impl HeaderValue {
    /// The value without surrounding whitespace. `None` if it contains a forbidden byte.
    #[must_use]
    pub fn new(value: &[u8]) -> Option<HeaderValue> {
        let value = value.trim_ascii();
        let has_control_byte = value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t');
        if has_control_byte {
            return None;
        }
        Some(HeaderValue(value.into()))
    }

    /// The value's bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for HeaderValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}
