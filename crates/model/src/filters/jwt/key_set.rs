//! JSON Web Key Sets (RFC 7517), reduced to the keys that both engines can verify signatures with.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use aws_lc_rs::signature::{self, ParsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::serial::REDACTED;

/// The sizes of an RSA modulus, in bytes: 2,048 to 8,192 bits. RFC 7518 §3.3 requires at least 2,048.
const RSA_MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;
/// The RSA exponents that Envoy accepts: 3 and 65,537.
const RSA_EXPONENTS: [&[u8]; 2] = [&[3], &[1, 0, 1]];
const ED25519_KEY_BYTES: usize = 32;

/// The keys that verify a provider's tokens. Never empty. It holds no private keys, and debug output and
/// human-readable serialization redact its HMAC secrets.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct KeySet(Arc<[JsonWebKey]>);

/// A key that verifies signatures.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct JsonWebKey {
    /// The key's `kid`.
    pub id: Option<Arc<str>>,
    /// The only algorithm that the key may be used with, if it names one.
    pub algorithm: Option<SignatureAlgorithm>,
    /// The key itself.
    pub material: KeyMaterial,
}

/// A public key or a shared secret. Numbers are big-endian.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum KeyMaterial {
    /// An RSA public key.
    Rsa {
        /// `n`, without leading zeros.
        modulus: Vec<u8>,
        /// `e`, without leading zeros.
        exponent: Vec<u8>,
    },
    /// An ECDSA public key.
    Ecdsa {
        /// The key's curve.
        curve: EllipticCurve,
        /// A point on that curve, uncompressed (SEC 1 §2.3.3).
        point: Vec<u8>,
    },
    /// An Ed25519 public key.
    Ed25519(Vec<u8>),
    /// An HMAC secret. Never log or print it.
    Hmac(Vec<u8>),
}

/// A curve for ECDSA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
pub enum EllipticCurve {
    /// For ES256.
    #[serde(rename = "P-256")]
    P256,
    /// For ES384.
    #[serde(rename = "P-384")]
    P384,
    /// For ES512.
    #[serde(rename = "P-521")]
    P521,
}

/// The `alg` of a token or key (RFC 7518 §3.1, RFC 8037 §3.1). `none` is not among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "the variants are the registered names")]
pub enum SignatureAlgorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Es512,
    #[serde(rename = "EdDSA")]
    EdDsa,
    Hs256,
    Hs384,
    Hs512,
}

/// Why a document is not a key set. The messages quote nothing of the document, because it may hold secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    /// The document is not JSON, or has another structure.
    #[error("not a JSON object with a list of `keys`")]
    Malformed,
    /// All keys are invalid, unsupported, or meant for encryption.
    #[error("no usable signing key: RSA of 2048 to 8192 bits, EC on P-256, P-384 or P-521, Ed25519, or oct")]
    NoUsableKey,
    /// The document has more usable keys than [`KeySet::MAX_KEYS`].
    #[error("more than {} keys", KeySet::MAX_KEYS)]
    TooManyKeys,
}

impl KeySet {
    /// The most keys in a set. This bounds the work per request, because a token without `kid` is tried with every key.
    pub const MAX_KEYS: usize = 100;

    /// Parses a JWKS document. Keys that cannot be used are skipped (RFC 7517 §5).
    ///
    /// # Errors
    /// When the document is malformed, or has no usable key or too many.
    pub fn parse(document: &[u8]) -> Result<KeySet, KeySetError> {
        let document: Value = serde_json::from_slice(document).map_err(|_| KeySetError::Malformed)?;
        let listed = document.get("keys").and_then(Value::as_array).ok_or(KeySetError::Malformed)?;

        // One key more than the limit suffices to tell that there are too many.
        let keys: Vec<_> = listed.iter().filter_map(JsonWebKey::parse).take(KeySet::MAX_KEYS + 1).collect();
        match keys.len() {
            0 => Err(KeySetError::NoUsableKey),
            1..=KeySet::MAX_KEYS => Ok(KeySet(keys.into())),
            _ => Err(KeySetError::TooManyKeys),
        }
    }

    /// The keys of the set.
    #[must_use]
    pub fn keys(&self) -> &[JsonWebKey] {
        &self.0
    }

    /// The set as a JWKS document, with its HMAC secrets. Never log or print it.
    #[must_use]
    pub fn expose(&self) -> String {
        self.to_json(|secret| URL_SAFE_NO_PAD.encode(secret)).to_string()
    }

    /// The set as a JWKS document, without its HMAC secrets.
    fn redacted(&self) -> Value {
        self.to_json(|_| REDACTED.to_owned())
    }

    /// The set as a JWKS document, in which `encode_secret` writes each HMAC secret.
    fn to_json(&self, encode_secret: fn(&[u8]) -> String) -> Value {
        let keys: Vec<_> = self.0.iter().map(|key| key.to_json(encode_secret)).collect();
        json!({"keys": keys})
    }
}

