//! Encrypts and decrypts TLS session tickets, with which clients resume a session without a full handshake.
//!
//! All listeners of a process share the keys, and a hot restart passes them on. The keys are never written to disk.
//!
//! A ticket of one listener must not work on another, which may validate clients differently. So each listener has an
//! *issuer* with its own ID. That ID is authenticated together with the session, like OpenSSL's session ID context, and an
//! issuer therefore accepts only its own tickets.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::rand;
use rustls::server::ProducesTickets;
use serde::{Deserialize, Serialize};

/// A key encrypts new tickets for this many seconds. After it has been replaced, it still decrypts for one more such period.
const ROTATION_SECONDS: u32 = 6 * 3600;

/// The capacity to reserve for an issuer's ID. It is about the length of the ID with the default TLS options.
const USUAL_NAME_BYTES: usize = 384;

type Secret = [u8; 32];

/// The keys in use at one time.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct TicketSecrets {
    current: Secret,
    previous: Option<Secret>,
    /// When `current` was generated, in seconds since the epoch.
    generated: u64,
}

impl TicketSecrets {
    /// The secrets to use at the time `now`, given the `earlier` ones. If `current` is too old to encrypt, a new secret
    /// replaces it. The old one is kept as `previous`, unless it is too old even to decrypt. `None` if the system has no
    /// random numbers.
    fn rotated(earlier: Option<TicketSecrets>, now: u64) -> Option<TicketSecrets> {
        let mut previous = None;
        if let Some(earlier) = earlier {
            // The absolute difference is used, because the system clock can go back.
            let rotations_due = now.abs_diff(earlier.generated) / u64::from(ROTATION_SECONDS);
            match rotations_due {
                0 => return Some(earlier),
                1 => previous = Some(earlier.current),
                _ => {}
            }
        }
        Some(TicketSecrets { current: random()?, previous, generated: now })
    }
}

/// The ticket keys of a process. The first are generated when they are needed.
#[derive(Clone, Default)]
pub(crate) struct TicketKeys(Arc<Mutex<Option<TicketSecrets>>>);

impl TicketKeys {
    /// Continues with the keys of the previous process, if there are any.
    pub(crate) fn new(inherited: Option<TicketSecrets>) -> TicketKeys {
        TicketKeys(Arc::new(Mutex::new(inherited)))
    }

    /// The keys, after a rotation if one is due. `None` if there is no randomness.
    pub(crate) fn secrets(&self) -> Option<TicketSecrets> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut secrets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *secrets = TicketSecrets::rotated(*secrets, now);
        *secrets
    }

    /// An issuer whose ID is derived from `name`. It accepts the tickets of every issuer with the same name, even those
    /// from the process before a hot restart.
    pub(super) fn named_issuer(&self, name: impl Hash) -> Arc<dyn ProducesTickets> {
        let mut bytes = NameBytes(Vec::with_capacity(USUAL_NAME_BYTES));
        name.hash(&mut bytes);
        Arc::new(Issuer { keys: self.clone(), id: bytes.0 })
    }

    /// An issuer that shares its tickets with no other.
    pub(super) fn unique_issuer(&self) -> Result<Arc<dyn ProducesTickets>, rustls::Error> {
        let id: Secret = random().ok_or(rustls::Error::FailedToGetRandomBytes)?;
        Ok(Arc::new(Issuer { keys: self.clone(), id: id.to_vec() }))
    }
}

/// Turns an issuer's name into its ID. It is a `Hasher` that does not hash, but collects all bytes that it is given. So
/// different names get different IDs, and any value that implements `Hash` can be a name.
///
/// The alternative, formatting a listener's settings and taking their digest, would double the cost of adding a listener.
struct NameBytes(Vec<u8>);

impl Hasher for NameBytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Not used: only the collected bytes matter.
    fn finish(&self) -> u64 {
        self.0.len() as u64
    }
}

fn random<const BYTES: usize>() -> Option<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    rand::fill(&mut bytes).ok()?;
    Some(bytes)
}

/// The key of a secret. It is for AES-GCM-SIV, which stays safe with far more random nonces than AES-GCM (RFC 8452 §9).
fn key(secret: &Secret) -> Option<LessSafeKey> {
    UnboundKey::new(&AES_256_GCM_SIV, secret).ok().map(LessSafeKey::new)
}

/// Encrypts and decrypts the tickets of one listener.
struct Issuer {
    keys: TicketKeys,
    /// Authenticated with each ticket, so that another issuer's tickets do not decrypt.
    id: Vec<u8>,
}

impl fmt::Debug for Issuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issuer").finish_non_exhaustive()
    }
}

impl Issuer {
    fn decrypt_with(&self, secret: &Secret, ticket: &[u8]) -> Option<Vec<u8>> {
        let (encrypted, nonce) = ticket.split_last_chunk::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let mut session = encrypted.to_vec();
        let length = key(secret)?.open_in_place(nonce, Aad::from(&self.id), &mut session).ok()?.len();
        session.truncate(length);
        Some(session)
    }
}

impl ProducesTickets for Issuer {
    fn enabled(&self) -> bool {
        true
    }

    fn lifetime(&self) -> u32 {
        2 * ROTATION_SECONDS
    }

    /// A ticket is the encrypted session, its tag and its nonce.
    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        let key = key(&self.keys.secrets()?.current)?;
        let nonce = random::<NONCE_LEN>()?;
        let mut ticket = session.to_vec();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(&self.id), &mut ticket)
            .ok()?;

        ticket.extend_from_slice(&nonce);
        Some(ticket)
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        let secrets = self.keys.secrets()?;
        self.decrypt_with(&secrets.current, ticket).or_else(|| self.decrypt_with(&secrets.previous?, ticket))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_is_accepted_only_by_its_issuer() {
        let keys = TicketKeys::default();
        let issuers = [
            keys.named_issuer("a"),
            keys.named_issuer("b"),
            keys.unique_issuer().unwrap(),
            keys.unique_issuer().unwrap(),
            TicketKeys::default().named_issuer("a"),
        ];
        for (index, issuer) in issuers.iter().enumerate() {
            let ticket = issuer.encrypt(b"session").unwrap();
            let expected = [0, 1, 2, 3, 4].map(|other| (other == index).then(|| b"session".to_vec()));
            assert_eq!(issuers.each_ref().map(|other| other.decrypt(&ticket)), expected);
        }
    }

    #[test]
    fn no_changed_bit_makes_a_ticket_valid_for_any_issuer() {
        let keys = TicketKeys::default();
        let issuers = [keys.named_issuer("a"), keys.named_issuer("b")];
        let ticket = issuers[0].encrypt(b"session").unwrap();
        for bit in 0..ticket.len() * 8 {
            let mut changed = ticket.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(issuers.each_ref().map(|issuer| issuer.decrypt(&changed)), [None, None], "bit {bit}");
        }
    }

    #[test]
    fn the_next_process_accepts_a_ticket_until_its_key_is_two_periods_old() {
        let keys = TicketKeys::default();
        let ticket = keys.named_issuer("a").encrypt(b"session").unwrap();
        let is_accepted = [0, 1, 2].map(|periods| {
            let mut secrets = keys.secrets().unwrap();
            secrets.generated -= periods * u64::from(ROTATION_SECONDS);
            TicketKeys::new(Some(secrets)).named_issuer("a").decrypt(&ticket).is_some()
        });
        assert_eq!(is_accepted, [true, true, false]);
    }
}
