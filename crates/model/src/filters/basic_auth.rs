//! Basic authentication.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{HeaderName, Origin, RuleExtras, SecretText};

/// Requires a user name and password (RFC 7617).
///
/// Source: `SecurityPolicy.spec.basicAuth`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BasicAuthentication {
    /// The Secret that holds the htpasswd file.
    pub secret: Origin,
    /// The file's entries, sorted by name. Never empty, and no name is repeated.
    pub users: Vec<BasicAuthUser>,
    /// The header that tells the backend the user's name.
    pub username_header: Option<HeaderName>,
}

impl BasicAuthentication {
    /// The realm for `WWW-Authenticate` on a rule: the rule's own setting, or else a default.
    ///
    /// A browser remembers one password for each realm of a site (RFC 9110 §11.5). If routes with different Secrets
    /// shared a realm, their passwords would displace each other. So the default realm includes a short hash of the
    /// Secret's name. The hash is there in place of the name, which clients should not learn.
    #[must_use]
    pub fn challenge_realm(&self, extras: &RuleExtras) -> Arc<str> {
        if let Some(configured) = &extras.realm {
            return Arc::clone(configured);
        }

        let secret_name = self.secret.to_string();
        let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, secret_name.as_bytes());
        let short_hash = digest.as_ref().first_chunk().copied().map_or(0, u16::from_be_bytes);
        format!("Restricted {short_hash:04x}").into()
    }
}

/// An entry of an htpasswd file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BasicAuthUser {
    /// The user's name: a valid header value without a colon.
    pub name: SecretText,
    /// The hash of the password.
    pub hash: PasswordHash,
}

/// The hash of a password.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PasswordHash {
    /// Unsalted SHA-1 in base64, without the `{SHA}` prefix.
    Sha1(SecretText),
    /// bcrypt as written, such as `$2y$05$…`. Only the native proxy verifies it.
    Bcrypt(SecretText),
    /// MD5-crypt as written: `$apr1$…` or `$1$…`. Only the native proxy verifies it.
    Md5Crypt(SecretText),
    /// SHA-crypt as written: `$5$…` or `$6$…`. Only the native proxy verifies it.
    ShaCrypt(SecretText),
}