impl JsonWebKey {
    /// Whether the key may verify a token with this `alg` and `kid`. If the key or the token has no ID, any ID matches.
    #[must_use]
    pub fn matches(&self, algorithm: SignatureAlgorithm, id: Option<&str>) -> bool {
        if !self.material.supports(algorithm) || self.algorithm.is_some_and(|allowed| allowed != algorithm) {
            return false;
        }
        match (self.id.as_deref(), id) {
            (Some(key_id), Some(token_key_id)) => key_id == token_key_id,
            _ => true,
        }
    }

    /// Parses an entry of `keys`. `None` if it is invalid, unsupported, or meant for encryption.
    fn parse(key: &Value) -> Option<JsonWebKey> {
        let algorithm = match key.get("alg") {
            Some(name) => Some(SignatureAlgorithm::deserialize(name).ok()?),
            None => None,
        };
        let material = KeyMaterial::parse(key)?;
        let id = text_member(key, "kid").filter(|id| !id.is_empty()).map(Arc::from);

        let is_for_encryption = text_member(key, "use") == Some("enc");
        let has_wrong_algorithm = algorithm.is_some_and(|algorithm| !material.supports(algorithm));
        if is_for_encryption || has_wrong_algorithm {
            return None;
        }
        Some(JsonWebKey { id, algorithm, material })
    }

    /// The key as an entry of `keys`, in which `encode_secret` writes an HMAC secret.
    fn to_json(&self, encode_secret: fn(&[u8]) -> String) -> Map<String, Value> {
        let encoded = |bytes: &[u8]| json!(URL_SAFE_NO_PAD.encode(bytes));
        let material = match &self.material {
            KeyMaterial::Rsa { modulus, exponent } => {
                vec![("kty", json!("RSA")), ("n", encoded(modulus)), ("e", encoded(exponent))]
            }
            KeyMaterial::Ecdsa { curve, point } => {
                // The first byte only marks the point as uncompressed.
                let coordinates = point.get(1..).unwrap_or_default();
                let (x, y) = coordinates.split_at(coordinates.len() / 2);
                vec![("kty", json!("EC")), ("crv", json!(curve)), ("x", encoded(x)), ("y", encoded(y))]
            }
            KeyMaterial::Ed25519(key) => {
                vec![("kty", json!("OKP")), ("crv", json!("Ed25519")), ("x", encoded(key))]
            }
            KeyMaterial::Hmac(secret) => vec![("kty", json!("oct")), ("k", json!(encode_secret(secret)))],
        };

        let members = [("kid", json!(self.id)), ("alg", json!(self.algorithm))].into_iter().chain(material);
        members.filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

impl KeyMaterial {
    /// Reads the key from a JWK's members (RFC 7518 §6). `None` if it is invalid or of an unsupported type.
    fn parse(key: &Value) -> Option<KeyMaterial> {
        match text_member(key, "kty")? {
            "RSA" => {
                let modulus = number_member(key, "n")?;
                let exponent = number_member(key, "e")?;
                // A real modulus is the product of two large primes, and so is odd.
                let is_modulus_odd = modulus.last().is_some_and(|byte| byte % 2 == 1);
                let is_valid = RSA_MODULUS_BYTES.contains(&modulus.len())
                    && is_modulus_odd
                    && RSA_EXPONENTS.contains(&exponent.as_slice());
                is_valid.then_some(KeyMaterial::Rsa { modulus, exponent })
            }
            "EC" => {
                let curve = EllipticCurve::deserialize(key.get("crv")?).ok()?;
                let point = curve.point(&number_member(key, "x")?, &number_member(key, "y")?)?;
                Some(KeyMaterial::Ecdsa { curve, point })
            }
            "OKP" if text_member(key, "crv")? == "Ed25519" => {
                bytes_member(key, "x").filter(|x| x.len() == ED25519_KEY_BYTES).map(KeyMaterial::Ed25519)
            }
            "oct" => bytes_member(key, "k").filter(|secret| !secret.is_empty()).map(KeyMaterial::Hmac),
            _ => None,
        }
    }

    /// Whether an algorithm fits the key's type. The token names the algorithm, so this must be checked. Otherwise an
    /// attacker could name HS256, and sign a token with the public key as the HMAC secret.
    fn supports(&self, algorithm: SignatureAlgorithm) -> bool {
        use SignatureAlgorithm::*;
        match self {
            KeyMaterial::Rsa { .. } => matches!(algorithm, Rs256 | Rs384 | Rs512 | Ps256 | Ps384 | Ps512),
            KeyMaterial::Ecdsa { curve: EllipticCurve::P256, .. } => algorithm == Es256,
            KeyMaterial::Ecdsa { curve: EllipticCurve::P384, .. } => algorithm == Es384,
            KeyMaterial::Ecdsa { curve: EllipticCurve::P521, .. } => algorithm == Es512,
            KeyMaterial::Ed25519(_) => algorithm == EdDsa,
            KeyMaterial::Hmac(_) => matches!(algorithm, Hs256 | Hs384 | Hs512),
        }
    }
}

impl EllipticCurve {
    /// The uncompressed encoding of a point. `None` if it is not on the curve.
    fn point(self, x: &[u8], y: &[u8]) -> Option<Vec<u8>> {
        const UNCOMPRESSED: u8 = 4;
        let (coordinate_bytes, algorithm) = match self {
            EllipticCurve::P256 => (32_usize, &signature::ECDSA_P256_SHA256_FIXED),
            EllipticCurve::P384 => (48, &signature::ECDSA_P384_SHA384_FIXED),
            EllipticCurve::P521 => (66, &signature::ECDSA_P521_SHA512_FIXED),
        };

        // Each coordinate is padded with leading zeros to the curve's size. One that is longer than that is invalid.
        let mut point = vec![UNCOMPRESSED];
        for coordinate in [x, y] {
            let leading_zeros = coordinate_bytes.checked_sub(coordinate.len())?;
            point.resize(point.len() + leading_zeros, 0);
            point.extend_from_slice(coordinate);
        }

        // Parsing the key checks that the point is on the curve.
        ParsedPublicKey::new(algorithm, &point).is_ok().then_some(point)
    }
}

/// The string in a member of a JWK.
fn text_member<'k>(key: &'k Value, member: &str) -> Option<&'k str> {
    key.get(member)?.as_str()
}

