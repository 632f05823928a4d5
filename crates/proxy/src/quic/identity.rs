//! The QUIC secret that is passed on in a hot restart, and the keys derived from it. With the same keys, the new
//! process can validate the connection IDs and Retry tokens that the old one issued.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{hkdf, hmac, rand};
use serde::{Deserialize, Serialize};

use super::connection_id::Key;
use crate::tls::TicketSecrets;

/// A process's QUIC identity: the secret inherited from its predecessor, and its own generation.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    secret: [u8; 32],
    /// Counts hot restarts, and so tells the processes apart. It wraps around after 255, which is harmless because no
    /// connection survives that many restarts.
    generation: u8,
    /// The keys of the previous process's TLS session tickets. Releases before 0.5 send none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ticket_secrets: Option<TicketSecrets>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("generation", &self.generation).finish_non_exhaustive()
    }
}

impl Identity {
    /// The identity of a process without a predecessor.
    pub(crate) fn random() -> Result<Identity, Unspecified> {
        let mut secret = [0; 32];
        rand::fill(&mut secret)?;
        Ok(Identity::with_secret(secret))
    }

    /// The identity of a process that has the secret of an earlier process, but does not take over its connections. That
    /// is the case after an ordinary restart with a stored secret.
    pub(super) fn with_secret(secret: [u8; 32]) -> Identity {
        Identity { secret, generation: 0, ticket_secrets: None }
    }

    /// The identity of the next process.
    pub(crate) fn successor(&self) -> Identity {
        Identity { generation: self.generation.wrapping_add(1), ..Identity::with_secret(self.secret) }
    }

    /// Derives a key for one purpose from the secret, with HKDF.
    fn derive(&self, purpose: &str) -> Result<[u8; 32], Unspecified> {
        let mut key = [0; 32];
        let root = hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(&self.secret);
        root.expand(&[purpose.as_bytes()], hkdf::HKDF_SHA256)?.fill(&mut key)?;
        Ok(key)
    }
}

/// The keys derived from an identity.
#[derive(Clone)]
pub(crate) struct Keys {
    pub(super) generation: u8,
    /// The key of connection IDs.
    pub(super) ids: Key,
    /// The key of the tokens in Retry packets (RFC 9000 §8.1.2).
    pub(super) tokens: Arc<hkdf::Prk>,
    identity: Arc<Identity>,
}

impl Keys {
    pub(crate) fn new(identity: Identity) -> Result<Keys, Unspecified> {
        let tokens = hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(&identity.derive("retry tokens")?);
        Ok(Keys {
            generation: identity.generation,
            ids: Key::new(&identity.derive("connection IDs")?)?,
            tokens: Arc::new(tokens),
            identity: Arc::new(identity),
        })
    }

    /// The key for the stateless resets of one local address (RFC 9000 §10.3).
    ///
    /// Each address needs its own key. Otherwise an attacker could send a connection's ID to another of our ports. That
    /// port would not know the connection, and would answer with the reset token that ends it (§21.11).
    pub(super) fn resets(&self, local: SocketAddr) -> Result<Arc<hmac::Key>, Unspecified> {
        let key = self.identity.derive(&format!("stateless resets of {local}"))?;
        Ok(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }

    pub(super) fn secret(&self) -> &[u8; 32] {
        &self.identity.secret
    }

    /// The identity of the next process.
    pub(crate) fn successor(&self) -> Identity {
        self.identity.successor()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_has_the_same_secret_and_the_next_generation() {
        let mut identity = Identity::random().unwrap();
        let secret = identity.secret;
        for number in (1..=255).chain([0, 1]) {
            identity = identity.successor();
            assert_eq!((identity.generation, identity.secret), (number, secret));
        }
        assert_ne!(Identity::random().unwrap().secret, secret);
    }

    #[test]
    fn the_identity_of_release_0_4_is_read() {
        let written = format!(r#"{{"secret":{:?},"generation":0}}"#, [7; 32]);
        assert_eq!(serde_json::from_str::<Identity>(&written).unwrap(), Identity::with_secret([7; 32]));
    }

    #[test]
    fn each_address_has_its_own_key_for_stateless_resets() {
        let keys = Keys::new(Identity::with_secret([7; 32])).unwrap();
        let token = |port| hmac::sign(&keys.resets(([0, 0, 0, 0], port).into()).unwrap(), b"id");
        assert_eq!(token(443).as_ref(), token(443).as_ref());
        assert_ne!(token(443).as_ref(), token(8443).as_ref());
    }

    #[test]
    fn debug_output_omits_the_secret() {
        let identity = Identity { generation: 3, ..Identity::with_secret([7; 32]) };
        assert_eq!(format!("{identity:?}"), "Identity { generation: 3, .. }");
        let written = serde_json::to_string(&identity).unwrap();
        assert_eq!(serde_json::from_str::<Identity>(&written).unwrap(), identity);
    }
}
