//! An issuer of JSON Web Tokens: signing keys, and a server for their key set.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaKeyPair};
use aws_lc_rs::{hmac, rsa};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::backend;

/// A signature algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are the names of RFC 7518")]
pub enum Algorithm {
    Rs256,
    Ps256,
    Es256,
    Es384,
    Es512,
    EdDsa,
    Hs256,
}

impl Algorithm {
    fn name(self) -> String {
        if self == Algorithm::EdDsa { "EdDSA".to_owned() } else { format!("{self:?}").to_uppercase() }
    }
}

/// A key that signs tokens.
pub struct SigningKey {
    algorithm: Algorithm,
    id: String,
    private: PrivateKey,
}

enum PrivateKey {
    Rsa(RsaKeyPair, &'static dyn signature::RsaEncoding),
    Ecdsa(EcdsaKeyPair, &'static str),
    Ed25519(Ed25519KeyPair),
    Hmac(Vec<u8>),
}

impl SigningKey {
    /// A new key with this `kid`.
    #[must_use]
    pub fn generate(algorithm: Algorithm, id: &str) -> SigningKey {
        let rsa = |padding| PrivateKey::Rsa(RsaKeyPair::generate(rsa::KeySize::Rsa2048).unwrap(), padding);
        let ecdsa = |scheme, curve| PrivateKey::Ecdsa(EcdsaKeyPair::generate(scheme).unwrap(), curve);
        let private = match algorithm {
            Algorithm::Rs256 => rsa(&signature::RSA_PKCS1_SHA256),
            Algorithm::Ps256 => rsa(&signature::RSA_PSS_SHA256),
            Algorithm::Es256 => ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, "P-256"),
            Algorithm::Es384 => ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, "P-384"),
            Algorithm::Es512 => ecdsa(&signature::ECDSA_P521_SHA512_FIXED_SIGNING, "P-521"),
            Algorithm::EdDsa => PrivateKey::Ed25519(Ed25519KeyPair::generate().unwrap()),
            Algorithm::Hs256 => {
                let mut secret = vec![0; 32];
                aws_lc_rs::rand::fill(&mut secret).unwrap();
                PrivateKey::Hmac(secret)
            }
        };
        SigningKey { algorithm, id: id.to_owned(), private }
    }

    /// An HS256 key with this secret.
    #[must_use]
    pub fn from_secret(secret: &[u8], id: &str) -> SigningKey {
        SigningKey {
            algorithm: Algorithm::Hs256,
            id: id.to_owned(),
            private: PrivateKey::Hmac(secret.into()),
        }
    }

    /// A token with these claims.
    #[must_use]
    pub fn sign(&self, claims: &Value) -> String {
        self.sign_with_header(&json!({"alg": self.algorithm.name(), "typ": "JWT", "kid": self.id}), claims)
    }

    /// A token with any header. It is signed with the key's own algorithm, whatever the header says.
    #[must_use]
    pub fn sign_with_header(&self, header: &Value, claims: &Value) -> String {
        let message = format!("{}.{}", base64url(header.to_string()), base64url(claims.to_string()));
        let (bytes, random) = (message.as_bytes(), SystemRandom::new());
        let signature = match &self.private {
            PrivateKey::Rsa(key, padding) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(*padding, &random, bytes, &mut signature).unwrap();
                base64url(signature)
            }
            PrivateKey::Ecdsa(key, _) => base64url(key.sign(&random, bytes).unwrap()),
            PrivateKey::Ed25519(key) => base64url(key.sign(bytes)),
            PrivateKey::Hmac(key) => base64url(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), bytes)),
        };
        format!("{message}.{signature}")
    }

    /// What verifies its tokens: the public key (for RSA, in PKCS #1 DER) or the HMAC secret.
    #[must_use]
    pub fn verification_key(&self) -> &[u8] {
        match &self.private {
            PrivateKey::Rsa(key, _) => key.public_key().as_ref(),
            PrivateKey::Ecdsa(key, _) => key.public_key().as_ref(),
            PrivateKey::Ed25519(key) => key.public_key().as_ref(),
            PrivateKey::Hmac(secret) => secret,
        }
    }

    /// The verification key as a JSON Web Key. It names no `alg`, so a token's header could choose one.
    #[must_use]
    pub fn jwk(&self) -> Value {
        let key = self.verification_key();
        let mut jwk = match &self.private {
            // In the DER of a 2,048-bit key, the modulus follows nine bytes of tags, lengths and sign.
            PrivateKey::Rsa(..) => json!({"kty": "RSA", "n": base64url(&key[9..9 + 256]), "e": "AQAB"}),
            PrivateKey::Ecdsa(_, curve) => {
                let (x, y) = key[1..].split_at(key.len() / 2);
                json!({"kty": "EC", "crv": curve, "x": base64url(x), "y": base64url(y)})
            }
            PrivateKey::Ed25519(_) => json!({"kty": "OKP", "crv": "Ed25519", "x": base64url(key)}),
            PrivateKey::Hmac(_) => json!({"kty": "oct", "k": base64url(key)}),
        };
        jwk["kid"] = self.id.as_str().into();
        jwk
    }
}

/// The JWKS document of these keys, on one line.
#[must_use]
pub fn jwks(keys: &[&SigningKey]) -> String {
    json!({"keys": keys.iter().map(|key| key.jwk()).collect::<Vec<_>>()}).to_string()
}

/// The encoding of a token's parts.
pub fn base64url(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// The seconds since the epoch, for `exp` and `nbf`.
#[must_use]
pub fn unix_time() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().try_into().unwrap()
}

/// An HTTP server on loopback that responds to every request with a key set. It runs until the process exits.
pub struct JwksServer {
    /// The address that it listens on.
    pub address: SocketAddr,
    state: Arc<Mutex<ServerState>>,
}

struct ServerState {
    /// `None` if it does not respond.
    response: Option<String>,
    fetches: usize,
}

impl JwksServer {
    /// Starts the server with this document.
    #[must_use]
    pub fn start(document: &str) -> JwksServer {
        let state = Arc::new(Mutex::new(ServerState { response: Some(response(200, document)), fetches: 0 }));
        let shared = Arc::clone(&state);
        JwksServer { address: backend::spawn(move |stream| serve(&stream, &shared)), state }
    }

    /// The URI of the key set.
    #[must_use]
    pub fn uri(&self) -> String {
        format!("http://{}/jwks.json", self.address)
    }

    /// Serves this document from now on.
    pub fn publish(&self, document: &str) {
        self.state.lock().unwrap().response = Some(response(200, document));
    }

    /// Responds 503 from now on.
    pub fn fail(&self) {
        self.state.lock().unwrap().response = Some(response(503, ""));
    }

    /// Reads requests from now on, but does not respond.
    pub fn hang(&self) {
        self.state.lock().unwrap().response = None;
    }

    /// The number of requests so far.
    #[must_use]
    pub fn fetches(&self) -> usize {
        self.state.lock().unwrap().fetches
    }
}

fn response(status: u16, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status} \r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}")
}

fn serve(mut stream: &TcpStream, state: &Mutex<ServerState>) {
    for _end_of_head in BufReader::new(stream).lines().map_while(Result::ok).filter(String::is_empty) {
        let mut state = state.lock().unwrap();
        state.fetches += 1;
        if let Some(response) = &state.response {
            let _ = stream.write_all(response.as_bytes());
        }
    }
}