/// Decodes a member of a JWK from base64url. Some providers add padding, contrary to RFC 7515 §2.
fn bytes_member(key: &Value, member: &str) -> Option<Vec<u8>> {
    let unpadded = text_member(key, member)?.trim_end_matches('=');
    URL_SAFE_NO_PAD.decode(unpadded).ok()
}

/// Decodes a big-endian number in a member of a JWK, without the leading zeros that some providers add.
fn number_member(key: &Value, member: &str) -> Option<Vec<u8>> {
    let bytes = bytes_member(key, member)?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}

impl fmt::Debug for KeySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.redacted())
    }
}

impl Serialize for KeySet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Human-readable formats are for people. The binary format goes to the proxies, which need the HMAC secrets.
        if serializer.is_human_readable() {
            self.redacted().serialize(serializer)
        } else {
            self.expose().serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for KeySet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<KeySet, D::Error> {
        KeySet::parse(String::deserialize(deserializer)?.as_bytes()).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::jwt::{Algorithm, SigningKey};

    use super::*;

    fn parse(keys: &[Value]) -> Result<KeySet, KeySetError> {
        KeySet::parse(json!({"keys": keys}).to_string().as_bytes())
    }

    fn with(mut key: Value, member: &str, value: &str) -> Value {
        key[member] = value.into();
        key
    }

    fn rsa(modulus: &[u8]) -> Value {
        json!({"kty": "RSA", "n": URL_SAFE_NO_PAD.encode(modulus), "e": "AQAB"})
    }

    #[test]
    fn unusable_keys_are_skipped() {
        let ecdsa = SigningKey::generate(Algorithm::Es256, "k").jwk();
        let unusable = [
            rsa(&[0xff; 128]),
            rsa(&[0xfe; 256]),
            with(rsa(&[0xff; 256]), "e", "AQ"),
            with(rsa(&[0xff; 256]), "alg", "HS256"),
            with(rsa(&[0xff; 256]), "alg", "RSA-OAEP"),
            with(rsa(&[0xff; 256]), "use", "enc"),
            with(ecdsa.clone(), "y", "AQ"),
            with(ecdsa.clone(), "alg", "ES384"),
            json!({"kty": "OKP", "crv": "Ed25519", "x": "AQ"}),
            json!({"kty": "oct", "k": ""}),
            json!("text"),
        ];
        assert_eq!(parse(&unusable), Err(KeySetError::NoUsableKey));
        let usable = [ecdsa];
        assert_eq!(parse(&[&unusable[..], &usable].concat()), Ok(parse(&usable).unwrap()));
        assert_eq!(parse(&vec![rsa(&[0xff; 256]); 101]), Err(KeySetError::TooManyKeys));
        assert_eq!(KeySet::parse(b"[]"), Err(KeySetError::Malformed));
    }

    #[test]
    fn the_document_keeps_only_what_verification_needs() {
        let padded = with(rsa(&[&[0][..], &[0xff; 256]].concat()), "d", "cHJpdmF0ZQ");
        let written: Value = serde_json::from_str(&parse(&[padded]).unwrap().expose()).unwrap();
        assert_eq!(written, json!({"keys": [rsa(&[0xff; 256])]}));

        let algorithms = [Algorithm::Es384, Algorithm::Es512, Algorithm::EdDsa, Algorithm::Hs256];
        let set = parse(&algorithms.map(|algorithm| SigningKey::generate(algorithm, "k").jwk())).unwrap();
        assert_eq!(set.keys().len(), 4);
        assert_eq!(KeySet::parse(set.expose().as_bytes()), Ok(set));
    }

    #[test]
    fn secrets_are_redacted_for_people() {
        let set = parse(&[json!({"kty": "oct", "k": "c2VjcmV0"})]).unwrap();
        let redacted = json!({"keys": [{"kty": "oct", "k": "[redacted]"}]});
        assert_eq!((format!("{set:?}"), json!(set)), (redacted.to_string(), redacted));
    }
}
