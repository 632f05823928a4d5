//! Counts the QUIC handshakes in progress whose client has not proven its address.
//!
//! The source address of a UDP datagram can be spoofed, so anyone can start such handshakes at no cost to themselves. The
//! count lets the QUIC endpoint limit them.

use std::cell::Cell;
use std::rc::Rc;

/// Counts handshakes with clients whose address is not validated.
#[derive(Default)]
pub(crate) struct UnvalidatedHandshakes(Cell<usize>);

/// Counts one handshake with an unvalidated client until it is dropped.
pub(crate) struct HandshakePermit(Rc<UnvalidatedHandshakes>);

impl UnvalidatedHandshakes {
    pub(crate) fn count(&self) -> usize {
        self.0.get()
    }

    /// Counts one more handshake. It never fails: the caller compares `count` with its limit.
    pub(crate) fn acquire(self: &Rc<UnvalidatedHandshakes>) -> HandshakePermit {
        self.0.set(self.0.get() + 1);
        HandshakePermit(Rc::clone(self))
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let UnvalidatedHandshakes(count) = &*self.0;
        count.set(count.get().saturating_sub(1));
    }
}
