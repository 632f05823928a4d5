//! Encrypts (*seals*) and signs the cookies of an OIDC policy. A sealed value is valid only for one cookie name and domain, and a
//! signature only for one domain, so a cookie cannot be reused elsewhere.

use aws_lc_rs::{constant_time, hmac};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use portcullis_model::Credential;

use super::SessionContext;
use crate::sealing::{SealingKey, derive_key};
use crate::state::StateKey;

/// A policy's secret. All rules of the policy share the keys that are derived from it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CookieSecret(pub(super) Credential);

impl StateKey for CookieSecret {
    type State = Option<CookieKeys>;
}

pub(super) struct CookieKeys {
    sealing: SealingKey,
    signing: hmac::Key,
}

impl CookieKeys {
    /// Derives the keys from a policy's secret. The label of each key includes the version of the cookies' format. A release with
    /// another format then gets other keys, and rejects these cookies instead of misreading them.
    pub(super) fn derive(secret: &CookieSecret) -> Option<CookieKeys> {
        let secret = secret.0.expose().as_bytes();
        let signing = derive_key(secret, "portcullis oidc signatures v1");
        Some(CookieKeys {
            sealing: SealingKey::derive(secret, "portcullis oidc cookies v1")?,
            signing: hmac::Key::new(hmac::HMAC_SHA256, signing.as_ref()),
        })
    }
}

impl SessionContext<'_> {
    /// Encrypts a value for a cookie or a URL. `None` if the system has no random numbers.
    pub(super) fn seal(&self, name: &str, value: &str) -> Option<String> {
        let sealed = self.keys.sealing.seal(&self.associated_data(name), value.into())?;
        Some(BASE64_URL_SAFE_NO_PAD.encode(sealed))
    }

    /// The inverse of [`Self::seal`]. `None` unless the value was sealed with this key, name and domain.
    pub(super) fn open(&self, name: &str, sealed: &[u8]) -> Option<String> {
        let sealed = BASE64_URL_SAFE_NO_PAD.decode(sealed).ok()?;
        String::from_utf8(self.keys.sealing.open(&self.associated_data(name), &sealed)?).ok()
    }

    /// Like [`Self::seal`], for a value that is valid for this many seconds. The expiry is sealed with the value, because an attacker
    /// who has copied a cookie can ignore its `Max-Age`.
    pub(super) fn seal_for(&self, seconds: u64, name: &str, value: &str) -> Option<String> {
        self.seal(name, &format!("{} {value}", self.now.saturating_add(seconds)))
    }

    /// The inverse of [`Self::seal_for`]. `None` once the value has expired.
    pub(super) fn open_unexpired(&self, name: &str, sealed: &[u8]) -> Option<String> {
        let opened = self.open(name, sealed)?;
        let (expires, value) = opened.split_once(' ')?;
        (expires.parse::<u64>().ok()? > self.now).then(|| value.to_owned())
    }

    /// The signature of a list of values, which is valid for this domain only.
    pub(super) fn sign(&self, values: [&str; 3]) -> String {
        let mut context = hmac::Context::with_key(&self.keys.signing);
        for value in [&*self.domain].into_iter().chain(values) {
            // Prefix each value with its length. Otherwise `["ab", "c"]` and `["a", "bc"]` would have the same signature.
            context.update(&(value.len() as u64).to_be_bytes());
            context.update(value.as_bytes());
        }
        BASE64_URL_SAFE_NO_PAD.encode(context.sign())
    }

    /// Whether [`Self::sign`] made this signature for these values.
    pub(super) fn verify(&self, values: [&str; 3], signature: &[u8]) -> bool {
        constant_time::verify_slices_are_equal(self.sign(values).as_bytes(), signature).is_ok()
    }

    /// The associated data of a sealed value, which binds it to its name and the domain.
    fn associated_data(&self, name: &str) -> String {
        format!("{name} {}", self.domain)
    }
}
