//! The key that protects the cookies of OIDC sessions.
//!
//! All replicas must use the same key, and it must survive restarts, or users would have to log in again. So it is kept in a
//! [`file`](mod@file) or in a [`secret`]. It is created when the first policy needs it.

mod file;
mod secret;

use aws_lc_rs::rand;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_api::{Kind, Object};
use portcullis_store::{Change, ChangeSet, OidcKey, Report, Store};
use serde::{Deserialize, Serialize};

pub(crate) use file::KeyFile;
pub(crate) use secret::{KeySecret, KeyUpdates};

/// The name of the file, and of the entry in the Secret.
const NAME: &str = "oidc-key.json";

/// The version of [`StoredKey`].
const VERSION: u32 = 1;

/// Where the key is kept.
pub(crate) enum KeySource {
    /// In the state directory, if there is one.
    Directory(Option<KeyFile>),
    /// In a Secret.
    Secret(Box<KeySecret>),
}

impl KeySource {
    /// Loads or creates the key, if a changed policy needs it and the store does not have it yet. Returns the change that puts the key, or the
    /// error, into the store.
    pub(crate) async fn load_if_needed(&mut self, store: &Store, changes: &ChangeSet) -> Option<Change> {
        if store.oidc_key().is_some_and(Result::is_ok) {
            return None;
        }
        let changed_policies = changes.objects.iter().filter(|key| key.kind == Kind::SecurityPolicy);
        let is_needed = changed_policies.filter_map(|key| store.get(key)).any(uses_oidc);
        if !is_needed {
            return None;
        }

        let key = match self {
            KeySource::Directory(Some(file)) => file.load(),
            KeySource::Directory(None) => Err("there is no state directory".to_owned()),
            // If the key is not available at once, it arrives later through `KeyUpdates`.
            KeySource::Secret(secret) => secret.start().await?,
        };
        Some(report(key))
    }

    /// If the key file could not be loaded, waits until the next attempt is due and makes it. Returns the change that puts the result into the store.
    ///
    /// Never completes if nothing has failed, or if no policy needs the key any more. Cancel safe.
    pub(crate) async fn retry(&mut self, store: &Store) -> Change {
        if let KeySource::Directory(Some(file)) = self {
            file.retry.wait().await;
            if store.list(Kind::SecurityPolicy).any(uses_oidc) {
                return report(file.load());
            }
            file.retry.cancel();
        }
        std::future::pending().await
    }
}

fn uses_oidc(object: &Object) -> bool {
    matches!(object, Object::SecurityPolicy(policy) if policy.spec.oidc.is_some())
}

fn report(key: Result<OidcKey, String>) -> Change {
    Change::Report(Report::OidcKey(key.map_err(Into::into)))
}

/// The stored format.
#[derive(Deserialize, Serialize)]
struct StoredKey {
    version: u32,
    /// 32 random bytes in base64.
    key: String,
}

/// A new key in the stored format.
fn generate() -> Result<String, String> {
    let mut key = OidcKey([0; _]);
    rand::fill(&mut key.0).map_err(|_| "the system has no random numbers")?;
    let stored = StoredKey { version: VERSION, key: BASE64_STANDARD.encode(key.0) };
    serde_json::to_string(&stored).map_err(|error| error.to_string())
}

/// Reads the stored format. Errors do not quote the content, since it is secret.
fn parse(content: &[u8]) -> Result<OidcKey, String> {
    let stored: StoredKey =
        serde_json::from_slice(content).map_err(|_| "expected JSON with a version and a key")?;
    if stored.version != VERSION {
        return Err(format!("version {} is not supported", stored.version));
    }
    let key = BASE64_STANDARD.decode(stored.key).ok().and_then(|bytes| bytes.try_into().ok());
    key.map(OidcKey).ok_or_else(|| "the key must be 32 bytes in base64".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_anything_else_is_an_error() {
        let key = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
        for (content, expected) in [
            (format!(r#"{{"version": 1, "key": "{key}"}}"#), Ok(OidcKey([1; 32]))),
            (format!(r#"{{"version": 2, "key": "{key}"}}"#), Err("version 2 is not supported")),
            (r#"{"version": 1, "key": "AQEB"}"#.to_owned(), Err("the key must be 32 bytes in base64")),
            (format!(r#""{key}""#), Err("expected JSON with a version and a key")),
        ] {
            assert_eq!(parse(content.as_bytes()), expected.map_err(str::to_owned), "{content}");
        }
    }
}
