//! Former names of public items.

use std::io;
use std::net::SocketAddr;

use crate::{
    DrainingRelays, FlowInsertion, HandoverError, HandoverState, Identity, InheritedFds, ProxyHandle,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `HandoverState`")]
pub type Bequest = HandoverState;

#[doc(hidden)]
#[deprecated(note = "renamed to `DrainingRelays`")]
pub type Estate = DrainingRelays;

#[doc(hidden)]
#[deprecated(note = "renamed to `HandoverError`")]
pub type NoEstate = HandoverError;

#[doc(hidden)]
#[deprecated(note = "renamed to `FlowInsertion`")]
pub type Begun<F> = FlowInsertion<F>;

#[doc(hidden)]
#[deprecated(note = "renamed to `InheritedFds`")]
pub type Inherited = InheritedFds;

/// What the HTTP/2 decoder reads of these frames. Targets are encoded after it, so none is rewritten.
#[doc(hidden)]
#[deprecated(note = "frames are no longer rewritten: see `portcullis_http2::Connection`")]
#[must_use]
pub fn http2_with_encoded_targets(frames: &[u8], _piece: usize) -> Vec<u8> {
    frames.to_vec()
}

impl ProxyHandle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `prepare_handover`")]
    pub fn bequest(&self) -> io::Result<HandoverState> {
        self.prepare_handover()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `complete_handover`")]
    pub fn leave(&self, handover: HandoverState, quic: &[SocketAddr]) -> DrainingRelays {
        self.complete_handover(handover, quic)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `take_over_quic`")]
    pub fn succeed(&self, relays: DrainingRelays) {
        self.take_over_quic(relays);
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `count_xds_message`")]
    pub fn count_taken(&self, bytes: u64, resources: u64, refused: u64) {
        self.count_xds_message(bytes, resources, refused);
    }
}

impl InheritedFds {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_quic_identity`")]
    #[must_use]
    pub fn identified(self, identity: Identity) -> InheritedFds {
        self.with_quic_identity(identity)
    }
}
