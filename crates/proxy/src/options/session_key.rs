//! The key that encrypts and authenticates session persistence tokens.

use std::sync::Arc;

use aws_lc_rs::rand;
use portcullis_filters::SealingKey;

/// A key for session persistence. Proxies with the same key honour each other's sessions.
#[derive(Clone, Debug)]
pub struct SessionKey(Arc<SealingKey>);

impl SessionKey {
    /// The fewest bytes that a secret may have.
    pub const MIN_SECRET_BYTES: usize = 32;

    /// Derives a key from a secret. The derivation is specific to session persistence, so the same secret can safely
    /// serve other purposes too. `None` if the secret is too short.
    #[must_use]
    pub fn derive(secret: &[u8]) -> Option<SessionKey> {
        if secret.len() < SessionKey::MIN_SECRET_BYTES {
            return None;
        }
        SealingKey::derive(secret, "portcullis session persistence").map(|key| SessionKey(Arc::new(key)))
    }

    /// A key that only this process knows. `None` if the system has no random numbers.
    pub(crate) fn random() -> Option<SessionKey> {
        let mut secret = [0; SessionKey::MIN_SECRET_BYTES];
        rand::fill(&mut secret).ok()?;
        SessionKey::derive(&secret)
    }

    /// Encrypts a token. `name` is authenticated with it, so that the token cannot be used under another name.
    pub(crate) fn seal(&self, name: &str, plaintext: Vec<u8>) -> Option<Vec<u8>> {
        self.0.seal(name, plaintext)
    }

    /// Decrypts a token. `None` unless this key sealed it under this name.
    pub(crate) fn open(&self, name: &str, token: &[u8]) -> Option<Vec<u8>> {
        self.0.open(name, token)
    }
}
