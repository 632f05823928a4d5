//! The key that encrypts and authenticates session persistence tokens.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::{hmac, rand};

/// A key for session persistence. Proxies with the same key honour each other's sessions.
#[derive(Clone)]
pub struct SessionKey(Arc<LessSafeKey>);

impl SessionKey {
    /// The fewest bytes that a secret may have.
    pub const MIN_SECRET_BYTES: usize = 32;

    /// Derives a key from a secret, which may have other uses too. `None` if the secret is too short.
    #[must_use]
    pub fn derive(secret: &[u8]) -> Option<SessionKey> {
        if secret.len() < SessionKey::MIN_SECRET_BYTES {
            return None;
        }
        let derived =
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), b"portcullis session persistence");
        let key = UnboundKey::new(&AES_256_GCM_SIV, derived.as_ref()).ok()?;
        Some(SessionKey(Arc::new(LessSafeKey::new(key))))
    }

    /// `None` if the system has no random numbers.
    pub(crate) fn random() -> Option<SessionKey> {
        let mut secret = [0; SessionKey::MIN_SECRET_BYTES];
        rand::fill(&mut secret).ok()?;
        SessionKey::derive(&secret)
    }

    /// Encrypts a token that is valid only under this name. GCM-SIV tolerates a repeated nonce (RFC 8452), so the key
    /// needs no limit on its uses.
    pub(crate) fn seal(&self, name: &str, mut plaintext: Vec<u8>) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_LEN];
        rand::fill(&mut nonce).ok()?;
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name), &mut plaintext)
            .ok()?;
        Some([&nonce[..], &plaintext].concat())
    }

    /// `None` unless this key sealed the token under this name.
    pub(crate) fn open(&self, name: &str, token: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = token.split_first_chunk::<NONCE_LEN>()?;
        let mut buffer = sealed.to_vec();
        let opened = self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(name), &mut buffer);
        Some(opened.ok()?.to_vec())
    }
}

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionKey").finish_non_exhaustive()
    }
}
