//! Verifies signatures with a key set, and remembers for all workers those that passed.

use std::sync::{Arc, Mutex};

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use aws_lc_rs::{constant_time, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use portcullis_model::{KeyMaterial, KeySet, SignatureAlgorithm};

use super::cache::unique_id;
use super::error::{TokenError, charge};
use super::token::Token;
use crate::limits::SIGNATURE_CACHE_ENTRIES;
use crate::state::{SharedState, StateKey, StateRegistry, lock};

/// What one signature verification is charged against the CPU limit. It is the cost with the slowest kind of key, P-521.
const SIGNATURE_STEPS: usize = 50_000;

type Digest = [u8; digest::SHA256_OUTPUT_LEN];

/// A key set, ready for use.
pub(super) struct Verifier {
    /// The verifier's [`unique_id`].
    pub(super) id: u64,
    pub(super) keys: KeySet,
    /// Part of every cache entry, so that a token is verified again when the key set changes.
    keys_digest: digest::Digest,
    cache: SharedCache,
}

/// Identifies a local key set's [`Verifier`] in the registry of shared state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct VerifierKey(KeySet);

pub(super) type SharedVerifier = Arc<SharedState<VerifierKey>>;

impl StateKey for VerifierKey {
    type State = Verifier;
}

impl Verifier {
    pub(super) fn new(keys: KeySet, cache: SharedCache) -> Verifier {
        let keys_digest = digest::digest(&digest::SHA256, keys.expose().as_bytes());
        Verifier { id: unique_id(), keys, keys_digest, cache }
    }

    /// The verifier of a local key set, which all providers with these keys share.
    pub(super) fn shared(keys: &KeySet, registry: &StateRegistry) -> SharedVerifier {
        let cache = SignatureCache::shared(registry);
        registry.get_or_insert(VerifierKey(keys.clone()), || Verifier::new(keys.clone(), cache))
    }

    /// Checks that one of the keys that match the token's algorithm and key ID has signed it.
    pub(super) fn verify(&self, token: &Token<'_>) -> Result<(), TokenError> {
        let keys = self.keys.keys().iter();
        let mut matching =
            keys.filter(|key| key.matches(token.algorithm, token.key_id.as_deref())).peekable();
        if matching.peek().is_none() {
            return Err(TokenError::NoMatchingKey);
        }

        let entry = self.cache_entry(token);
        if self.cache.contains(&entry) {
            return Ok(());
        }
        for key in matching {
            charge(SIGNATURE_STEPS)?;
            if is_signed_by(token, &key.material).unwrap_or(false) {
                self.cache.insert(entry);
                return Ok(());
            }
        }
        Err(TokenError::WrongSignature)
    }

    /// What the signature cache keeps for a token: a digest of the token and of this key set.
    fn cache_entry(&self, token: &Token<'_>) -> Digest {
        let mut context = digest::Context::new(&digest::SHA256);
        for part in [self.keys_digest.as_ref(), token.signed.as_bytes(), b".", token.signature.as_bytes()] {
            context.update(part);
        }
        let mut entry = Digest::default();
        entry.copy_from_slice(context.finish().as_ref());
        entry
    }
}

/// Whether a key has signed a token. `None` if the signature or key is malformed.
fn is_signed_by(token: &Token<'_>, key: &KeyMaterial) -> Option<bool> {
    let message = token.signed.as_bytes();
    let algorithm = match token.algorithm {
        SignatureAlgorithm::Rs256 => Algorithm::RS256,
        SignatureAlgorithm::Rs384 => Algorithm::RS384,
        SignatureAlgorithm::Rs512 => Algorithm::RS512,
        SignatureAlgorithm::Ps256 => Algorithm::PS256,
        SignatureAlgorithm::Ps384 => Algorithm::PS384,
        SignatureAlgorithm::Ps512 => Algorithm::PS512,
        SignatureAlgorithm::Es256 => Algorithm::ES256,
        SignatureAlgorithm::Es384 => Algorithm::ES384,
        SignatureAlgorithm::EdDsa => Algorithm::EdDSA,
        SignatureAlgorithm::Hs256 => Algorithm::HS256,
        SignatureAlgorithm::Hs384 => Algorithm::HS384,
        SignatureAlgorithm::Hs512 => Algorithm::HS512,
        // `jsonwebtoken` lacks this one.
        SignatureAlgorithm::Es512 => {
            let KeyMaterial::Ecdsa { point, .. } = key else { return None };
            let signature = URL_SAFE_NO_PAD.decode(token.signature).ok()?;
            let public_key = UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, point);
            return Some(public_key.verify(message, &signature).is_ok());
        }
    };

    let key = match key {
        KeyMaterial::Rsa { modulus, exponent } => DecodingKey::from_rsa_raw_components(modulus, exponent),
        KeyMaterial::Ecdsa { point, .. } => DecodingKey::from_ec_der(point),
        KeyMaterial::Ed25519(key) => DecodingKey::from_ed_der(key),
        KeyMaterial::Hmac(secret) => DecodingKey::from_secret(secret).ok()?,
    };
    jsonwebtoken::crypto::verify(token.signature, message, &key, algorithm).ok()
}

/// The digests of tokens with a valid signature. It holds no tokens or claims. Entries need not expire, because a token's expiry is
/// checked before its signature. Each digest has one possible slot, and replaces whatever was there.
pub(super) struct SignatureCache(Box<[Mutex<Digest>]>);

/// Identifies the proxy's only [`SignatureCache`] in the registry of shared state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SignatureCacheKey;

pub(super) type SharedCache = Arc<SharedState<SignatureCacheKey>>;

impl StateKey for SignatureCacheKey {
    type State = SignatureCache;
}

impl SignatureCache {
    pub(super) fn shared(registry: &StateRegistry) -> SharedCache {
        let empty = || SignatureCache((0..SIGNATURE_CACHE_ENTRIES).map(|_| Mutex::default()).collect());
        registry.get_or_insert(SignatureCacheKey, empty)
    }

    fn contains(&self, entry: &Digest) -> bool {
        self.slot(entry)
            .is_some_and(|slot| constant_time::verify_slices_are_equal(&*lock(slot), entry).is_ok())
    }

    fn insert(&self, entry: Digest) {
        if let Some(slot) = self.slot(&entry) {
            *lock(slot) = entry;
        }
    }

    /// The one slot in which a digest can be, chosen by its first bytes.
    fn slot(&self, entry: &Digest) -> Option<&Mutex<Digest>> {
        self.0.get(usize::from_le_bytes(*entry.first_chunk()?) % SIGNATURE_CACHE_ENTRIES)
    }
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
    use serde_json::json;

    use super::*;

    #[test]
    fn only_valid_tokens_are_cached_and_only_for_their_key_set() {
        let registry = StateRegistry::default();
        let keys = [(); 2].map(|()| SigningKey::generate(Algorithm::EdDsa, "same"));
        let [own, other] = keys
            .each_ref()
            .map(|key| Verifier::shared(&KeySet::parse(jwks(&[key]).as_bytes()).unwrap(), &registry));
        let text = keys[0].sign(&json!({}));
        let token = Token::parse(text.as_bytes()).unwrap();

        assert!(!own.cache.contains(&own.cache_entry(&token)));
        assert_eq!(portcullis_model::CpuLimit::Quick.run(|| own.verify(&token)), None);
        assert_eq!(own.verify(&token), Ok(()));
        assert!(own.cache.contains(&own.cache_entry(&token)));
        assert_eq!(other.verify(&token), Err(TokenError::WrongSignature));
        assert!(!other.cache.contains(&other.cache_entry(&token)));
    }
}
