//! TLS session tickets. A set of keys takes 2.5 KB and a port can have thousands of listeners, so they share one.
//!
//! Each listener is an issuer with its own ID, which is encrypted and authenticated with the session, like OpenSSL's
//! session ID context. An issuer accepts only its own tickets.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::server::ProducesTickets;

/// The ticket keys of one address and port. They are generated for the first issuer, and rustls rotates them.
#[derive(Clone, Default)]
pub(super) struct TicketKeys(Option<Arc<dyn ProducesTickets>>);

impl TicketKeys {
    /// An issuer that shares no tickets with any other. Fails if no keys can be generated.
    pub(super) fn new_issuer(&mut self) -> Result<Arc<dyn ProducesTickets>, rustls::Error> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let keys = self.0.clone().map_or_else(Ticketer::new, Ok)?;
        self.0 = Some(Arc::clone(&keys));
        Ok(Arc::new(Issuer { keys, id: NEXT_ID.fetch_add(1, Ordering::Relaxed).to_be_bytes() }))
    }
}

#[derive(Debug)]
struct Issuer {
    keys: Arc<dyn ProducesTickets>,
    id: [u8; 8],
}

impl ProducesTickets for Issuer {
    fn enabled(&self) -> bool {
        self.keys.enabled()
    }

    fn lifetime(&self) -> u32 {
        self.keys.lifetime()
    }

    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        self.keys.encrypt(&[session, &self.id].concat())
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        let mut session = self.keys.decrypt(ticket)?;
        session.truncate(session.strip_suffix(&self.id)?.len());
        Some(session)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_is_accepted_only_by_its_issuer() {
        let mut keys = TicketKeys::default();
        let issuers = [keys.new_issuer(), keys.clone().new_issuer(), TicketKeys::default().new_issuer()];
        let issuers = issuers.map(Result::unwrap);
        for (index, issuer) in issuers.iter().enumerate() {
            let ticket = issuer.encrypt(b"session").unwrap();
            let expected = [0, 1, 2].map(|other| (other == index).then(|| b"session".to_vec()));
            assert_eq!(issuers.each_ref().map(|other| other.decrypt(&ticket)), expected);
        }
    }

    #[test]
    fn no_changed_bit_makes_a_ticket_valid_for_any_issuer() {
        let mut keys = TicketKeys::default();
        let issuers = [keys.new_issuer().unwrap(), keys.new_issuer().unwrap()];
        let ticket = issuers[0].encrypt(b"session").unwrap();
        for bit in 0..ticket.len() * 8 {
            let mut changed = ticket.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(issuers.each_ref().map(|issuer| issuer.decrypt(&changed)), [None, None], "bit {bit}");
        }
    }
}
