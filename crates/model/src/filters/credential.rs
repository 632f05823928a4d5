//! Credential injection, and the types that keep secrets from being printed.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use crate::serial::REDACTED;
use crate::{HeaderName, HeaderValue, Origin};

/// Adds a credential from a Secret to requests. It may be on a rule or on a backend.
///
/// Source: `HTTPRouteFilter.spec.credentialInjection`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CredentialInjection {
    /// The Secret that holds the credential.
    pub secret: Origin,
    /// The header that carries the credential.
    pub header: HeaderName,
    /// The header's value.
    pub credential: Credential,
    /// Whether the credential replaces a header of that name that the client sent.
    pub overwrite: bool,
}

/// A secret header value. Debug output and human-readable serialization redact it.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize)]
pub struct Credential(HeaderValue);

impl Credential {
    /// Marks a value as secret.
    #[must_use]
    pub fn new(value: HeaderValue) -> Credential {
        Credential(value)
    }

    /// The value. Never log or print it.
    #[must_use]
    pub fn expose(&self) -> &HeaderValue {
        &self.0
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

impl Serialize for Credential {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Human-readable formats are for people. The binary format goes to the proxies, which need the real value.
        if serializer.is_human_readable() {
            serializer.serialize_str(REDACTED)
        } else {
            self.0.serialize(serializer)
        }
    }
}

/// Text from a Secret. Debug output and human-readable serialization redact it.
///
/// `==` does not take constant time, so its timing can leak the secret. Use it to compare configurations, and never to
/// check what a client sent.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize)]
pub struct SecretText(Arc<str>);

impl SecretText {
    /// Marks a text as secret.
    #[must_use]
    pub fn new(text: &str) -> SecretText {
        SecretText(text.into())
    }

    /// The text. Never log or print it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

impl Serialize for SecretText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Human-readable formats are for people. The binary format goes to the proxies, which need the real text.
        let text = if serializer.is_human_readable() { REDACTED } else { self.expose() };
        serializer.serialize_str(text)
    }
}
