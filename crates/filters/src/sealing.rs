//! Authenticated encryption of values that clients keep for the proxy, such as cookies.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::{hmac, rand};

/// A key for AES-256-GCM-SIV. That mode tolerates a repeated nonce (RFC 8452), so the key needs no limit on its uses.
pub struct SealingKey(LessSafeKey);

impl SealingKey {
    /// Derives the key for one purpose from a random secret, which may have other purposes too.
    #[must_use]
    pub fn derive(secret: &[u8], purpose: &str) -> Option<SealingKey> {
        let key = UnboundKey::new(&AES_256_GCM_SIV, derive_key(secret, purpose).as_ref()).ok()?;
        Some(SealingKey(LessSafeKey::new(key)))
    }

    /// Encrypts a value. `name`, such as a cookie's name, is authenticated but not stored, so [`Self::open`] needs the same
    /// name. The result is the nonce, followed by the ciphertext and its tag. `None` if the system has no random numbers.
    #[must_use]
    pub fn seal(&self, name: &str, mut plaintext: Vec<u8>) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_LEN];
        rand::fill(&mut nonce).ok()?;
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name), &mut plaintext)
            .ok()?;
        Some([&nonce[..], &plaintext].concat())
    }

    /// Decrypts a value. `None` unless this key sealed it under this name.
    #[must_use]
    pub fn open(&self, name: &str, value: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = value.split_first_chunk::<NONCE_LEN>()?;
        let mut buffer = sealed.to_vec();
        let opened = self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(name), &mut buffer);
        let length = opened.ok()?.len();
        buffer.truncate(length);
        Some(buffer)
    }
}

/// 32 bytes of key material that are independent of those for any other purpose.
pub(crate) fn derive_key(secret: &[u8], purpose: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), purpose.as_bytes())
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SealingKey").finish_non_exhaustive()
    }
}
